// ECB encrypts each block on its own, so one more block costs no request. If that block has the same ciphertext as in a
// call whose handle was verified, the same key has been used, and the handle needs no read. Triple DES keys are left
// out, because an HSM may limit the number of blocks that they encrypt.

/// What a token key has shown. It ends with the key's record or binding, or when a call contradicts it.
struct KnownBlock: Sendable {
    static let bytes: Int = 16
    /// Random, so that the ciphertext is no subkey of a MAC and no card's key.
    fileprivate static let plaintext: [UInt8] = (0..<bytes).map { _ in UInt8.random(in: 0 ... .max) }
    private static let refusalMilliseconds: Int64 = 60_000

    fileprivate var ciphertext: [UInt8]?
    /// The longest input that the HSM has accepted together with the block.
    fileprivate var acceptedBytes: Int = 0
    /// Input that it has accepted only without the block, and when. The cause may also have been a passing fault.
    fileprivate var refusal: (bytes: Int, time: Int64)?

    fileprivate func fits(after count: Int) -> Bool {
        refusal.map { count < $0.bytes || ModuleCalls.now() - $0.time >= Self.refusalMilliseconds } ?? true
    }
}

extension Session {
    /// Encrypts whole blocks with an AES token key, and verifies the key without a further request if possible.
    /// - Parameter encrypt: The module's operation.
    func encryptWithKnownBlock(
        _ data: [UInt8], with key: ObjectHandle,
        by encrypt: ([UInt8], ObjectHandle) throws(PKCS11Error) -> [UInt8]
    ) throws(PKCS11Error) -> [UInt8] {
        guard let record = key.record else { return try encrypt(data, key) }
        func withStored<Value: Sendable>(_ body: (inout KnownBlock?) -> Value) -> Value {
            guard let binding = key.binding else { return record.knownBlock.withLock { body(&$0) } }
            return binding.knownBlock.withLock { body(&$0) }
        }
        var known: KnownBlock = withStored { $0 } ?? KnownBlock()
        guard known.fits(after: data.count) else { return try encrypt(data, key) }
        var input: [UInt8] = data + KnownBlock.plaintext
        defer { input.wipe() }
        var output: [UInt8]
        do {
            output = try encrypt(input, key.deferringVerification)
        } catch {
            guard data.count > known.acceptedBytes, error.function == .encrypt, !error.isInvalidHandle,
                !Self.inconclusive.contains(error.returnValue)
            else { throw error }
            let plain: [UInt8] = try encrypt(data, key)
            known.refusal = (data.count, ModuleCalls.now())
            withStored { $0 = known }
            return plain
        }
        defer { output.wipe() }
        let block: [UInt8] = Array(output.suffix(KnownBlock.bytes))
        guard output.count == input.count, known.ciphertext ?? block == block else {
            // The handle names another key, or the HSM has miscalculated this time or the first.
            withStored { $0 = nil }
            return try encrypt(data, key)
        }
        if known.ciphertext == nil { try verifyDeferred(key) } else { try requireValid(key) }
        if known.ciphertext == nil || data.count > known.acceptedBytes {
            (known.ciphertext, known.acceptedBytes) = (block, max(known.acceptedBytes, data.count))
            withStored { $0 = known }
        }
        return output.withUnsafeBufferPointer { Array($0[..<data.count]) }
    }
}
