import ClusterModel

// Operations and endpoint requests both list their keys with these roles, so that `KeyRules` can judge either.

/// The purpose of a key in a request, with the mechanism if the purpose has one.
package enum KeyRole: Equatable, Sendable {
    /// The key of a cryptographic function, which needs the attribute `permission` (CKA_SIGN and so on).
    case key(permission: UInt64, mechanism: UInt64)
    case parameter, digested, wrapped, copied, modified, offered
    case inspected(revealsKey: Bool)
    /// A session key that was derived from it, or unwrapped with it, is used for `use`.
    case sessionKeySource(use: UInt64, isUnwrappingKey: Bool)
    /// A card's key is derived from it.
    case diversification(DiversificationMethod, KeyAlgorithm)
    /// It is itself a card's key.
    case cardKey
    /// It unwraps a master key from outside the cluster.
    case masterKeyImport(ForeignWrapping)
    case auditSignature
}
