import ClusterModel
import PKCS11

// Public keys of the catalog are session objects on the HSMs. An HSM may refuse to create one that it still uses, for
// example after a change of its policy, so an adopted key falls back to its original.

extension Session {
    /// A session copy of a public key on the token that has the same value as `attributes`. Nil if there is none.
    package mutating func copyStoredPublicKey(like attributes: [ObjectAttribute]) throws -> ObjectHandle? {
        var search: Template = Template {
            $0[.objectClass] = .publicKey
            $0[.token] = true
        }
        for type in ApplicationKey.Kind.publicComponents + [CKA.VALUE] {
            search[AttributeKey<[UInt8]>(AttributeType(UInt(type)))] = attributes.value(type)
        }
        guard attributes.number(CKA.CLASS) == CKO.PUBLIC_KEY,
            [CKA.MODULUS, CKA.EC_POINT, CKA.VALUE].contains(where: { attributes.value($0) != nil }),
            let original = try findTokenObjects(matching: search, limit: ObjectLimits.duplicates).first
        else { return nil }
        // Some HSMs allow each CKA_ID only once.
        let identity: [UInt8] = try randomBytes(16)
        return try copyObject(
            original,
            changing: Template {
                $0[.token] = false
                $0[.id] = identity
            })
    }
}
