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

/// A hash function with the mechanisms that use it (PKCS#11 v3.0 current mechanisms).
private struct HashMechanisms {
    /// OpenSSL's name.
    var name: String
    var digest: UInt64
    var pkcs1: UInt64?
    var pss: UInt64?
    var ecdsa: UInt64?
    /// The content of its OID.
    var oid: [UInt8] = []

    private static func nist(_ arc: UInt8) -> [UInt8] { [0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, arc] }

    static let all: [HashMechanisms] = [
        Self(
            name: "SHA1", digest: CKM.SHA_1, pkcs1: 0x6, pss: CKM.SHA1_RSA_PKCS_PSS, ecdsa: 0x1042,
            oid: [0x2B, 0xE, 3, 2, 0x1A]),
        Self(
            name: "SHA224", digest: CKM.SHA224, pkcs1: CKM.SHA224_RSA_PKCS, pss: CKM.SHA224_RSA_PKCS_PSS,
            ecdsa: CKM.ECDSA_SHA224, oid: nist(4)),
        Self(
            name: "SHA256", digest: CKM.SHA256, pkcs1: CKM.SHA256_RSA_PKCS, pss: CKM.SHA256_RSA_PKCS_PSS,
            ecdsa: CKM.ECDSA_SHA256, oid: nist(1)),
        Self(
            name: "SHA384", digest: CKM.SHA384, pkcs1: CKM.SHA384_RSA_PKCS, pss: CKM.SHA384_RSA_PKCS_PSS,
            ecdsa: CKM.ECDSA_SHA384, oid: nist(2)),
        Self(
            name: "SHA512", digest: CKM.SHA512, pkcs1: CKM.SHA512_RSA_PKCS, pss: CKM.SHA512_RSA_PKCS_PSS,
            ecdsa: CKM.ECDSA_SHA512, oid: nist(3)),
        Self(
            name: "SHA3-224", digest: 0x2B5, pkcs1: 0x66, pss: CKM.SHA3_224_RSA_PKCS_PSS, ecdsa: 0x1047,
            oid: nist(7)),
        Self(
            name: "SHA3-256", digest: 0x2B0, pkcs1: 0x60, pss: CKM.SHA3_256_RSA_PKCS_PSS, ecdsa: 0x1048,
            oid: nist(8)),
        Self(name: "SHA3-384", digest: 0x2C0, pkcs1: 0x61, pss: 0x64, ecdsa: 0x1049, oid: nist(9)),
        Self(
            name: "SHA3-512", digest: 0x2D0, pkcs1: 0x62, pss: CKM.SHA3_512_RSA_PKCS_PSS, ecdsa: 0x104A,
            oid: nist(10)),
        Self(name: "MD5", digest: 0x210, pkcs1: 0x5, oid: [0x2A, 0x86, 0x48, 0x86, 0xF7, 0xD, 2, 5]),
        Self(name: "SHA512-224", digest: 0x48),
        Self(name: "SHA512-256", digest: 0x4C),
    ]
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
        let type = requested.type
        guard let hash = HashMechanisms.all.first(where: { [$0.pkcs1, $0.pss, $0.ecdsa].contains(type) })
        else { return nil }
        if type == hash.pss {
            // CK_RSA_PKCS_PSS_PARAMS begins with the hash function.
            guard case .bytes(let parameter) = requested.parameter,
                parameter.starts(with: ulongBytes(hash.digest))
            else { return nil }
            mechanism = WireMechanism(CKM.RSA_PKCS_PSS, requested.parameter)
        } else {
            guard requested.parameter == .none else { return nil }
            mechanism = WireMechanism(type == hash.pkcs1 ? CKM.RSA_PKCS : CKM.ECDSA)
        }
        (hashName, oid, self.curve) = (hash.name, hash.oid, curve)
    }

    /// The input of `mechanism`.
    func input(for digest: [UInt8]) -> [UInt8] {
        switch mechanism.type {
        case CKM.RSA_PKCS:
            // DigestInfo (RFC 8017 §9.2).
            return DER.sequence(DER.sequence(DER.objectIdentifier(oid), DER.null), DER.octetString(digest))
        case CKM.ECDSA:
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
            guard requested.parameter == .none,
                let name = HashMechanisms.all.first(where: { $0.digest == requested.type })?.name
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
