import ClusterModel
internal import Synchronization

// A capability record can be outdated, and the leader cannot keep trying an HSM that refuses for good. A caller whose
// master key results would be unchecked therefore asks the HSM itself at intervals, with one of its real calls.

/// What one caller has seen of the uses that the records rule out. The HSM's next reply replaces an observation.
final class RefusalProbes: Sendable {
    struct Subject: Hashable, Sendable {
        var use: MechanismUse
        var variant: KeyVariant
    }

    private struct Key: Hashable {
        var hsm: String
        var subject: Subject
    }

    private enum Observation: Equatable {
        case serves
        /// The HSM has refused, or a probe is under way or has had no reply.
        case probed(Instant)
    }

    static let interval: Duration = .seconds(2)

    private let observations: Mutex<[Key: Observation]> = Mutex([:])

    /// Whether the HSM has served its latest such call, in spite of its record.
    func serves(_ subject: Subject, on hsm: String) -> Bool {
        observations.withLock { $0[Key(hsm: hsm, subject: subject)] == .serves }
    }

    /// True for one call in each interval, which must then ask the HSM.
    func claim(_ subject: Subject, on hsm: String, at now: Instant) -> Bool {
        let key: Key = Key(hsm: hsm, subject: subject)
        return observations.withLock { observations in
            if case .probed(let time)? = observations[key], now - time < Self.interval { return false }
            if observations[key] != .serves { observations[key] = .probed(now) }
            return true
        }
    }

    func note(_ subject: Subject, on hsm: String, isServed: Bool, at now: Instant) {
        observations.withLock { $0[Key(hsm: hsm, subject: subject)] = isServed ? .serves : .probed(now) }
    }
}
