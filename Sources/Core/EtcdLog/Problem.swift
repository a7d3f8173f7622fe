import ClusterModel

// Why the content of the prefix prevents changes. The texts appear in the log, in the status and in errors.

enum Problem {
    static let invalid =
        "the etcd prefix holds data that this node cannot read. Check controlPlane.etcd.prefix and the node's version. "
        + "If the data is damaged, delete the prefix, and the nodes rewrite it"
    static let otherCluster =
        "the etcd prefix belongs to another cluster. Set another controlPlane.etcd.prefix"
    static let occupied =
        "a running cluster is using the etcd prefix. Stop its nodes or set another controlPlane.etcd.prefix, "
        + "and restart this node"
    static let possiblyOccupied =
        "either a running cluster is using the etcd prefix, or the lease of its last leader has not expired yet. "
        + "Waiting for the lease to expire"
    static let superseded =
        "the cluster was restored or recovered without this node. Stop the node, run 'hsmclusterd rejoin' and start it"
    static let diverged =
        "etcd was restored from an older snapshot and then changed, so the nodes have different catalogs. Stop them, "
        + "run 'hsmclusterd recover' on the node whose catalog you keep, and 'hsmclusterd rejoin' on the others"

    static func notMember(_ node: NodeID) -> String {
        "node \(node) is not a member of the cluster. Run 'hsmcluster nodes add \(node) ...'"
    }

    static func waiting(for nodes: [NodeID], hasLostEntries: Bool) -> String {
        let cause =
            hasLostEntries
            ? "etcd was restored from an older snapshot, the prefix was deleted, or this node has another "
                + "controlPlane.etcd.prefix than the others"
            : "the etcd prefix is not initialized yet, because the cluster is new or migrating"
        guard !nodes.isEmpty else {
            return cause + ". Waiting for the node with the latest catalog to write it to etcd"
        }
        return cause
            + ". Waiting for node \(nodes.map(\.description).joined(separator: ", ")) to connect to the same etcd and prefix"
            + ". Only if a node is permanently lost, run 'hsmclusterd recover' on another"
    }
}
