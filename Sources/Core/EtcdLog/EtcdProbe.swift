import ClusterModel
import LogModel

// Checks, without changing anything, whether a cluster on the built-in engine could migrate to the configured prefix.

package enum EtcdProbe {
    /// Succeeds on a member that belongs to a quorum.
    package static let ping = EtcdTransaction(success: [.read(.key(Key.hold))])

    /// The conditions contradict each other, but etcd checks the permissions and the quota for both branches.
    package static let transaction = EtcdTransaction(
        conditions: [(Key.head, nil), (Key.head, [0])],
        success: [
            .put(Key.manifest, [UInt8](repeating: 0, count: 16)),
            .delete(Key.head..<Range.folder("terms").upperBound),
        ],
        failure: [.read(Key.polled)])

    /// The prefix must be empty, or hold a log that this cluster has left.
    package static func problem(
        in values: [String: [UInt8]], cluster: String, lineage: UInt64, controlPlane: ControlPlane
    ) -> String? {
        guard let state = PrefixState(values, revision: 0) else { return Problem.invalid }
        guard let head = state.head else { return nil }
        let own = Generation(lineage: lineage, epoch: controlPlane.epoch)
        guard head.cluster == cluster, head.generation < own else { return Problem.otherCluster }
        let isOwnFormerLeader = head.generation.lineage == lineage && head.end.term == controlPlane.term
        return state.leader == nil || isOwnFormerLeader ? nil : Problem.occupied
    }
}
