internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// CKA_CHECK_VALUE (PKCS#11 v2.40 §4.9): of a key for a block cipher the first three bytes of the encryption of zeros,
// of a generic secret those of its SHA-1 hash. The directory has it of master keys and of keys that came from outside;
// of others it is computed when somebody asks, where the key may encrypt. An empty value says that there is none.

extension Library {
    private static let checkValueBytes = 3

    /// CKM_…_ECB and the length of a block, by CKK_ number.
    private static let codebooks: [UInt64: (mechanism: UInt64, blockBytes: Int)] = [
        CKK.DES2: (CKM.DES3_ECB, 8), CKK.DES3: (CKM.DES3_ECB, 8), CKK.AES: (CKM.AES_ECB, 16),
    ]

    /// What an application is told of a secret key of the cluster. Empty if the key cannot have a check value.
    func checkValue(of key: Directory.Key, session: UInt64, in view: DirectoryView) throws(Refusal) -> [UInt8]
    {
        if case .value(let known) = key.answer(UInt64(CKA_CHECK_VALUE)) { return known }
        guard key.flags.contains(.encrypt), Self.codebooks[key.keyType] != nil else { return [] }
        if let known = checkValues.withLock({ $0[key.number] }) { return known }
        let computed: [UInt8]
        do throws(Refusal) {
            computed = try checkValue(
                of: .token(key.number), keyType: key.keyType, session: session, in: view)
        } catch {
            guard error.isTemporary else { return [] }
            throw error
        }
        checkValues.withLock { $0[key.number] = computed }
        return computed
    }

    /// Has an endpoint compute it.
    func checkValue(
        of source: KeySource, keyType: UInt64, session: UInt64, in view: DirectoryView
    ) throws(Refusal) -> [UInt8] {
        guard let codebook = Self.codebooks[keyType] else {
            return try hashPrefix(of: source, session: session, in: view)
        }
        let zeros = [UInt8](repeating: 0, count: codebook.blockBytes)
        let done = try perform(ProviderCall(session: session, view: view, keys: [source])) { references in
            .data(
                .encrypt, key: references[0], WireMechanism(codebook.mechanism, .none), input: zeros,
                signature: [])
        }
        guard case .bytes(let block) = done.reply.body, block.count == zeros.count else { throw .device }
        return Array(block.prefix(Self.checkValueBytes))
    }

    private func hashPrefix(
        of source: KeySource, session number: UInt64, in view: DirectoryView
    ) throws(Refusal) -> [UInt8] {
        let session = try session(CK_SESSION_HANDLE(number))
        return try session.with { state throws(Refusal) in
            var operation = ActiveOperation(
                function: .digest, mechanism: FlatMechanism(mechanism: WireMechanism(CKM.SHA_1, .none)))
            defer { self.abandon(operation, session) }
            _ = try self.advance(&operation, by: .key(source), &state, session)
            let hash = try self.advance(&operation, by: .end(signature: []), &state, session)
            return Array(hash.prefix(Self.checkValueBytes))
        }
    }
}
