import COpenSSL
import ClusterModel
import PKCS11

// Verifies in OpenSSL what a PKCS#11 mechanism has signed. Whether OpenSSL can do so is settled before the signature is
// seen, so that no signature can escape its verdict by being malformed.

/// One verification, whose input may arrive in pieces. Not Sendable.
package final class SignatureVerification {
    /// The hash functions of CKG_MGF1_SHA1 to CKG_MGF1_SHA3_512.
    private static let maskHashes: [UInt: MechanismHash] = [
        1: .sha1, 2: .sha256, 3: .sha384, 4: .sha512, 5: .sha224, 6: .sha3x224, 7: .sha3x256, 8: .sha3x384,
        9: .sha3x512,
    ]

    private let key: PublicKey
    private let row: MechanismTable.Row
    /// Set if the input is a message.
    private var messageContext: OpaquePointer?
    /// Set if the caller has hashed or encoded the message.
    private var digestContext: OpaquePointer?
    private var input: [UInt8] = []

    /// Nil if OpenSSL lacks or forbids the mechanism or its parameter.
    package init?(_ key: PublicKey, _ mechanism: Mechanism) {
        guard let row = MechanismTable.row(UInt64(mechanism.type.rawValue)),
            case .only(key.kind.keyType) = row.keys
        else { return nil }
        self.key = key
        self.row = row
        defer { ERR_clear_error() }
        guard begin(mechanism) else { return nil }
    }

    deinit {
        EVP_MD_CTX_free(messageContext)
        EVP_PKEY_CTX_free(digestContext)
    }

    /// How much input it holds, because the mechanism takes its input in one part.
    package var keptBytes: Int { input.count }

    package func add(_ piece: [UInt8]) {
        guard row.hash != nil else { return input += piece }
        // After a failure, the digest is wrong and the signature is not accepted.
        _ = EVP_DigestVerifyUpdate(messageContext, piece, piece.count)
    }

    /// Ends the verification.
    package func accepts(_ signature: [UInt8]) -> Bool {
        defer { ERR_clear_error() }
        var encoded: [UInt8] = key.kind == .rsa ? padded(signature) : signature
        if row.family == .ecdsa {
            guard signature.count.isMultiple(of: 2) else { return false }
            let half: Int = signature.count / 2
            encoded = DER.sequence(
                DER.integer(Array(signature[..<half])), DER.integer(Array(signature[half...])))
        }
        guard let digestContext else {
            return row.hash == nil
                ? EVP_DigestVerify(messageContext, encoded, encoded.count, input, input.count) == 1
                : EVP_DigestVerifyFinal(messageContext, encoded, encoded.count) == 1
        }
        var signed: [UInt8] = row.family == .rawRSA ? padded(input) : input
        if row.family == .rsaPKCS, input.isEmpty {
            // OpenSSL takes an empty result for an error, so the whole block is compared (RFC 8017 §9.2).
            signed = [0, 1] + [UInt8](repeating: 0xFF, count: max(0, key.bytes - 3)) + [0]
            _ = EVP_PKEY_CTX_set_rsa_padding(digestContext, RSA_NO_PADDING)
        }
        return EVP_PKEY_verify(digestContext, encoded, encoded.count, signed, signed.count) == 1
    }

    private func padded(_ number: [UInt8]) -> [UInt8] {
        [UInt8](repeating: 0, count: max(0, key.bytes - number.count)) + number
    }

    private func begin(_ mechanism: Mechanism) -> Bool {
        switch row.family {
        case .ecdsa, .pkcs1Signature, .rsaPKCS: return context() != nil
        case .rawRSA: return context().map { EVP_PKEY_CTX_set_rsa_padding($0, RSA_NO_PADDING) } == 1
        case .pssSignature: return beginPSS(mechanism.numbers ?? [])
        case .edDSA, .signature:
            // OpenSSL 3.0 has neither a context string nor the variants that hash first.
            return key.kind.descriptor.signatures.contains { $0.number == row.type }
                && mechanism.numbers?.allSatisfy { $0 == 0 } == true && context(takesMessage: true) != nil
        default: return false
        }
    }

    private func beginPSS(_ fields: [UInt]) -> Bool {
        guard fields.count == 3, let hash = MechanismTable.row(UInt64(fields[0]))?.hash,
            row.hash ?? hash == hash,
            let digest = Self.digest(hash), let mask = Self.maskHashes[fields[1]].flatMap(Self.digest),
            let saltBytes = Int32(exactly: fields[2]), let context = context()
        else { return false }
        return EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_PSS_PADDING) == 1
            && (row.hash != nil || EVP_PKEY_CTX_set_signature_md(context, digest) == 1)
            && EVP_PKEY_CTX_set_rsa_mgf1_md(context, mask) == 1
            && EVP_PKEY_CTX_set_rsa_pss_saltlen(context, saltBytes) == 1
    }

    /// Begins the operation, and returns the context that takes its parameters.
    private func context(takesMessage: Bool = false) -> OpaquePointer? {
        guard takesMessage || row.hash != nil else {
            digestContext = key.beginVerification()
            return digestContext
        }
        let digest: OpaquePointer? = row.hash.flatMap(Self.digest)
        var context: OpaquePointer?
        messageContext = EVP_MD_CTX_new()
        guard messageContext != nil, digest != nil || row.hash == nil else { return nil }
        return EVP_DigestVerifyInit(messageContext, &context, digest, nil, key.key) == 1 ? context : nil
    }

    private static func digest(_ hash: MechanismHash) -> OpaquePointer? {
        hash.identifiers.flatMap { EVP_get_digestbyname($0.name) }
    }
}
