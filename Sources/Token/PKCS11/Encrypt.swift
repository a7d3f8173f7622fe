// Encryption in one step (PKCS#11 v2.40 §5.8, C_EncryptInit, C_Encrypt).

internal import CP11Kit

extension Session {
    /// `data` encrypted by `key`.
    package mutating func encrypt(
        _ data: [UInt8], with key: ObjectHandle, using mechanism: Mechanism
    ) throws(PKCS11Error) -> [UInt8] {
        guard mechanism.type == Mechanism.aesECB.type, key.isTokenObject, !data.isEmpty,
            data.count.isMultiple(of: KnownBlock.bytes)
        else { return try encryptAsGiven(data, with: key, using: mechanism) }
        return try encryptWithKnownBlock(data, with: key) { data, key throws(PKCS11Error) in
            try encryptAsGiven(data, with: key, using: mechanism)
        }
    }

    private func encryptAsGiven(_ data: [UInt8], with key: ObjectHandle, using mechanism: Mechanism)
        throws(PKCS11Error) -> [UInt8]
    {
        let handle = handle
        var data = data
        return try singlePart(
            .encryptInit, module.functions.pointee.C_EncryptInit, with: key, using: mechanism,
            discard: { $0.wipe() }
        ) { memory throws(PKCS11Error) in
            let limit = data.count + Limits.outputBytes
            let entry = module.functions.pointee.C_Encrypt
            let encrypted = try output(
                .encrypt, entry, offering: data.count + mechanism.type.outputBound, limit: limit
            ) {
                entry, bytes, length in
                entry(handle, &data, CK_ULONG(data.count), bytes, length)
            }
            try memory.collectOutputs(after: .encrypt)
            return encrypted
        }
    }
}
