// The seam between the interfaces (HTTP now; whatever comes later) and the coordinator. The interfaces know
// these protocols and the values of this target, nothing of consensus or PKCS#11, so they can be tested
// against a scripted cluster and the coordinator can be rebuilt behind it.

import ClusterModel

/// What a node offers. Every node takes every call and passes on what needs the leader.
///
/// Calls arrive concurrently, from any task. Reads that throw need a leader; `nodes.status` does not. A call that
/// changes something names its request: the same request again returns the same outcome, the same id with
/// other parameters is refused with `request-id-conflict`. When the calling task is cancelled (the caller's
/// deadline passed), a call may return early with `timeout` or `generation-pending`; work that has been
/// logged goes on regardless.
package struct ClusterService: Sendable {
    package var nodes: any NodeService
    package var endpoints: any EndpointService
    /// Key stores and master keys.
    package var keys: any KeyStoreService
    /// Computing with keys.
    package var keyUse: any KeyService
    package var cards: any CredentialService
    package var access: any AccessService
    package var partitions: any PartitionService
    package var recovery: any RecoveryService

    package init(
        nodes: any NodeService, endpoints: any EndpointService, keys: any KeyStoreService,
        keyUse: any KeyService, cards: any CredentialService, access: any AccessService,
        partitions: any PartitionService,
        recovery: any RecoveryService
    ) {
        self.nodes = nodes
        self.endpoints = endpoints
        self.keys = keys
        self.keyUse = keyUse
        self.cards = cards
        self.access = access
        self.partitions = partitions
        self.recovery = recovery
    }
}

/// The nodes, and what a node tells of itself. Load balancers, monitoring and people who watch ask for the latter many
/// times a minute: it is cheap, and needs neither a leader nor a quorum.
package protocol NodeService: Sendable {
    /// This node's own view. Never fails, needs neither leader nor quorum.
    func status() async -> ClusterStatus

    /// The nodes as this node sees them. Needs neither leader nor quorum.
    func nodes() async -> [NodeStatus]

    /// This node's catalog as a file to keep. Needs neither leader nor quorum; `not-ready` before the node has a
    /// catalog.
    func backup() async throws(ManagementError) -> Backup

    /// Lets another node lead and waits until it does. `node-unknown` when the named node does not vote,
    /// `transfer-failed` when leadership stayed where it was. Without a name, a repeated call may move it once more.
    func transferLeadership(
        _ request: TransferLeadership, requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus]

    /// Lets a node take part as a learner and waits until that is agreed. `membership-conflict` while another change
    /// is under way.
    func addNode(_ request: AddNode, requestID: RequestID) async throws(ManagementError) -> [NodeStatus]

    /// Declares a site down, so that new keys need no replica there, or withdraws that. Returns all sites.
    func declareSite(_ name: String, isDown: Bool, requestID: RequestID) async throws(ManagementError)
        -> [SiteStatus]

    /// Moves the log to another engine.
    func migrate(_ request: MigrateControlPlane, requestID: RequestID) async throws(ManagementError)
        -> ControlPlaneStatus

    /// Lets a learner vote. `membership-conflict` when it has not caught up.
    func promoteNode(_ id: NodeID, requestID: RequestID) async throws(ManagementError) -> [NodeStatus]

    /// Lets a node take part no more. `membership-conflict` when no majority of the others can be reached.
    func removeNode(_ id: NodeID, requestID: RequestID) async throws(ManagementError) -> [NodeStatus]

    /// Whether it can be used.
    func fitness() async -> NodeFitness

    /// What it has measured since its start.
    func measures() async -> NodeMeasures

    /// The campaigns as this node has heard of them, oldest first.
    func knownCampaigns() async -> [CampaignInfo]
}

/// The HSM endpoints, and what an operator looks at before one exists.
package protocol EndpointService: Sendable {
    /// The endpoints with what every node observes of them.
    func endpoints() async throws(ManagementError) -> [EndpointStatus]

    /// Lets a new endpoint take part. `endpoint-exists` when the name is taken, `endpoint-token-taken` when another
    /// endpoint opens the same token.
    func addEndpoint(
        _ request: AddEndpoint, requestID: RequestID
    ) async throws(ManagementError) -> EndpointStatus

    /// Changes an endpoint. `endpoint-unknown` when none has this name.
    func changeEndpoint(
        _ name: EndpointName, _ change: EndpointChange, requestID: RequestID
    ) async throws(ManagementError) -> EndpointStatus

    /// Looks at an endpoint from the node that is asked: module, token, login, mechanisms, master keys. Needs neither
    /// leader nor quorum, tries no PIN, and takes a few seconds when the endpoint is not well.
    func checkEndpoint(_ name: EndpointName) async throws(ManagementError) -> EndpointCheck
    /// Tries each operation that the cluster needs, and updates the endpoint's profile.
    func qualifyEndpoint(_ name: EndpointName, requestID: RequestID) async throws(ManagementError)
        -> EndpointCheck
    /// The keys and certificates of other applications on the endpoint.
    func tokenObjects(_ name: EndpointName) async throws(ManagementError) -> [TokenObject]
    func adoptObject(_ name: EndpointName, _ request: AdoptObject, requestID: RequestID)
        async throws(ManagementError) -> TokenObject

    /// Says what would come of an endpoint that is not there yet, from all nodes. Tries its PIN once, and never one
    /// that its token has rejected, unless the request says that it was corrected. `endpoint-exists` and
    /// `endpoint-token-taken` as for adding it.
    func tryEndpoint(_ request: TryEndpoint, requestID: RequestID) async throws(ManagementError)
        -> EndpointCheck

    /// The vendors' presets, and whether the node that is asked has their modules.
    func connectionTemplates() async -> [ConnectionTemplate]

    /// Loads a module in a process of its own on the node that is asked, and lists its slots. What the module itself
    /// does not manage stands in the answer; `busy` while another one is looked at.
    func scanModule(_ request: ScanModule) async throws(ManagementError) -> ModuleScan
}
