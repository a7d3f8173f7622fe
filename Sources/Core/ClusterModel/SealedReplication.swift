// In sealed replication, the HSMs themselves forbid wrapping a master key for anything but the keys that their security
// officers trust. These are the requests by which a node finds out how far an HSM does so.

/// A request about sealed replication.
package enum SealingRequest: Hashable, Sendable, Codable {
    /// Test with session objects whether the HSM enforces the attributes.
    case test
    /// The same, and if it does, create the sealed transport key unless one exists.
    case prepare
    /// Report the trusted keys, and the sealed transport key with this fingerprint.
    case survey(fingerprint: String)
    /// Whether every object with this CKA_ID is sealed.
    case inspectReplica(identity: [UInt8])
    /// Fail if another program's secret key has this label or this CKA_ID.
    case excludeOriginal(ForeignKey)
}

package enum SealingReply: Hashable, Sendable, Codable {
    /// To `test`, `prepare` and `survey`.
    case endpoint(EndpointSealing)
    case replica(isSealed: Bool)
    case noOriginal
}

/// What an HSM has been found to offer for sealed replication.
package struct EndpointSealing: Hashable, Sendable, Codable {
    /// The most trusted keys that are reported.
    package static let trustedLimit = 128

    /// The rule that the HSM does not enforce; nil if it enforces all.
    package var problem: String?
    /// The key for which sealed keys are wrapped.
    package var transportKey: TransportPublicKey?
    /// The wrapping keys with CKA_TRUSTED: the fingerprint of an RSA key, or the label of any other.
    package var trusted: [String] = []

    package init(problem: String? = nil) { self.problem = problem }
}

extension TransportPublicKey {
    /// This key as the destination of a sealed key. An ephemeral wrapping key cannot be trusted, so there is none.
    package var forSealedKeys: TransportPublicKey {
        var key = self
        (key.wraps, key.requiresTrust) = ([], true)
        return key
    }
}
