// Groups the standard mechanisms, so that rules about results need no lists of their own.

/// What a mechanism computes, which determines how its results are checked. Every row of `MechanismTable` names one.
package enum MechanismFamily: Sendable {
    /// The provider does not offer the mechanism.
    case unsupported
    /// Generates a key, a key pair or domain parameters.
    case generation
    case digest
    /// A public key signature.
    case signature
    case mac
    /// A symmetric cipher without padding.
    case cipher
    /// A symmetric cipher that adds and removes padding.
    case paddedCipher
    /// A cipher or MAC with a nonce, which some HSMs choose themselves.
    case authenticated
    /// A deterministic key wrap with an integrity check and a standard IV.
    case keyWrap
    /// A deterministic key wrap whose padding is removed after the integrity check, at least by some tokens.
    case paddedKeyWrap
    /// A key wrap with an ephemeral key or IV.
    case randomizedKeyWrap
    /// A deterministic cipher or MAC that correct tokens may compute differently for some input, such as a partial
    /// block or a counter that overflows.
    case ambiguous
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
