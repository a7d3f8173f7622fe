// Key states as defined in NIST SP 800-57 part 1, section 7, and the settings that govern a key's lifetime.

/// The state of a key that has been activated.
package enum KeyState: String, Hashable, Sendable, Codable, CaseIterable {
    case active, suspended, deactivated, compromised, destroyed

    /// Whether applications may use a key in this state for a purpose, given as a CKA_ number.
    package func permits(_ use: UInt64, ofMasterKey isMaster: Bool) -> Bool {
        switch self {
        case .active: return true
        case .suspended, .destroyed: return false
        case .compromised where isMaster: return false
        // Data that the key has protected must remain readable.
        case .deactivated, .compromised:
            return [CKA.DECRYPT, CKA.UNWRAP, CKA.VERIFY, CKA.VERIFY_RECOVER].contains(use)
        }
    }
}

/// A change of state that an operator requests.
package enum KeyTransition: String, Hashable, Sendable, Codable, CaseIterable {
    case activate, suspend, deactivate, compromise, destroy, undelete, purge
}

/// Cluster-wide settings for deletion and rotation.
package struct LifecyclePolicy: Hashable, Sendable, Codable {
    /// How long a destroyed key can be undeleted. Zero removes keys from the HSMs immediately.
    package var deletionDelaySeconds: Int64 = 0
    /// The number of destroyed application keys that are retained. Beyond it, one is purged early.
    package var deletedKeyLimit = 256
    /// The age at which the current master key is due for rotation. Zero disables the warning.
    package var rotationPeriodSeconds: Int64 = 0

    package static let defaultDeletionDelay: Int64 = 7 * 86_400
    package static let periods: ClosedRange<Int64> = 0...36_500 * 86_400
    package static let deletedKeyLimits = 1...5_000

    package init() {}
}

extension TransportPublicKey {
    /// Identifies a recovery key: the first 16 bytes of the SHA-256 hash of its modulus, in hexadecimal.
    package var fingerprint: String {
        Hex.encode(Array(SHA256.hash(Array(modulus.drop { $0 == 0 })).prefix(16)))
    }
}
