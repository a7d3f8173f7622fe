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

    private enum Observation: Equatable {
        case serves
        /// When the HSM has refused a probe, or the call has stopped waiting for it.
        case probed(Instant)
    }

    static let interval: Duration = .seconds(2)

    /// By the name of the HSM.
    private let observations: Mutex<[Subject: [String: Observation]]> = Mutex([:])

    /// The HSMs that have served their latest such call, in spite of their records.
    func hsms(serving subject: Subject) -> [String] { hsms(subject) { $0 == .serves } }

    /// The HSMs whose next probe is not due. A probe counts only once it has ended, because the calls that run beside
    /// it would otherwise be unchecked.
    func hsms(probedFor subject: Subject, justBefore now: Instant) -> [String] {
        hsms(subject) { if case .probed(let time) = $0 { now - time < Self.interval } else { false } }
    }

    private func hsms(_ subject: Subject, where isIncluded: (Observation) -> Bool) -> [String] {
        observations.withLock { $0[subject] }?.compactMap { isIncluded($0.value) ? $0.key : nil } ?? []
    }

    /// - Parameter isServed: Nil if the HSM has not replied, which does not outweigh its result for another call.
    func note(_ subject: Subject, on hsm: String, isServed: Bool?, at now: Instant) {
        observations.withLock { observations in
            let serves: Bool = isServed ?? (observations[subject]?[hsm] == .serves)
            observations[subject, default: [:]][hsm] = serves ? .serves : .probed(now)
        }
    }
}
