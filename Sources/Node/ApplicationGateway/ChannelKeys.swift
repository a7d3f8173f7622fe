import Synchronization
import TransportSecurity

// The gateway's thread issues the keys of direct channels, and the listener's thread redeems them. A connection has at
// most one key for each endpoint, which bounds the table.

/// The keys that have been issued and not used yet. Safe to use from any thread.
final class ChannelKeys: Sendable {
    struct Grant: Sendable {
        var key: PreSharedKey
        /// The descriptor of the connection that asked for the key.
        var connection: Int32
        var endpoint: String
        var expiry: Int64
    }

    /// By the key's identity.
    private let grants: Mutex<[[UInt8]: Grant]> = Mutex([:])

    func add(_ grant: Grant) { grants.withLock { $0[grant.key.identity] = grant } }

    func key(for identity: [UInt8], at now: Int64) -> PreSharedKey? {
        grants.withLock { $0[identity] }.flatMap { now < $0.expiry ? $0.key : nil }
    }

    @discardableResult func remove(_ identity: [UInt8]) -> Grant? {
        grants.withLock { $0.removeValue(forKey: identity) }
    }

    func removeExpired(at now: Int64) { grants.withLock { $0 = $0.filter { now < $0.value.expiry } } }
}
