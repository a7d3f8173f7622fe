// The mechanisms with which the API signs. Each key type's descriptor lists its own.

/// A signature or MAC mechanism with its parameter.
package struct SignatureMechanism: Hashable, Sendable {
    /// The CKM_ number.
    package var number: UInt64
    package var pss: PSS?
    /// Whether it takes CK_SIGN_ADDITIONAL_CONTEXT (PKCS#11 v3.2).
    package var takesContext = false

    /// The longest context in bytes (FIPS 204 §5.2).
    package static let contextBytes = 255

    /// CK_RSA_PKCS_PSS_PARAMS (PKCS#11 v2.40 mechanisms, §2.1.10).
    package struct PSS: Hashable, Sendable {
        /// CKM_ number of the hash.
        package var hash: UInt64
        /// CKG_MGF1_ number.
        package var maskGeneration: UInt64
        /// The salt's length in bytes, which is that of the hash.
        package var saltBytes: UInt64
    }

    init(_ number: UInt64) { self.number = number }

    init(withContext number: UInt64) {
        self.number = number
        takesContext = true
    }

    init(_ number: UInt64, hash: UInt64, _ maskGeneration: UInt64, saltBytes: UInt64) {
        self.number = number
        pss = PSS(hash: hash, maskGeneration: maskGeneration, saltBytes: saltBytes)
    }

    /// The name in PKCS#11 without CKM_.
    package var name: String { CKM.names[number] ?? "\(number)" }

    /// Signatures first, then MACs.
    package static let all: [Self] = {
        let kinds = ApplicationKey.Kind.allCases
        return (kinds.filter { $0.isPair } + kinds.filter { !$0.isPair }).flatMap { $0.descriptor.signatures }
            .reduce(into: []) { if !$0.contains($1) { $0.append($1) } }
    }()

    /// Whether keys of this CKK_ type can use it.
    package func fits(keyType: UInt64) -> Bool {
        let kind = ApplicationKey.Kind(keyType: keyType)
        // Tokens may compute an HMAC with a secret key of any type.
        if ApplicationKey.Kind.genericSecret.descriptor.signatures.contains(self) {
            return kind?.isPair != true
        }
        return kind?.descriptor.signatures.contains(self) == true
    }
}
