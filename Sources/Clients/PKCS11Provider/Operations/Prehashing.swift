internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization
internal import TransportSecurity

// The provider hashes a long input itself, so that the operation does not depend on one HSM.
//
// - A signature or verification ends in one request with the mechanism that takes a digest, such as CKM_RSA_PKCS for
//   CKM_SHA256_RSA_PKCS. The key's restrictions and the HSM must allow both mechanisms.
// - A digest also runs as a stream, because C_DigestKey may follow. The provider's hash replaces a stream that is lost.

/// The provider's hash of an operation's input.
struct Prehash: Sendable {
    fileprivate let hash: MessageDigest
    /// Nil for a digest.
    fileprivate var signing: DigestSigning?
    /// The HSM that has accepted the mechanism of `signing`.
    fileprivate var hsm: String?
}

/// How a signature mechanism that hashes is computed from a digest.
struct DigestSigning: Sendable {
    /// OpenSSL's name of the hash function.
    let hashName: String
    let mechanism: WireMechanism
    private let oid: [UInt8]
    private let curve: [UInt8]?

    /// Nil if the mechanism has no such form, or if its parameter is one that the HSM should judge.
    /// - Parameter curve: CKA_EC_PARAMS of the key, if known.
    init?(_ requested: WireMechanism, curve: [UInt8]?) {
        guard let row = MechanismTable.row(requested.type), let hash = row.hash,
            let identifiers = hash.identifiers, let substitute = row.family.mechanismForDigest
        else { return nil }
        if row.family.properties.padding == .pss {
            // CK_RSA_PKCS_PSS_PARAMS begins with the hash function.
            guard case .bytes(let parameter) = requested.parameter, let digest = MechanismTable.digest(hash),
                parameter.starts(with: ulongBytes(digest))
            else { return nil }
        } else {
            guard requested.parameter == .none else { return nil }
        }
        mechanism = WireMechanism(substitute, requested.parameter)
        (hashName, oid, self.curve) = (identifiers.name, identifiers.oid, curve)
    }

    /// The input of `mechanism`.
    func input(for digest: [UInt8]) -> [UInt8] {
        switch mechanism.family {
        case .rsaPKCS:
            // DigestInfo (RFC 8017 §9.2).
            return DER.sequence(DER.sequence(DER.objectIdentifier(oid), DER.null), DER.octetString(digest))
        case .ecdsa:
            // ECDSA ignores the bits beyond the length of the curve's order, but some HSMs reject them.
            let orderBytes = Self.curves.first { $0.oid == curve }?.orderBytes
            return Array(digest.prefix(orderBytes ?? digest.count))
        default: return digest
        }
    }

    /// P-224, P-256, P-384, secp256k1, brainpoolP256r1 and brainpoolP384r1.
    private static let curves: [(oid: [UInt8], orderBytes: Int)] = [
        ([6, 5, 0x2B, 0x81, 4, 0, 0x21], 28), ([6, 8, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 3, 1, 7], 32),
        ([6, 5, 0x2B, 0x81, 4, 0, 0x22], 48), ([6, 5, 0x2B, 0x81, 4, 0, 0x0A], 32),
        ([6, 9, 0x2B, 0x24, 3, 3, 2, 8, 1, 1, 7], 32), ([6, 9, 0x2B, 0x24, 3, 3, 2, 8, 1, 1, 0x0B], 48),
    ]
}

extension Library {
    /// Call when the input outgrows the buffer. Leaves the operation unchanged if it cannot be hashed here.
    func beginPrehash(
        _ operation: inout ActiveOperation, _ state: inout SessionState, _ session: Session
    ) throws(Refusal) {
        let requested = operation.mechanism.mechanism
        guard let key = operation.key else {
            guard requested.parameter == .none, let row = MechanismTable.row(requested.type),
                row.family == .digest, let name = row.hash?.identifiers?.name
            else { return }
            operation.prehash = hash(name, of: operation).map { Prehash(hash: $0) }
            return
        }
        let view = try view(&state)
        guard let signing = DigestSigning(requested, curve: curve(of: key, in: view)),
            view.mechanism(signing.mechanism.type) != nil
        else { return }
        var last = operation
        last.mechanism.mechanism = signing.mechanism
        // The input cannot be recovered later, so an HSM has to accept the substitute now.
        guard initArguments(of: last, in: view).isPermitted, let hash = hash(signing.hashName, of: operation),
            let hsm = try? tryInitialization(of: last, &state, session)
        else { return }
        // The substitute must not make a forbidden mechanism usable.
        try tryInitialization(of: operation, &state, session)
        operation.prehash = Prehash(hash: hash, signing: signing, hsm: hsm)
        operation.kept = nil
    }

    /// Carries out a step with the provider's hash, a stream, or both.
    func advanceHashing(
        _ operation: inout ActiveOperation, by step: StreamStep, _ state: inout SessionState,
        _ session: Session
    ) throws(Refusal) -> [UInt8] {
        guard let prehash = operation.prehash else {
            return try advance(&operation, by: step, &state, session)
        }
        var streamed: [UInt8]?
        if operation.hasStream || operation.kept != nil {
            let hasBegun = operation.hasStream
            do throws(Refusal) {
                streamed = try advance(&operation, by: step, &state, session)
            } catch {
                // Only an HSM can tell whether the mechanism is allowed.
                guard hasBegun, error.cause?.isOutage == true else { throw error }
                operation.kept = nil
            }
        }
        switch step {
        case .update(let piece):
            guard prehash.hash.add(piece) else { throw Refusal(CKR_FUNCTION_FAILED) }
            return []
        case .key: throw Refusal(CKR_FUNCTION_FAILED)
        case .end(let signature):
            guard let digest = prehash.hash.finish() else { throw Refusal(CKR_FUNCTION_FAILED) }
            guard let signing = prehash.signing else {
                guard streamed ?? digest == digest else { throw .device }
                return digest
            }
            var last = operation
            last.mechanism.mechanism = signing.mechanism
            return try oneMessage(
                last, signing.input(for: digest), signature: signature, preferring: prehash.hsm, &state,
                session)
        }
    }

    private func hash(_ name: String, of operation: ActiveOperation) -> MessageDigest? {
        // An application that uses only the local node has not needed OpenSSL so far.
        GuestOpenSSL.prepare()
        guard let input = operation.bufferedInput, let hash = MessageDigest(name), hash.add(input) else {
            return nil
        }
        return hash
    }

    private func curve(of key: KeySource, in view: DirectoryView) -> [UInt8]? {
        switch key {
        case .token(let number):
            view.key(number: number)?.attributes.first { $0.type == CKA.EC_PARAMS }?.value
        case .session(let object): object.requested { $0.bytes(CKA_EC_PARAMS) }
        }
    }
}
