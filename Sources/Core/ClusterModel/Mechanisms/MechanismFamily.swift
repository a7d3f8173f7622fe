// Groups the standard mechanisms, so that rules about calls and results need no lists of their own.

/// What a mechanism computes. Every row of `MechanismTable` names one family.
package enum MechanismFamily: Sendable {
    /// The provider does not offer the mechanism.
    case unsupported
    case keyGeneration, pairGeneration
    /// Generates domain parameters instead of a key.
    case parameterGeneration
    case digest
    /// RSASSA-PKCS1-v1_5 with a hash function.
    case pkcs1Signature
    case pssSignature
    /// An RSA signature of ISO/IEC 9796 or ANSI X9.31.
    case isoSignature
    case ecdsa, edDSA
    /// Any other public key signature.
    case signature
    case mac
    /// A MAC that tokens compute differently for some input, such as a partial block.
    case ambiguousMAC
    /// A MAC with a nonce.
    case nonceMAC
    /// A symmetric cipher without padding.
    case cipher
    /// A symmetric cipher that adds and removes padding.
    case paddedCipher
    /// A cipher that tokens compute differently for some input, such as a counter that overflows.
    case ambiguousCipher
    /// Authenticated encryption with associated data.
    case aead
    /// A deterministic key wrap with an integrity check and a standard IV.
    case keyWrap
    /// A deterministic key wrap whose padding is removed after the integrity check, at least by some tokens.
    case paddedKeyWrap
    /// A key wrap with an ephemeral key or IV.
    case randomizedKeyWrap
    /// RSA without padding.
    case rawRSA
    /// RSA with PKCS #1 v1.5 padding.
    case rsaPKCS
    case rsaOAEP
    /// Derives a key from a secret key.
    case derivation
    /// Derives a key from a private key and another party's public value.
    case keyAgreement
}

extension MechanismFamily {
    /// The PKCS#11 functions that take a mechanism. Each case includes the inverse functions.
    package enum Functions: Sendable {
        case noFunction, generation, derivation, digest
        /// C_Sign with a secret key.
        case mac
        /// C_Sign and C_SignRecover with a private key.
        case signature
        /// C_Encrypt and C_WrapKey.
        case encryption
        case encryptionAndSignature
        /// C_WrapKey only.
        case wrapping

        package var encrypts: Bool { self == .encryption || self == .encryptionAndSignature }
        package var signs: Bool { self == .mac || self == .signature || self == .encryptionAndSignature }
    }

    /// Padding that a key wrap's integrity check covers does not count.
    package enum Padding: Sendable {
        case unpadded, block, pkcs1, oaep, pss, iso
    }

    /// Whether correct tokens compute the same output from the same key, parameter and input.
    package enum Determinism: Sendable {
        case deterministic
        /// Each token repeats its output, but tokens differ for some input.
        case tokenDependent
        /// Tokens compute the same secret, but truncate it at different ends.
        case exceptTruncation
        /// The output can differ at each call. This does not apply to decryption.
        case randomized
    }

    /// The role of an IV in the parameter.
    package enum IV: Sendable {
        case noIV
        /// The standard defines none, but some tokens use one that an application passes.
        case nonstandard
        /// The application must pass one if the layout has a place for it.
        case required
        /// The standard defines a value, which an application may replace.
        case predefined
        /// The application passes it, or some HSMs choose it.
        case nonce
    }

    /// `outputBound` is the most bytes by which the output of an operation can exceed its input. It is nil if the
    /// family defines no output data.
    package typealias Properties = (
        functions: Functions, padding: Padding, determinism: Determinism, iv: IV, outputBound: Int?
    )

    package var properties: Properties {
        // ML-DSA-87 needs 4,627 bytes, and this also covers an RSA modulus of 65,536 bits.
        let bound: Int = 8_192
        return switch self {
        case .unsupported: (.noFunction, .unpadded, .randomized, .noIV, nil)
        case .keyGeneration, .pairGeneration, .parameterGeneration:
            (.generation, .unpadded, .randomized, .noIV, nil)
        case .digest: (.digest, .unpadded, .deterministic, .noIV, bound)
        case .pkcs1Signature: (.signature, .pkcs1, .deterministic, .noIV, bound)
        case .pssSignature: (.signature, .pss, .randomized, .noIV, bound)
        case .isoSignature: (.signature, .iso, .deterministic, .noIV, bound)
        case .edDSA: (.signature, .unpadded, .deterministic, .noIV, bound)
        case .ecdsa, .signature: (.signature, .unpadded, .randomized, .noIV, bound)
        case .mac: (.mac, .unpadded, .deterministic, .nonstandard, bound)
        case .ambiguousMAC: (.mac, .unpadded, .tokenDependent, .nonstandard, bound)
        case .nonceMAC: (.mac, .unpadded, .deterministic, .nonce, bound)
        case .cipher: (.encryption, .unpadded, .deterministic, .required, bound)
        case .paddedCipher: (.encryption, .block, .deterministic, .required, bound)
        case .ambiguousCipher: (.encryption, .unpadded, .tokenDependent, .required, bound)
        case .aead: (.encryption, .unpadded, .deterministic, .nonce, bound)
        case .keyWrap: (.encryption, .unpadded, .deterministic, .predefined, bound)
        case .paddedKeyWrap: (.encryption, .block, .tokenDependent, .predefined, bound)
        case .randomizedKeyWrap: (.wrapping, .unpadded, .randomized, .noIV, bound)
        case .rawRSA: (.encryptionAndSignature, .unpadded, .tokenDependent, .noIV, bound)
        case .rsaPKCS: (.encryptionAndSignature, .pkcs1, .randomized, .noIV, bound)
        case .rsaOAEP: (.encryption, .oaep, .randomized, .noIV, bound)
        case .derivation: (.derivation, .unpadded, .deterministic, .noIV, nil)
        case .keyAgreement: (.derivation, .unpadded, .exceptTruncation, .noIV, nil)
        }
    }

    /// The mechanism that computes the family's signatures from a digest, if the provider may substitute it.
    package var mechanismForDigest: UInt64? {
        switch self {
        case .pkcs1Signature: CKM.RSA_PKCS
        case .pssSignature: CKM.RSA_PKCS_PSS
        case .ecdsa: CKM.ECDSA
        case .unsupported, .keyGeneration, .pairGeneration, .parameterGeneration, .digest, .isoSignature,
            .edDSA, .signature, .mac, .ambiguousMAC, .nonceMAC, .cipher, .paddedCipher, .ambiguousCipher,
            .aead, .keyWrap, .paddedKeyWrap, .randomizedKeyWrap, .rawRSA, .rsaPKCS, .rsaOAEP, .derivation,
            .keyAgreement:
            nil
        }
    }
}
