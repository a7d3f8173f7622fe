import COpenSSL
import ClusterModel

// Computes with public keys in OpenSSL. An HSM need not import a public key, and in FIPS mode it may refuse to use one
// in ways that it allows for the private key. Software is also a witness that a faulty HSM cannot influence.

/// A public key that this OpenSSL can use. Not Sendable.
package final class PublicKey {
    package enum Padding: Hashable, Sendable {
        case oaep(MechanismHash)
        case pkcs1
    }

    let key: OpaquePointer
    let kind: ApplicationKey.Kind
    /// Is only copied, which saves looking the algorithm up for each signature.
    private let preparedVerification: OpaquePointer?

    /// Nil if the attributes are incomplete, or if OpenSSL lacks the algorithm, the size or the curve.
    package init?(_ kind: ApplicationKey.Kind, _ attributes: [ObjectAttribute]) {
        defer { ERR_clear_error() }
        guard let (algorithm, value) = Self.parts(kind, attributes) else { return nil }
        let decoded: OpaquePointer? = DER.sequence(algorithm, DER.bitString(value)).withUnsafeBufferPointer {
            var position: UnsafePointer<UInt8>? = $0.baseAddress
            return d2i_PUBKEY(nil, &position, $0.count)
        }
        guard let decoded else { return nil }
        key = decoded
        self.kind = kind
        preparedVerification = Self.beginVerification(with: decoded)
    }

    deinit {
        EVP_PKEY_CTX_free(preparedVerification)
        EVP_PKEY_free(key)
    }

    /// A context for EVP_PKEY_verify, which the caller frees. Nil if the algorithm signs only whole messages.
    func beginVerification() -> OpaquePointer? {
        // An OpenSSL provider need not be able to copy its contexts.
        preparedVerification.flatMap { EVP_PKEY_CTX_dup($0) } ?? Self.beginVerification(with: key)
    }

    private static func beginVerification(with key: OpaquePointer) -> OpaquePointer? {
        guard let context = EVP_PKEY_CTX_new(key, nil) else { return nil }
        if EVP_PKEY_verify_init(context) == 1 { return context }
        EVP_PKEY_CTX_free(context)
        return nil
    }

    var bits: Int { Int(EVP_PKEY_get_bits(key)) }
    var bytes: Int { (bits + 7) / 8 }

    /// RSA encryption. Nil if the key is too short, or if OpenSSL's configuration forbids the padding.
    package func encrypt(_ plaintext: [UInt8], padding: Padding) -> [UInt8]? {
        Self.withContext(of: key) { context in
            let mode: Int32 = padding == .pkcs1 ? RSA_PKCS1_PADDING : RSA_PKCS1_OAEP_PADDING
            var output: [UInt8] = [UInt8](repeating: 0, count: bytes)
            var length: Int = output.count
            let hash: String? =
                if case .oaep(let hash) = padding { hash.identifiers?.name ?? "" } else { nil }
            guard EVP_PKEY_encrypt_init(context) == 1, EVP_PKEY_CTX_set_rsa_padding(context, mode) == 1,
                hash == nil || EVP_PKEY_CTX_set_rsa_oaep_md_name(context, hash, nil) == 1,
                EVP_PKEY_encrypt(context, &output, &length, plaintext, plaintext.count) == 1,
                length == output.count
            else { return nil }
            return output
        }
    }

    /// ECDH with a new pair: its uncompressed point, and the secret that the private key must derive from it.
    package func agreeWithNewPair() -> (point: [UInt8], secret: [UInt8])? {
        let pair: OpaquePointer? = Self.withContext(of: key) { context in
            var made: OpaquePointer?
            return EVP_PKEY_keygen_init(context) == 1 && EVP_PKEY_keygen(context, &made) == 1 ? made : nil
        }
        guard let pair else { return nil }
        defer { EVP_PKEY_free(pair) }
        return Self.withContext(of: pair) { context in
            var length: Int = 0
            guard EVP_PKEY_derive_init(context) == 1, EVP_PKEY_derive_set_peer(context, key) == 1,
                EVP_PKEY_derive(context, nil, &length) == 1
            else { return nil }
            var secret: [UInt8] = [UInt8](repeating: 0, count: length)
            var point: [UInt8] = [UInt8](repeating: 0, count: 1 + 2 * length)
            guard EVP_PKEY_derive(context, &secret, &length) == 1,
                EVP_PKEY_get_octet_string_param(pair, "encoded-pub-key", &point, point.count, &length) == 1,
                length == point.count
            else { return nil }
            return (point, secret)
        }
    }

    private static func withContext<Value>(of key: OpaquePointer, _ body: (OpaquePointer) -> Value?) -> Value?
    {
        defer { ERR_clear_error() }
        guard let context = EVP_PKEY_CTX_new(key, nil) else { return nil }
        defer { EVP_PKEY_CTX_free(context) }
        return body(context)
    }

    /// The two members of a SubjectPublicKeyInfo.
    private static func parts(_ kind: ApplicationKey.Kind, _ attributes: [ObjectAttribute])
        -> (algorithm: [UInt8], value: [UInt8])?
    {
        let value: [UInt8]? = kind.pair?.publicValue.flatMap(attributes.value)
        switch kind.pair?.encoding {
        case .rsa?:
            // OpenSSL loads a key beyond its limits, and then calls every signature invalid.
            guard let modulus = attributes.value(CKA.MODULUS)?.drop(while: { $0 == 0 }), !modulus.isEmpty,
                let exponent = attributes.value(CKA.PUBLIC_EXPONENT)?.drop(while: { $0 == 0 }),
                !exponent.isEmpty,
                modulus.count * 8 <= OPENSSL_RSA_MAX_MODULUS_BITS,
                modulus.count * 8 <= OPENSSL_RSA_SMALL_MODULUS_BITS
                    || exponent.count * 8 <= OPENSSL_RSA_MAX_PUBEXP_BITS
            else { return nil }
            return (DER.rsaAlgorithm, DER.rsaPublicKey(modulus: Array(modulus), exponent: Array(exponent)))
        case .ecPoint?:
            guard let value, let curve = attributes.value(CKA.EC_PARAMS) else { return nil }
            return (DER.ecAlgorithm(curve), ECPoint.bare(value))
        case .raw?:
            guard let value,
                let raw = kind.descriptor.variants.first(where: { $0.matches(attributes) })?.rawPublicKey
            else { return nil }
            // The value may be wrapped in an OCTET STRING.
            return (DER.sequence(raw.algorithm), value.suffix(raw.bytes))
        case nil: return nil
        }
    }
}
