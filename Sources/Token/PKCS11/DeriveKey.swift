// Deriving a key from another inside the token (PKCS#11 v2.40 §5.14, C_DeriveKey).

internal import CP11Kit
import Synchronization

extension Session {
    /// Like `deriveKey`, but a distant HSM may verify a token key's handle during the first use of the new session key.
    /// If that fails, the use finds the new key invalid, so the caller must be able to derive it again.
    package mutating func deriveRepeatableKey(
        from baseKey: ObjectHandle, using mechanism: Mechanism, template: Template
    )
        throws(PKCS11Error) -> ObjectHandle
    {
        guard registry.isDistant, baseKey.isTokenObject, mechanism.objects.isEmpty, template[.token] != true
        else {
            return try deriveKey(from: baseKey, using: mechanism, template: template)
        }
        let key: ObjectHandle = try deriveKey(
            from: baseKey.deferringVerification, using: mechanism, template: template)
        if let record = key.record, let read = registry.verifications.begin(baseKey, on: token) {
            record.baseVerification.withLock { $0 = read }
            return key
        }
        do {
            try verifyDeferred(baseKey)
        } catch {
            try? destroy(key)
            throw error
        }
        return key
    }

    /// A new key with `template`, derived from `baseKey`.
    package mutating func deriveKey(
        from baseKey: ObjectHandle, using mechanism: Mechanism, template: Template
    ) throws(PKCS11Error) -> ObjectHandle {
        let handle = handle
        return try creating(template, by: .deriveKey, from: [baseKey] + mechanism.objects) {
            template, key throws(PKCS11Error) in
            try call(.deriveKey, module.functions.pointee.C_DeriveKey, isListing: mayStore(template)) {
                entry in
                mechanism.withCKMechanism { mechanism in
                    template.withCKAttributes { entry(handle, mechanism, baseKey.rawValue, $0, $1, &key) }
                }
            }
        }
    }
}
