internal import CCryptoki
internal import ClusterModel
internal import OperationWire

// Token hosts enforce CKA_UNWRAP_TEMPLATE. The provider applies it too, before it adds its defaults to a template.

extension [WireAttribute] {
    /// Nil if it contains a nested template.
    var plain: [ObjectAttribute]? {
        var attributes: [ObjectAttribute] = []
        for attribute in self {
            guard case .bytes(let bytes) = attribute.value else { return nil }
            attributes.append(ObjectAttribute(attribute.type, bytes))
        }
        return attributes
    }
}

extension Library {
    /// The template with the attributes that the unwrapping key requires; nil if it requires none.
    func constrain(_ template: [WireAttribute], by key: KeySource, in view: DirectoryView) throws(Refusal)
        -> [WireAttribute]?
    {
        guard
            case .value(let packed)? = try answers(
                of: key, [CKA.UNWRAP_TEMPLATE], session: 0, in: view
            ).first,
            let required = try? [ObjectAttribute](packed: packed)
        else { return nil }
        guard let complete = template.plain?.requiring(required) else {
            throw Refusal(CKR_TEMPLATE_INCONSISTENT)
        }
        return complete.map { WireAttribute($0.type, bytes: $0.value) }
    }
}

/// Returns an array of attributes to the application (PKCS#11 v2.40 §5.7). False if a buffer is too small.
func write(packed: [UInt8], into target: inout CK_ATTRIBUTE) -> Bool {
    var attributes = (try? [ObjectAttribute](packed: packed)) ?? []
    let (room, size) = (target.ulValueLen, CK_ULONG(attributes.count * MemoryLayout<CK_ATTRIBUTE>.stride))
    target.ulValueLen = size
    guard let elements = target.pValue?.assumingMemoryBound(to: CK_ATTRIBUTE.self) else { return true }
    guard room >= size else {
        target.ulValueLen = .max
        return false
    }
    var fits = true
    for index in 0..<attributes.count {
        // Some applications name the attribute that each buffer is for.
        let named =
            elements[index].pValue == nil
            ? nil : attributes.firstIndex { $0.type == UInt64(elements[index].type) }
        let attribute = attributes.remove(at: named ?? 0)
        var length = elements[index].ulValueLen
        let output = elements[index].pValue?.assumingMemoryBound(to: UInt8.self)
        if (try? handOut(applicationValue(attribute.type, attribute.value), into: output, length: &length))
            == nil
        {
            (length, fits) = (.max, false)
        }
        elements[index].type = CK_ATTRIBUTE_TYPE(truncatingIfNeeded: attribute.type)
        elements[index].ulValueLen = length
    }
    return fits
}
