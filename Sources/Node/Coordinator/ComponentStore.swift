import ClusterModel
import KeyCatalog
import Synchronization

// The components of open key ceremonies. They are never written to disk; every member keeps a copy in memory, so that a
// ceremony survives the loss of a node. The last component is used at once and not kept, and without it the others
// reveal nothing about the key.

/// Safe to use from any thread.
final class ComponentStore: Sendable {
    struct Held: Sendable {
        /// Identifies the component in `Ceremony.entries`.
        var entry: Identifier128
        var value: SecretValue

        var payload: [UInt8] { entry.bytes + value.bytes() }
    }

    static let frameKind: UInt16 = 30
    private static let limit = 1_024
    /// A component can arrive before the log entry that names it.
    private static let grace = Duration.seconds(60)

    private let held = Mutex<[Identifier128: (value: SecretValue, since: ContinuousClock.Instant)]>([:])

    var all: [Held] { held.withLock { $0.map { Held(entry: $0.key, value: $0.value.value) } } }

    func add(_ one: Held) { held.withLock { if $0.count < Self.limit { $0[one.entry] = (one.value, .now) } } }

    /// The components of a ceremony that this node has, by custodian.
    func components(of ceremony: Ceremony) -> [String: SecretValue] {
        held.withLock { held in ceremony.entries.compactMapValues { held[$0]?.value } }
    }

    /// Erases the components that no open ceremony needs.
    func prune(_ ceremonies: [Ceremony]) {
        held.withLock { held in
            for (entry, component) in held {
                let owner = ceremonies.first { $0.entries.values.contains(entry) }
                let isNeeded =
                    owner.map { $0.state(at: Clock.wallClockSeconds) == .open }
                    ?? (.now - component.since < Self.grace)
                if !isNeeded { held[entry] = nil }
            }
        }
    }
}

extension ComponentStore.Held {
    init?(payload: [UInt8]) {
        guard (32...48).contains(payload.count), let entry = Identifier128(bytes: Array(payload.prefix(16)))
        else { return nil }
        var bytes = Array(payload.dropFirst(16))
        self.init(entry: entry, value: SecretValue(moving: &bytes))
    }
}
