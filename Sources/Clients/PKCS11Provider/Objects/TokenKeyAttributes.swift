internal import CCryptoki
internal import ClusterModel
internal import OperationWire
internal import Synchronization

// What may be told of a key of the cluster, from the directory alone: no endpoint is asked, so listing ten thousand
// objects costs no round trip. Key material is refused as CKR_ATTRIBUTE_SENSITIVE (PKCS#11 v2.40 §5.7).

/// One attribute of an object as a caller may see it.
enum AttributeAnswer {
    case value([UInt8])
    case sensitive
    case missing
}

extension Directory.Key {
    private static let flagsByType: [UInt64: Flags] = Flags.uses.reduce(into: [
        CKA.SENSITIVE: .sensitive, CKA.EXTRACTABLE: .extractable,
        CKA.LOCAL: .local, CKA.NEVER_EXTRACTABLE: .neverExtractable, CKA.ALWAYS_SENSITIVE: .alwaysSensitive,
        CKA.TRUSTED: .trusted, CKA.PRIVATE: .isPrivate,
    ]) { $0[$1.attribute] = $1.flag }
    /// Which attributes each class of key has (§4.8 to §4.10); others do not exist there.
    private static let secretOnly: Set<UInt64> = [
        CKA.SENSITIVE, CKA.EXTRACTABLE, CKA.NEVER_EXTRACTABLE, CKA.ALWAYS_SENSITIVE, CKA.UNWRAP, CKA.DECRYPT,
        CKA.SIGN, CKA.SIGN_RECOVER,
    ]
    private static let absentFromPrivateKeys: Set<UInt64> = [
        CKA.ENCRYPT, CKA.WRAP, CKA.VERIFY, CKA.VERIFY_RECOVER,
    ]

    /// CKA_ALWAYS_AUTHENTICATE.
    var alwaysAuthenticates: Bool {
        objectClass == CKO.PRIVATE_KEY
            && attributes.contains { $0.type == CKA.storedAlwaysAuthenticate }
    }

    var isKey: Bool { (CKO.PUBLIC_KEY...CKO.SECRET_KEY).contains(objectClass) }

    /// CKA_LABEL, which need not be text: then it stands among the further attributes.
    /// A label that is not text.
    private var binaryLabel: [UInt8]? { attributes.first { $0.type == UInt64(CKA_LABEL) }?.value }

    var labelBytes: [UInt8] { binaryLabel ?? Array(label.utf8) }

    /// Unlike `labelBytes`, this allocates no memory.
    func hasLabel(_ bytes: [UInt8]) -> Bool {
        binaryLabel.map { $0 == bytes } ?? label.utf8.elementsEqual(bytes)
    }

    func answer(_ type: UInt64) -> AttributeAnswer {
        if let further = attributes.first(where: { $0.type == type }) { return .value(further.value) }
        if let flag = Self.flagsByType[type] {
            guard isKey || type == CKA.PRIVATE || type == CKA.TRUSTED else { return .missing }
            if objectClass == CKO.PUBLIC_KEY, Self.secretOnly.contains(type) { return .missing }
            if objectClass == CKO.PRIVATE_KEY, Self.absentFromPrivateKeys.contains(type) { return .missing }
            return .value(boolByte(flags.contains(flag)))
        }
        switch type {
        case CKA.CLASS: return .value(ulongBytes(objectClass))
        case CKA.TOKEN: return .value(boolByte(true))
        case CKA.LABEL: return .value(labelBytes)
        case CKA.ID: return objectClass == CKO.DATA && identifier.isEmpty ? .missing : .value(identifier)
        case CKA.KEY_TYPE: return isKey ? .value(ulongBytes(keyType)) : .missing
        case CKA.CERTIFICATE_TYPE:
            return objectClass == CKO.CERTIFICATE ? .value(ulongBytes(keyType)) : .missing
        // Master keys are administered in the cluster; of other keys the directory says that they can be changed.
        case CKA.MODIFIABLE, CKA.DESTROYABLE: return .value(boolByte(false))
        case CKA.COPYABLE: return .value(boolByte(true))
        case CKA.VALUE_LEN:
            return objectClass == CKO.SECRET_KEY && length > 0 ? .value(ulongBytes(length)) : .missing
        case CKA.MODULUS_BITS:
            return objectClass == CKO.PUBLIC_KEY && keyType == CKK.RSA && length > 0
                ? .value(ulongBytes(length)) : .missing
        case CKA.ALWAYS_AUTHENTICATE where objectClass == CKO.PRIVATE_KEY:
            return .value(boolByte(alwaysAuthenticates))
        case CKA.WRAP_WITH_TRUSTED:
            return isKey && objectClass != CKO.PUBLIC_KEY ? .value(boolByte(false)) : .missing
        case CKA.VALUE where sealedValue != nil: return .missing
        case _ where EmptyDefaults.contains(type, objectClass: objectClass, certificateType: keyType):
            return .value([])
        case CKA.UNWRAP_TEMPLATE where livesOnTokens:
            return .value(attributes.first { $0.type == CKA.listedUnwrapTemplate }?.value ?? [])
        case CKA.ALLOWED_MECHANISMS where isKey: return .value([])
        case CKA.KEY_GEN_MECHANISM: return isKey ? .value(ulongBytes(.max)) : .missing
        case CKA.SEED where keyType != CKK.ML_DSA: return .missing
        case _ where ApplicationKey.Kind.secretComponents.contains(type):
            return objectClass >= CKO.PRIVATE_KEY && isKey ? .sensitive : .missing
        default: return .missing
        }
    }

