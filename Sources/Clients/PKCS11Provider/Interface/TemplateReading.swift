internal import CCryptoki
internal import ClusterModel
internal import OperationWire

// From an array of CK_ATTRIBUTE to values (PKCS#11 v2.40 §3.4). Lengths and counts come from the application and are
// bounded before anything is read; a value whose length cannot be right is refused here, not on the HSM.

func readTemplate(
    _ start: UnsafePointer<CK_ATTRIBUTE>?, count: CK_ULONG, depth: Int = 1
) throws(Refusal) -> [WireAttribute] {
    guard count > 0 else { return [] }
    guard let start, count <= CK_ULONG(ProviderLimits.templateAttributes) else { throw .arguments }
    guard depth <= OperationLimits.templateDepth else { throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID) }
    var template: [WireAttribute] = []
    template.reserveCapacity(Int(count))
    for index in 0..<Int(count) {
        let raw = start[index]
        let type = UInt64(raw.type)
        guard !template.contains(where: { $0.type == type }) else {
            throw Refusal(CKR_TEMPLATE_INCONSISTENT)
        }
        guard raw.ulValueLen <= CK_ULONG(OperationLimits.attributeBytes),
            raw.ulValueLen == 0 || raw.pValue != nil
        else { throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID) }
        let bytes = UnsafeRawBufferPointer(
            start: raw.ulValueLen == 0 ? nil : raw.pValue, count: Int(raw.ulValueLen))
        switch AttributeShape(type) {
        case .bool:
            guard bytes.count == 1 else { throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID) }
        case .number:
            guard bytes.count == MemoryLayout<CK_ULONG>.size else {
                throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID)
            }
            template.append(WireAttribute(type, bytes: wideNumbers(bytes)))
            continue
        case .numbers:
            guard bytes.count.isMultiple(of: MemoryLayout<CK_ULONG>.size) else {
                throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID)
            }
            template.append(WireAttribute(type, bytes: wideNumbers(bytes)))
            continue
        case .template:
            let size = MemoryLayout<CK_ATTRIBUTE>.stride
            guard bytes.count.isMultiple(of: size) else { throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID) }
            let nested = try readTemplate(
                bytes.baseAddress?.assumingMemoryBound(to: CK_ATTRIBUTE.self),
                count: CK_ULONG(bytes.count / size), depth: depth + 1)
            if type != CKA.UNWRAP_TEMPLATE {
                template.append(WireAttribute(type, .template(nested)))
            } else if !nested.isEmpty {
                guard let packed = try? nested.plain?.packed() else {
                    throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID)
                }
                template.append(WireAttribute(type, bytes: packed))
            }
            continue
        case .bytes: break
        }
        template.append(WireAttribute(type, bytes: [UInt8](bytes)))
    }
    return template
}

extension [WireAttribute] {
    /// The bytes of an attribute; nil when it is not in the template.
    func bytes(_ type: CK_ATTRIBUTE_TYPE) -> [UInt8]? {
        for attribute in self where attribute.type == UInt64(type) {
            guard case .bytes(let bytes) = attribute.value else { return nil }
            return bytes
        }
        return nil
    }

    /// A CK_BBOOL; nil when it is not in the template.
    func bool(_ type: CK_ATTRIBUTE_TYPE) -> Bool? { bytes(type).map { $0.first.map { $0 != 0 } ?? false } }

    /// A CK_ULONG; nil when it is not in the template.
    func number(_ type: CK_ATTRIBUTE_TYPE) -> UInt64? {
        guard let bytes = bytes(type), bytes.count == 8 else { return nil }
        return bytes.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) }
    }

    /// The template with an attribute added unless it is there.
    func adding(_ type: CK_ATTRIBUTE_TYPE, _ bytes: [UInt8]) -> [WireAttribute] {
        contains { $0.type == UInt64(type) } ? self : self + [WireAttribute(UInt64(type), bytes: bytes)]
    }

    /// The template with other attributes in the place of its own.
    func changed(by changes: [WireAttribute]) -> [WireAttribute] {
        filter { one in !changes.contains { $0.type == one.type } } + changes
    }
}

/// A CK_ULONG has eight bytes, as on the wire. On Windows it has four.
var hasWideNumbers: Bool { CK_ULONG.bitWidth == UInt64.bitWidth }

/// One CK_ULONG after the other, with eight bytes each. All bits together stand for "unavailable" in every width.
func wideNumbers(_ bytes: UnsafeRawBufferPointer) -> [UInt8] {
    guard !hasWideNumbers else { return [UInt8](bytes) }
    var wide: [UInt8] = []
    for offset in stride(from: 0, to: bytes.count, by: MemoryLayout<CK_ULONG>.size) {
        let number = bytes.loadUnaligned(fromByteOffset: offset, as: CK_ULONG.self)
        wide += ulongBytes(number == .max ? .max : UInt64(number))
    }
    return wide
}

/// An attribute's value as the application's memory has it.
func applicationValue(_ type: UInt64, _ bytes: [UInt8]) -> [UInt8] {
    guard !hasWideNumbers, bytes.count.isMultiple(of: 8) else { return bytes }
    switch AttributeShape(type) {
    case .number, .numbers: break
    case .bool, .bytes, .template: return bytes
    }
    return bytes.withUnsafeBytes { wide in
        stride(from: 0, to: wide.count, by: 8).flatMap { offset in
            let number = CK_ULONG(clamping: wide.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
            return withUnsafeBytes(of: number) { [UInt8]($0) }
        }
    }
}

/// A number as eight bytes, which is how the wire has a CK_ULONG.
func ulongBytes(_ value: UInt64) -> [UInt8] { withUnsafeBytes(of: value) { Array($0) } }

/// A CK_BBOOL as a byte.
func boolByte(_ value: Bool) -> [UInt8] { [value ? 1 : 0] }
