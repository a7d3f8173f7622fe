// Error codes for nodes, membership and the replicated log.

extension ManagementError.Code {
    package static let busy = Self(
        "busy", status: 503, topic: .nodes, title: "The node is busy",
        meaning: "The node has too many requests in progress.",
        whatToDo: "Retry shortly.")

    package static let diskFull = Self(
        "disk-full", status: 503, topic: .nodes, title: "The disk is full",
        meaning: "Too few nodes have disk space to commit a change.",
        whatToDo:
            "Free space on the file system of the nodes' state directories, then retry. Reads are not "
            + "affected.")

    package static let membershipConflict = Self(
        "membership-conflict", status: 409, topic: .nodes, title: "The membership cannot be changed now",
        meaning: "The membership change is not possible in the current state.",
        whatToDo: "See 'hsmcluster nodes list'.")

    package static let migrationBlocked = Self(
        "migration-blocked", status: 409, topic: .nodes, title: "The control plane cannot be migrated",
        meaning: "A node is not ready to [change engines](../operate/etcd.md#migrate).",
        whatToDo: "Nothing was changed. Correct the cause and repeat the command.")

    package static let noLeader = Self(
        "no-leader", status: 503, topic: .nodes, title: "The cluster has no leader",
        meaning: "There is no leader, usually because an election is in progress.",
        whatToDo: "Wait for the election to finish, then retry.")

    package static let noQuorum = Self(
        "no-quorum", status: 503, topic: .nodes, title: "The cluster has no quorum",
        meaning: "A majority of the voters is unreachable, or the node cannot use etcd.",
        whatToDo: "Restore a majority of the nodes, then retry.")

    package static let nodeRemoved = Self(
        "node-removed", status: 503, topic: .nodes, title: "This node was removed from the cluster",
        meaning: "This node is no longer a member. Use another node.",
        whatToDo: "Use another node. Stop this node and remove it from the client configuration.")

    package static let nodeUnknown = Self(
        "node-unknown", status: 404, topic: .nodes, title: "No such node",
        meaning: "No node has this number.",
        whatToDo: "See 'hsmcluster nodes list' for the numbers.")

    package static let notLeader = Self(
        "not-leader", status: 503, topic: .nodes, title: "The node is not the leader",
        meaning: "This node is not the leader.",
        whatToDo: "Try another node if you need the leader. Every node accepts all requests.")

    package static let notReady = Self(
        "not-ready", status: 503, topic: .nodes, title: "The node is not ready",
        meaning: "This node cannot currently sign or derive.",
        whatToDo: "Try another node.")

    package static let storageReadOnly = Self(
        "storage-read-only", status: 503, topic: .nodes, title: "A node cannot write its log",
        meaning: "A node cannot write its log. Repair the disk and restart it.",
        whatToDo: "Check free space and permissions of the node's state directory.")

    package static let transferFailed = Self(
        "transfer-failed", status: 409, topic: .nodes, title: "Leadership transfer failed",
        meaning: "Leadership could not be transferred.",
        whatToDo: "See 'hsmcluster nodes list', and specify a voter that is alive and up to date.")

    package static let upgradePending = Self(
        "upgrade-pending", status: 409, topic: .nodes, title: "Not all nodes are upgraded yet",
        meaning: "A node is too old for this command. Finish the upgrade.",
        whatToDo: "Upgrade or remove the listed nodes, then retry.")
}
