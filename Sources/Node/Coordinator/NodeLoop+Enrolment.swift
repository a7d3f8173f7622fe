import ClusterModel
import Dispatch
import KeyCatalog
import NodeCore

// A key from outside is wrapped once, for the HSMs that are enrolled at that moment. If those cannot export it, an HSM
// that is enrolled a moment later never gets it. An import therefore waits for new HSMs.

extension NodeLoop {
    private static let enrolmentPatience: Duration = .seconds(10)
    /// Shorter, because a provider repeats a failed import on the other nodes.
    private static let unreachablePatience: Duration = .seconds(5)
    private static let enrolmentPoll: DispatchTimeInterval = .milliseconds(50)

    /// Calls `done` when no HSM is about to be enrolled. Runs on the queue, and calls back on it.
    func awaitEnrolment(since start: Instant = Clock.moment.now, _ done: @escaping @Sendable () -> Void) {
        let node: Node = snapshot
        let minimum: Int = catalog.activeKeyStore?.minimumReplicas ?? node.settings.minimumReplicas
        let new: [EndpointName] = node.allEndpointNames.filter { name in
            guard let record = catalog.endpoints[name] else { return true }
            // The trials determine how a key is wrapped for it. It need not be in service if enough others are.
            return !record.wasInService && record.withdrawal == nil
                && (record.profile?.restrictions == nil || catalog.endpointsInService.count < minimum)
        }
        // An unreachable HSM is worth the wait only if the import would fail without it.
        let awaitsAll: Bool =
            catalog.endpointsInService.count < minimum && Clock.moment.now - start < Self.unreachablePatience
        let pending: [EndpointName] = new.filter { awaitsAll || node.isReachable($0) }
        overdueEnrolments.formIntersection(pending)
        guard !overdueEnrolments.isSuperset(of: pending) else { return done() }
        guard Clock.moment.now - start < Self.enrolmentPatience else {
            overdueEnrolments.formUnion(pending)
            return done()
        }
        queue.asyncAfter(deadline: .now() + Self.enrolmentPoll) { self.awaitEnrolment(since: start, done) }
    }
}