    /// True when it has exactly these attributes.
    /// - Parameter checkValue: Computes what the directory need not have; asked only when all else fits.
    func matches(_ template: [WireAttribute], checkValue: () throws(Refusal) -> [UInt8]) throws(Refusal)
        -> Bool
    {
        func fits(_ attribute: WireAttribute, _ value: [UInt8]) -> Bool { attribute.value == .bytes(value) }
        let isChecked = { (attribute: WireAttribute) in
            attribute.type == UInt64(CKA_CHECK_VALUE) && self.objectClass == UInt64(CKO_SECRET_KEY)
        }
        for attribute in template where !isChecked(attribute) {
            guard case .value(let value) = answer(attribute.type), fits(attribute, value) else {
                return false
            }
        }
        for attribute in template where isChecked(attribute) {
            guard fits(attribute, try checkValue()) else { return false }
        }
        return true
    }
}

extension SessionObject {
    /// A CK_BBOOL that the application has set on this object or on the one it was copied from.
    func flag(_ type: CK_ATTRIBUTE_TYPE) -> Bool? { requested { $0.bool(type) } }

    /// What is known without asking an endpoint; nil when it has to be asked.
    func knownAnswer(_ type: UInt64) -> AttributeAnswer? {
        switch type {
        case CKA.TOKEN: return .value(boolByte(false))
        case CKA.PRIVATE: return .value(boolByte(isPrivate))
        case CKA.UNWRAP_TEMPLATE:
            return .value(requested { $0.bytes(CK_ATTRIBUTE_TYPE(type)) } ?? [])
        case CKA.ALWAYS_AUTHENTICATE: return flag(CKA_ALWAYS_AUTHENTICATE).map { .value(boolByte($0)) }
        default: break
        }
        if let component = publicComponents.withLock({ $0.value(type) }) { return .value(component) }
        // Whether a value may be told is for the token to say.
        guard type != UInt64(CKA_VALUE) else { return value.withLock { $0.map { .value($0) } } }
        guard !ApplicationKey.Kind.secretComponents.contains(type) else { return nil }
        let recipe = recipe.withLock { $0 }
        // The wrapped key decides these, and some HSMs ignore a template that contradicts it.
        if case .unwrap = recipe, ApplicationKey.Kind.publicComponents.contains(type) { return nil }
        for attribute in recipe.template where attribute.type == type {
            guard case .bytes(let bytes) = attribute.value else { return .missing }
            return .value(bytes)
        }
        // A copy cannot change these.
        guard case .copy(.session(let original), _) = recipe, type == CKA.CLASS || type == CKA.KEY_TYPE else {
            return nil
        }
        return original.knownAnswer(type)
    }
}
