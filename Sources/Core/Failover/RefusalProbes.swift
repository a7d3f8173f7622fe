import ClusterModel
internal import Synchronization

// A capability record can be outdated, and the leader cannot keep trying an HSM that refuses for good. A caller whose
// master key results would be unchecked therefore asks the HSM itself at intervals, with its real calls.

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
        /// When the HSM has refused a probe, or the call has stopped waiting for it.
        case probed(Instant)
    }

    static let interval: Duration = .seconds(2)

    private let observations: Mutex<[Key: Observation]> = Mutex([:])

    /// Whether the HSM has served its latest such call, in spite of its record.
    func serves(_ subject: Subject, on hsm: String) -> Bool {
        observations.withLock { $0[Key(hsm: hsm, subject: subject)] == .serves }
    }

    /// True until a probe has ended, because the calls that run beside it would otherwise be unchecked.
    func isDue(_ subject: Subject, on hsm: String, at now: Instant) -> Bool {
        guard case .probed(let time)? = observations.withLock({ $0[Key(hsm: hsm, subject: subject)] }) else {
            return true
        }
        return now - time >= Self.interval
    }

    /// - Parameter isServed: Nil if the HSM has not replied, which does not outweigh its result for another call.
    func note(_ subject: Subject, on hsm: String, isServed: Bool?, at now: Instant) {
        let key: Key = Key(hsm: hsm, subject: subject)
        observations.withLock { $0[key] = isServed ?? ($0[key] == .serves) ? .serves : .probed(now) }
    }
}
