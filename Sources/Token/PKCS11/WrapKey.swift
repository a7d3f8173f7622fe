// Taking a key out of a token under another key (PKCS#11 v2.40 §5.14, C_WrapKey). The answer is ciphertext.

internal import CP11Kit

extension Session {
    /// `key`, encrypted by `wrappingKey`. CKR_KEY_UNEXTRACTABLE when it may not leave the token.
    package mutating func wrapKey(
        _ key: ObjectHandle, under wrappingKey: ObjectHandle, using mechanism: Mechanism
    ) throws(PKCS11Error) -> [UInt8] {
        let handle = handle
        let memory = ParameterMemory()
        let entry = module.functions.pointee.C_WrapKey
        return try using([wrappingKey, key] + mechanism.objects) { () throws(PKCS11Error) in
            // The size depends on the wrapped key, which may be of any type.
            let wrapped = try output(
                .wrapKey, entry, offering: Limits.offeredBytes, limit: Limits.outputBytes
            ) {
                entry, bytes, length in
                mechanism.withCKMechanism(in: memory) {
                    entry(handle, $0, wrappingKey.rawValue, key.rawValue, bytes, length)
                }
            }
            try memory.collectOutputs(after: .wrapKey)
            return wrapped
        }
    }
}
