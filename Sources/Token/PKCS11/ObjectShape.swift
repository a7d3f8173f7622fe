internal import ClusterModel

// Which attributes an object can have (PKCS#11 v2.40 §4). A module should mark any other as unavailable, but some fail
// the whole call or crash, so the cluster does not ask for them.

/// The class and key type of an object, as far as they are known.
package struct ObjectShape: Hashable, Sendable {
    package internal(set) var objectClass: ObjectClass?
    package internal(set) var keyType: KeyType?

    package init(_ objectClass: ObjectClass? = nil) { self.objectClass = objectClass }

    init(_ template: Template) { (objectClass, keyType) = (template[.objectClass], template[.keyType]) }

    /// False only if the standard rules the attribute out.
    package func mayHave(_ attribute: AttributeType) -> Bool {
        guard let objectClass, objectClass.rawValue <= CKO.SECRET_KEY else { return true }
        let type: UInt64 = UInt64(attribute.rawValue)
        guard Self.classes(with: type)?.contains(objectClass) != false else { return false }
        guard let kind = keyType.flatMap({ ApplicationKey.Kind(keyType: UInt64($0.rawValue)) }) else {
            return true
        }
        if type == CKA.VALUE_LEN { return kind.hasLengthAttribute }
        guard let pair = kind.pair, dependsOnKeyType(attribute) else { return true }
        return type == pair.sizeAttribute || pair.publicAttributes.contains(type)
    }

    /// Whether the attribute is a part of some public keys and not of others.
    func dependsOnKeyType(_ attribute: AttributeType) -> Bool {
        switch UInt64(attribute.rawValue) {
        case CKA.MODULUS, CKA.MODULUS_BITS, CKA.PUBLIC_EXPONENT, CKA.EC_PARAMS, CKA.EC_POINT,
            CKA.PARAMETER_SET,
            CKA.PRIME, CKA.SUBPRIME, CKA.BASE:
            true
        case CKA.VALUE: objectClass == .publicKey
        default: false
        }
    }

    private static func classes(with type: UInt64) -> [ObjectClass]? {
        switch type {
        case CKA.ID: [.certificate, .publicKey, .privateKey, .secretKey]
        case CKA.KEY_TYPE, CKA.DERIVE, CKA.LOCAL, CKA.KEY_GEN_MECHANISM, CKA.ALLOWED_MECHANISMS:
            [.publicKey, .privateKey, .secretKey]
        case CKA.SENSITIVE, CKA.EXTRACTABLE, CKA.ALWAYS_SENSITIVE, CKA.NEVER_EXTRACTABLE, CKA.DECRYPT,
            CKA.SIGN,
            CKA.UNWRAP, CKA.WRAP_WITH_TRUSTED, CKA.UNWRAP_TEMPLATE:
            [.privateKey, .secretKey]
        case CKA.ENCRYPT, CKA.VERIFY, CKA.WRAP, CKA.WRAP_TEMPLATE: [.publicKey, .secretKey]
        case CKA.MODULUS, CKA.PUBLIC_EXPONENT, CKA.EC_PARAMS, CKA.PARAMETER_SET, CKA.PRIME, CKA.SUBPRIME,
            CKA.BASE:
            [.publicKey, .privateKey]
        case CKA.VERIFY_RECOVER, CKA.MODULUS_BITS, CKA.EC_POINT: [.publicKey]
        case CKA.SIGN_RECOVER, CKA.ALWAYS_AUTHENTICATE: [.privateKey]
        case CKA.VALUE_LEN: [.secretKey]
        case CKA.CHECK_VALUE: [.certificate, .secretKey]
        case CKA.TRUSTED: [.certificate, .publicKey, .secretKey]
        case CKA.SUBJECT: [.certificate, .publicKey, .privateKey]
        case CKA.CERTIFICATE_TYPE, CKA.ISSUER, CKA.SERIAL_NUMBER: [.certificate]
        default: nil
        }
    }
}

extension Mechanism {
    /// The type of the keys that it generates, if the cluster knows them.
    var generatedKeyType: KeyType? {
        ApplicationKey.Kind.allCases.first { $0.generation == type.rawValue }.map {
            KeyType(rawValue: UInt($0.keyType))
        }
    }
}
