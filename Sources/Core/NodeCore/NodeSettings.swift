import ClusterModel
import Gossip
import KeyCatalog

// Every bound and every time of a node in one place, so that the simulator can draw them and an operator can
// find them. The defaults suit three to five nodes on one network.

/// What a node is told about itself and its cluster. Times are durations on the node's own monotonic clock;
/// Raft counts ticks of `tick`.
package struct NodeSettings: Sendable {
    package var id: NodeID
    /// The founding voters, this node included; empty on a node that joins a running cluster.
    package var voters: [NodeID]
    /// The endpoints that the configuration names; others may be added at run time (`Node.endpointNames`).
    package var endpoints: [EndpointName]
    /// The nodes that the configuration limits some of `endpoints` to.
    package var endpointNodes: [EndpointName: [NodeID]] = [:]
    /// The sites that the configuration gives some of `endpoints`.
    package var endpointSites: [EndpointName: String] = [:]
    /// The vendors of `endpoints`.
    package var endpointVendors: [EndpointName: String] = [:]
    /// The site of this node.
    package var site: String?
    /// The identity that this node gives the cluster if it leads one that has none.
    package var proposedIdentity: TokenOwner?
    /// What the configuration says. `Node.isWitness` also considers the catalog.
    package var isWitness = false
    /// Whether this node has the passphrase of the software key store.
    package var hasVault = true
    /// How often an unchanged route report is repeated, in case one was dropped.
    package var routeReportPeriod = Duration.seconds(2)
    /// After this silence of a relay, a request without effect is also sent over the next route.
    package var relayHedge = Duration.milliseconds(300)
    /// After this silence of a relay, the outcome of its call is unknown.
    package var relayTimeout = Duration.seconds(2)
    /// Where the nodes of the configuration file are reached.
    package var nodes: [NodeRecord] = []
    /// Whether those go before what was agreed on, because all nodes have moved.
    package var hasNewAddresses = false
    /// How many verified replicas a key needs, unless its key store says otherwise.
    package var minimumReplicas = 2
    /// How many replicas stay wrappable, unless the key store says otherwise.
    package var repairSources = 2
    /// The time between two `.tick` events.
    package var tick = Duration.milliseconds(25)
    /// Election and replication.
    package var raft = BuiltinLog.standardSettings
    /// Creates the etcd engine, which is in a module above this one.
    package var externalLog: (@Sendable (LogStart) -> any ReplicatedLog)?
    /// Membership.
    package var gossip = GossipSettings()
    /// The deadline of one call to an endpoint: also the longest that a call may still take effect.
    package var callDeadline = Duration.seconds(5)
    /// How long a leader tries to finish one key before it gives it up.
    package var generationDeadline = Duration.seconds(20)
    /// How long a client's request may take before it is answered with `pending` or `timedOut`.
    package var requestDeadline = Duration.seconds(28)
    /// How long a request waits for a leader while a majority can be reached.
    package var leaderPatience = Duration.seconds(3)
    /// Once the minimum stands, how long the leader still waits for the other endpoints.
    package var replicaGrace = Duration.seconds(2)
    /// How long the origin of a generated key may be away before another attempt is made elsewhere.
    package var originPatience = Duration.seconds(4)
    /// The time between two scans of an endpoint by the reconciler.
    package var reconcilePeriod = Duration.seconds(10)
    /// The time between two known-answer tests of an endpoint.
    package var knownAnswerPeriod = Duration.seconds(300)
    package var replicaChecks = ReplicaCheckBudget()
    /// How long an endpoint must be unusable for every live node before the view takes it out.
    package var serviceGrace = Duration.seconds(3)
    /// How long an unanswered permission to try a PIN stands.
    package var loginClaimLife = Duration.seconds(45)
    /// The first and the longest pause between two tries of a failed step on an endpoint.
    package var retryPause = Duration.milliseconds(250)
    /// The longest pause between two tries of a failed step.
    package var longestRetryPause = Duration.seconds(10)
    /// The most requests that wait on this node at once.
    package var pendingRequests = 4_096
    /// How long a change of the members may take.
    package var membershipDeadline = Duration.seconds(10)
    /// The time between two questions of a node that has lost its votes.
    package var rejoinPeriod = Duration.milliseconds(500)
    /// How long a write to the log may take before the disk counts as stalled.
    package var diskPatience = Duration.seconds(2)
    /// How long a node may lack an entry that a peer has applied before it counts as lagging.
    package var lagPatience = Duration.seconds(2)
    /// After how long a leader with a full or stalled disk asks the other voters again to lead.
    package var handoverPeriod = Duration.seconds(2)
    /// How many entries a learner may lack and still be promoted.
    package var promotionLag: UInt64 = 64
    /// After how many applied entries the log is cut off.
    package var snapshotEntries = 4_096
    /// After how many bytes of applied commands the log is cut off, when that comes first.
    package var snapshotBytes = 16 << 20
    /// About the size of one chunk of a snapshot; a larger row makes a larger chunk.
    package var snapshotChunkBytes = 256 << 10
    /// The largest snapshot that is taken in.
    package var snapshotLimit = 256 << 20
    /// After how long an unanswered chunk is sent again.
    package var snapshotResend = Duration.milliseconds(500)
    /// How long a transfer may go without getting on before it is given up.
    package var snapshotPatience = Duration.seconds(10)
    /// The newest log commands that this node can carry out (`CatalogCommand.version`); tests play older nodes with it.
    package var commandVersion = CatalogCommand.newestVersion
    /// The bug that the simulator has planted; none in a shipped program.
    package var planted = Planted()
    /// The most copies in progress to one endpoint, and the most destructions of orphans on it.
    package var copiesPerEndpoint = 4
    /// How many application keys are created at once for each endpoint in service. A token host has more threads, so
    /// that slow generations leave some for other work.
    package var keysPerEndpoint: Int = 6

    /// Settings with defaults for all but the cluster itself.
    package init(id: NodeID, voters: [NodeID], endpoints: [EndpointName]) {
        self.id = id
        self.voters = voters.sorted()
        self.endpoints = endpoints.sorted()
    }

    /// What other nodes are told of this configuration.
    var placement: NodePlacement {
        NodePlacement(
            id: id, site: site, isWitness: isWitness,
            endpoints: endpoints.map {
                .init(
                    name: $0, nodes: endpointNodes[$0], site: endpointSites[$0], vendor: endpointVendors[$0])
            })
    }

    /// The time between a failure and the next try: exponential, capped; without jitter, since nodes take turns anyway.
    /// A persistent failure, which needs an administrator, is tried again only every few minutes.
    func pause(after failures: Int, isPersistent: Bool = false) -> Duration {
        min(retryPause * (1 << min(failures - 1, 10)), longestRetryPause * (isPersistent ? 30 : 1))
    }

    /// The deadline of a request. Finding large primes takes an HSM up to minutes.
    func deadline(of request: EndpointRequest) -> Duration {
        switch request {
        case .generate(.application(let object)): callDeadline + primeSearch(for: object.key)
        case .transportKey, .hsm(.qualify), .hsm(.sealing(.prepare)), .hsm(.testVectors),
            .hsm(.repairReplica(_, nil, _, _)):
            callDeadline * 6
        case .hsm(.tryKey): callDeadline * 60
        case .hsm(.repairReplica), .hsm(.alternativeProofs): callDeadline * 3
        case .exportKey(_, let destination) where destination.requiresWrapTest == true: callDeadline * 2
        default: callDeadline
        }
    }

    func primeSearch(for key: ApplicationKey?) -> Duration {
        let bits = key?.publicTemplate?.number(CKA.MODULUS_BITS) ?? 0
        return callDeadline * (bits > 3_072 ? 20 : bits > 2_048 ? 5 : 0)
    }
}
