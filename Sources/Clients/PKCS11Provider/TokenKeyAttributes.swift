internal import CCryptoki
internal import ClusterModel
internal import OperationWire

// What may be told of a key of the cluster, from the directory alone: no endpoint is asked, so listing ten thousand
// objects costs no round trip. Key material is refused as CKR_ATTRIBUTE_SENSITIVE (PKCS#11 v2.40 §5.7).

/// One attribute of an object as a caller may see it.
enum AttributeAnswer {
    case value([UInt8])
    case sensitive
    case missing
}

extension Directory.Key {
    private static let flagsByType: [UInt64: Flags] = [
        0x104: .encrypt, 0x105: .decrypt, 0x106: .wrap, 0x107: .unwrap, 0x108: .sign, 0x109: .signRecover,
        0x10A: .verify, 0x10B: .verifyRecover, 0x10C: .derive, 0x103: .sensitive, 0x162: .extractable,
        0x163: .local, 0x164: .neverExtractable, 0x165: .alwaysSensitive, 0x086: .trusted, 0x002: .isPrivate,
    ]
    /// Which attributes each class of key has (§4.8 to §4.10); others do not exist there.
    private static let secretOnly: Set<UInt64> = [0x103, 0x162, 0x164, 0x165, 0x107, 0x105, 0x108, 0x109]
    private static let absentFromPrivateKeys: Set<UInt64> = [0x104, 0x106, 0x10A, 0x10B]
    /// CKA_VALUE, CKA_PRIVATE_EXPONENT and the primes.
    private static let material: Set<UInt64> = [0x011, 0x123, 0x124, 0x125, 0x126, 0x127, 0x128]

    /// CKA_ALWAYS_AUTHENTICATE.
    var alwaysAuthenticates: Bool {
        objectClass == ObjectNumbers.privateKeyClass
            && attributes.contains { $0.type == ObjectNumbers.storedAlwaysAuthenticate }
    }

    var isKey: Bool { (2...4).contains(objectClass) }

    /// CKA_LABEL, which need not be text: then it stands among the further attributes.
    var labelBytes: [UInt8] {
        attributes.first { $0.type == UInt64(CKA_LABEL) }?.value ?? Array(label.utf8)
    }

    func answer(_ type: UInt64) -> AttributeAnswer {
        if let further = attributes.first(where: { $0.type == type }) { return .value(further.value) }
        if let flag = Self.flagsByType[type] {
            guard isKey || type == 0x002 || type == 0x086 else { return .missing }
            if objectClass == 2, Self.secretOnly.contains(type) { return .missing }
            if objectClass == 3, Self.absentFromPrivateKeys.contains(type) { return .missing }
            return .value(boolByte(flags.contains(flag)))
        }
        switch type {
        case 0x000: return .value(ulongBytes(objectClass))
        case 0x001: return .value(boolByte(true))
        case 0x003: return .value(labelBytes)
        case 0x102: return objectClass == 0 && identifier.isEmpty ? .missing : .value(identifier)
        case 0x100: return isKey ? .value(ulongBytes(keyType)) : .missing
        case 0x080: return objectClass == 1 ? .value(ulongBytes(keyType)) : .missing
        // Master keys are administered in the cluster; of other keys the directory says that they can be changed.
        case 0x170, 0x172: return .value(boolByte(false))
        case 0x171: return .value(boolByte(true))
        case 0x161: return objectClass == 4 && length > 0 ? .value(ulongBytes(length)) : .missing
        case 0x121:
            return objectClass == 2 && keyType == 0 && length > 0 ? .value(ulongBytes(length)) : .missing
        case 0x202 where objectClass == 3:
            return .value(boolByte(alwaysAuthenticates))
        case 0x210: return isKey && objectClass != 2 ? .value(boolByte(false)) : .missing
        case 0x110, 0x111: return isKey ? .value([]) : .missing
        case ObjectNumbers.unwrapTemplate where livesOnTokens:
            return .value(attributes.first { $0.type == ObjectNumbers.listedUnwrapTemplate }?.value ?? [])
        case 0x166: return isKey ? .value(ulongBytes(.max)) : .missing
        case _ where Self.material.contains(type): return objectClass >= 3 && isKey ? .sensitive : .missing
        default: return .missing
        }
    }

    /// True when it has exactly these attributes.
    /// - Parameter checkValue: Computes what the directory need not have; asked only when all else fits.
    func matches(_ template: [WireAttribute], checkValue: () -> [UInt8]) -> Bool {
        func fits(_ attribute: WireAttribute, _ value: [UInt8]) -> Bool { attribute.value == .bytes(value) }
        let isChecked = { (attribute: WireAttribute) in
            attribute.type == UInt64(CKA_CHECK_VALUE) && self.objectClass == UInt64(CKO_SECRET_KEY)
        }
        return template.allSatisfy { attribute in
            if isChecked(attribute) { return true }
            guard case .value(let value) = answer(attribute.type) else { return false }
            return fits(attribute, value)
        } && template.filter(isChecked).allSatisfy { fits($0, checkValue()) }
    }
}

extension SessionObject {
    /// A CK_BBOOL that the application has set on this object or on the one it was copied from.
    func flag(_ type: CK_ATTRIBUTE_TYPE) -> Bool? {
        let recipe = recipe.withLock { $0 }
        if let own = recipe.template.bool(type) { return own }
        guard case .copy(.session(let original), _) = recipe else { return nil }
        return original.flag(type)
    }

    /// What is known without asking an endpoint; nil when it has to be asked.
    func knownAnswer(_ type: UInt64) -> AttributeAnswer? {
        switch type {
        case 0x001: return .value(boolByte(false))
        case 0x002: return .value(boolByte(isPrivate))
        case ObjectNumbers.unwrapTemplate:
            return .value(requested { $0.bytes(CK_ATTRIBUTE_TYPE(type)) } ?? [])
        case 0x202: return flag(CKA_ALWAYS_AUTHENTICATE).map { .value(boolByte($0)) }
        default: break
        }
        // Whether a value may be told is for the token to say.
        guard type != UInt64(CKA_VALUE) else { return value.withLock { $0.map { .value($0) } } }
        guard !Self.material.contains(type) else { return nil }
        for attribute in recipe.withLock({ $0.template }) where attribute.type == type {
            guard case .bytes(let bytes) = attribute.value else { return .missing }
            return .value(bytes)
        }
        return nil
    }
}
