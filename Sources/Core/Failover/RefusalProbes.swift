import ClusterModel
internal import Synchronization

// A capability record can be outdated, and the leader cannot keep trying an HSM that refuses for good. A caller whose
// master key results would be unchecked therefore asks the HSM itself at intervals, with its real calls.

/// What one caller has seen of the uses that the records or the mechanism lists rule out. The HSM's next reply replaces
/// an observation.
final class RefusalProbes: Sendable {
    struct Subject: Hashable, Sendable {
        var use: MechanismUse
        /// Nil if the call has no key, or one of a type that is not recorded.
        var variant: KeyVariant?
    }

    private enum Observation: Equatable {
        case serves
        /// The HSM has refused a probe, or the call has stopped waiting for it.
        case probed(until: Instant)
    }

    static let interval: Duration = .seconds(2)
    /// The same for an HSM that neither lists nor knows the mechanism.
    static let missingInterval: Duration = .seconds(600)
    private static let subjectLimit: Int = 1_024

    /// By the name of the HSM.
    private let observations: Mutex<[Subject: [String: Observation]]> = Mutex([:])

    /// The HSMs that have served their latest such call, in spite of their records.
    func hsms(serving subject: Subject) -> [String] { hsms(subject) { $0 == .serves } }

    /// The HSMs that have not served their latest such call.
    func hsms(refusing subject: Subject) -> [String] { hsms(subject) { $0 != .serves } }

    /// The HSMs whose next probe is not due. A probe counts only once it has ended, because the calls that run beside
    /// it would otherwise be unchecked.
    func hsms(probedFor subject: Subject, justBefore now: Instant) -> [String] {
        hsms(subject) { if case .probed(let end) = $0 { now < end } else { false } }
    }

    private func hsms(_ subject: Subject, where isIncluded: (Observation) -> Bool) -> [String] {
        observations.withLock { $0[subject] }?.compactMap { isIncluded($0.value) ? $0.key : nil } ?? []
    }

    /// - Parameter isServed: Nil if the HSM has not replied, which does not outweigh its result for another call.
    func note(_ subject: Subject, on hsm: String, isServed: Bool?, at now: Instant) {
        change(subject, on: hsm) {
            isServed ?? ($0 == .serves) ? .serves : .probed(until: now + Self.interval)
        }
    }

    /// A single refusal by an HSM that has served such calls may be a fault, so it is soon asked again.
    func noteMissing(_ subject: Subject, on hsm: String, at now: Instant) {
        change(subject, on: hsm) {
            .probed(until: now + ($0 == .serves ? Self.interval : Self.missingInterval))
        }
    }

    private func change(_ subject: Subject, on hsm: String, _ next: (Observation?) -> Observation) {
        observations.withLock { observations in
            if observations.count >= Self.subjectLimit, observations[subject] == nil { observations = [:] }
            let observation: Observation = next(observations[subject]?[hsm])
            observations[subject, default: [:]][hsm] = observation
        }
    }
}
