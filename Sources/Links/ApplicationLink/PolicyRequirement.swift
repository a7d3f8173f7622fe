import OperationWire
import Synchronization

// A node that is cut off does not know what it has missed, so the application remembers what the other nodes have said.

/// The last withdrawal of access that was reported at one address. It outlasts the connection.
final class PolicyRequirement: Sendable {
    private let lineage = Atomic<UInt64>(0)
    private let index = Atomic<UInt64>(0)
    private let writing = Mutex(())

    /// 0 if nothing is known about this lineage.
    func index(in wanted: UInt64) -> UInt64 {
        lineage.load(ordering: .acquiring) == wanted ? index.load(ordering: .acquiring) : 0
    }

    /// Only a healthy node can lower the index. That happens if the cluster has lost entries or was created again,
    /// whereas an unhealthy one may be another node behind the same load balancer.
    func update(_ condition: NodeCondition) {
        guard let reported = condition.lineage, let required = condition.policy?.required else { return }
        writing.withLock { _ in
            let known = (lineage.load(ordering: .relaxed), index.load(ordering: .relaxed))
            guard condition.isHealthy || (reported, required) > known else { return }
            if reported != known.0 { index.store(0, ordering: .releasing) }
            lineage.store(reported, ordering: .releasing)
            index.store(required, ordering: .releasing)
        }
    }
}
