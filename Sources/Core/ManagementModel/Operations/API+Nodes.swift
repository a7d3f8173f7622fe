// Operations for nodes, sites, backups and the control plane.

import ClusterModel

extension API {
    static let nodes = OperationGroup(
        "Nodes",
        [
            listNodes, addNode, listSites, declareSiteDown, declareSiteUp, getBackup, completeBackup,
            promoteNode, removeNode,
            convertWitness, transferLeadership, migrateControlPlane,
        ])

    package static let listNodes = ManagementOperation<Void, NoBody, [NodeStatus]>(
        "listNodes", .get, "/v1/nodes", .none, for: .everyRole, "List nodes; no leader required",
        options: .local)

    package static let addNode = ManagementOperation<Void, AddNode, [NodeStatus]>(
        "addNode", .post, "/v1/nodes", .none, for: .administrator, "Add a node as a learner", status: 201,
        errors: [.membershipConflict],
        examples: [#"{"id": 4, "address": "10.0.0.4:7100", "api": "https://10.0.0.4:7200"}"#])

    package static let listSites = ManagementOperation<Void, NoBody, [SiteStatus]>(
        "listSites", .get, "/v1/sites", .none, for: .everyRole, "List the sites", result: "All sites.",
        options: .local)

    package static let declareSiteDown = ManagementOperation<String, NoBody, [SiteStatus]>(
        "declareSiteDown", .post, "/v1/sites/{name}/down", .site, for: .administrator,
        "Declare a site down, so that new keys need no replica there", result: "All sites.")

    package static let declareSiteUp = ManagementOperation<String, NoBody, [SiteStatus]>(
        "declareSiteUp", .post, "/v1/sites/{name}/up", .site, for: .administrator,
        "Withdraw the declaration that a site is down", result: "All sites.")

    package static let getBackup = ManagementOperation<Bool, NoBody, NoBody>(
        "getBackup", .get, "/v1/backup", .provisional, for: .rolesOrNode([.administrator]),
        "Download a catalog backup; no leader required",
        description: """
            The headers HSMCluster-As-Of and HSMCluster-Age-Milliseconds give the log index and age of the \
            backup. Without a quorum, its manifest has `"confirmed": false`. Restore it with 'hsmclusterd restore'.
            """, result: "The file.", options: .local, mediaTypes: ["application/octet-stream"],
        errors: [.notReady])

    package static let completeBackup = ManagementOperation<Void, NoBody, MachineStatus>(
        "completeBackup", .post, "/v1/backup/complete", .none, for: .rolesOrNode([.administrator]),
        "Record that a provisional backup has been stored",
        description: "Resets the backup age of the responding node.")

    package static let promoteNode = ManagementOperation<NodeID, NoBody, [NodeStatus]>(
        "promoteNode", .post, "/v1/nodes/{id}/promote", .node, for: .administrator,
        "Promote a learner to a voter", errors: [.nodeUnknown, .membershipConflict])

    package static let removeNode = ManagementOperation<NodeID, NoBody, [NodeStatus]>(
        "removeNode", .post, "/v1/nodes/{id}/remove", .node, for: .administrator, "Remove a node",
        errors: [.nodeUnknown, .membershipConflict])

    package static let convertWitness = ManagementOperation<NodeID, NoBody, [NodeStatus]>(
        "convertWitness", .post, "/v1/nodes/{id}/convert", .node, for: .administrator,
        "Convert a witness to a full member",
        description:
            "The node must be running without `witness: true`. Needs the same approval as adding a node.",
        errors: [.nodeUnknown, .membershipConflict, .approvalNeeded])

    package static let transferLeadership = ManagementOperation<Void, TransferLeadership, [NodeStatus]>(
        "transferLeadership", .post, "/v1/nodes/transfer-leadership", .none, for: .administrator,
        "Transfer leadership", errors: [.nodeUnknown, .transferFailed], examples: [#"{"to": 2}"#])

    package static let migrateControlPlane = ManagementOperation<
        Void, MigrateControlPlane, ControlPlaneStatus
    >(
        "migrateControlPlane", .post, "/v1/controlplane/migrate", .none, for: .administrator,
        "Migrate the control plane",
        description: """
            Responds when the engine is in use. Repeating the request waits for a migration in progress.
            """, errors: [.migrationBlocked, .upgradePending, .approvalNeeded],
        examples: [#"{"to": "builtin"}"#])
}
