// One node's view of the cluster, as GET /v1/status returns it. Property names are the documented JSON keys:
// renaming one breaks scripts. Absent optionals are left out, except `leader`, which is null so that scripts
// can tell "no leader" from "an older node".

import ClusterModel

/// One node's view of the whole cluster.
package struct ClusterStatus: Hashable, Sendable {
    /// The cluster's name.
    package var cluster: String
    /// The node that answers.
    package var node: NodeID
    /// True when a majority of voters takes part, as far as this node knows.
    package var quorum: Bool
    /// The leader this node follows or is; nil while there is none.
    package var leader: NodeID?
    /// The answering node's term.
    package var term: Term
    /// The last log index known to be committed.
    package var commitIndex: LogIndex
    /// The last log index applied to the catalog.
    package var appliedIndex: LogIndex
    /// How long ago the answering node last heard of a leader with a majority behind it, in milliseconds; nil when it
    /// has not since it was started.
    package var ageMilliseconds: UInt64?
    /// The software version of the answering node.
    package var version: String
    /// All configured nodes, in the order of their numbers.
    package var nodes: [NodeStatus]
    /// All configured endpoints, by name.
    package var endpoints: [EndpointStatus]
    /// The key stores of the local catalog.
    package var keyStores: [KeyStoreStatus]
    /// The master keys of the local catalog.
    package var masterKeys: [MasterKeyStatus]
    /// How many objects of abandoned attempts are known to lie on endpoints.
    package var orphans: Int
    /// Sentences that an operator should read.
    package var warnings: [String]
    /// The machine of the answering node; nodes of before do not say.
    package var machine: MachineStatus?
    /// The configured sites, by name; nil when there are none.
    package var sites: [SiteStatus]?
    /// Nil from an older node, which uses the built-in engine.
    package var controlPlane: ControlPlaneStatus?
    /// Nil from an older node.
    package var recovery: RecoverySummary?
    /// The first data objects that can be read without login; nil when there are none.
    package var publicDataObjects: [PublicDataObject]?
    /// The credentials that are due for renewal; nil from an older node.
    package var expiries: [CredentialExpiry]?
    /// Nil from an older node.
    package var availability: ClusterAvailability?
    /// The most severe first; nil from an older node.
    package var conditions: [Condition]?
    /// The last backup that a reachable node has recorded.
    package var lastBackupAt: String?

    package init(
        cluster: String, node: NodeID, quorum: Bool, leader: NodeID?, term: Term, commitIndex: LogIndex,
        appliedIndex: LogIndex, version: String = SoftwareVersion.current, nodes: [NodeStatus],
        endpoints: [EndpointStatus], keyStores: [KeyStoreStatus] = [], masterKeys: [MasterKeyStatus] = [],
        orphans: Int = 0, warnings: [String] = [], ageMilliseconds: UInt64? = nil,
        machine: MachineStatus? = nil
    ) {
        self.machine = machine
        self.cluster = cluster
        self.node = node
        self.quorum = quorum
        self.leader = leader
        self.term = term
        self.commitIndex = commitIndex
        self.appliedIndex = appliedIndex
        self.version = version
        self.nodes = nodes
        self.endpoints = endpoints
        self.keyStores = keyStores
        self.masterKeys = masterKeys
        self.orphans = orphans
        self.warnings = warnings
        self.ageMilliseconds = ageMilliseconds
    }
}

extension ClusterStatus: Codable {
    private enum Keys: String, CodingKey {
        case cluster, node, quorum, leader, term, commitIndex, appliedIndex, version, nodes, endpoints
        case controlPlane, recovery, expiries, availability, conditions, lastBackupAt
        case keyStores, masterKeys, orphans, warnings, ageMilliseconds, machine, sites, publicDataObjects
    }

    /// Reads the JSON object; unknown members are ignored.
    package init(from decoder: any Decoder) throws {
        let members = try decoder.container(keyedBy: Keys.self)
        cluster = try members.decode(String.self, forKey: .cluster)
        node = try members.decode(NodeID.self, forKey: .node)
        quorum = try members.decode(Bool.self, forKey: .quorum)
        leader = try members.decodeIfPresent(NodeID.self, forKey: .leader)
        term = try members.decode(Term.self, forKey: .term)
        commitIndex = try members.decode(LogIndex.self, forKey: .commitIndex)
        appliedIndex = try members.decode(LogIndex.self, forKey: .appliedIndex)
        version = try members.decode(String.self, forKey: .version)
        nodes = try members.decode([NodeStatus].self, forKey: .nodes)
        endpoints = try members.decode([EndpointStatus].self, forKey: .endpoints)
        keyStores = try members.decode([KeyStoreStatus].self, forKey: .keyStores)
        masterKeys = try members.decode([MasterKeyStatus].self, forKey: .masterKeys)
        orphans = try members.decode(Int.self, forKey: .orphans)
        warnings = try members.decode([String].self, forKey: .warnings)
        ageMilliseconds = try members.decodeIfPresent(UInt64.self, forKey: .ageMilliseconds)
        machine = try members.decodeIfPresent(MachineStatus.self, forKey: .machine)
        controlPlane = try members.decodeIfPresent(ControlPlaneStatus.self, forKey: .controlPlane)
        recovery = try members.decodeIfPresent(RecoverySummary.self, forKey: .recovery)
        expiries = try members.decodeIfPresent([CredentialExpiry].self, forKey: .expiries)
        availability = try members.decodeIfPresent(ClusterAvailability.self, forKey: .availability)
        conditions = try members.decodeIfPresent([Condition].self, forKey: .conditions)
        lastBackupAt = try members.decodeIfPresent(String.self, forKey: .lastBackupAt)
        sites = try members.decodeIfPresent([SiteStatus].self, forKey: .sites)
        publicDataObjects = try members.decodeIfPresent([PublicDataObject].self, forKey: .publicDataObjects)
    }

    /// Writes the JSON object; `leader` is null when there is none.
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(cluster, forKey: .cluster)
        try members.encode(node, forKey: .node)
        try members.encode(quorum, forKey: .quorum)
        try members.encode(leader, forKey: .leader)
        try members.encode(term, forKey: .term)
        try members.encode(commitIndex, forKey: .commitIndex)
        try members.encode(appliedIndex, forKey: .appliedIndex)
        try members.encode(version, forKey: .version)
        try members.encode(nodes, forKey: .nodes)
        try members.encode(endpoints, forKey: .endpoints)
        try members.encode(keyStores, forKey: .keyStores)
        try members.encode(masterKeys, forKey: .masterKeys)
        try members.encode(orphans, forKey: .orphans)
        try members.encode(warnings, forKey: .warnings)
        try members.encodeIfPresent(ageMilliseconds, forKey: .ageMilliseconds)
        try members.encodeIfPresent(machine, forKey: .machine)
        try members.encodeIfPresent(controlPlane, forKey: .controlPlane)
        try members.encodeIfPresent(recovery, forKey: .recovery)
        try members.encodeIfPresent(expiries, forKey: .expiries)
        try members.encodeIfPresent(availability, forKey: .availability)
        try members.encodeIfPresent(conditions, forKey: .conditions)
        try members.encodeIfPresent(lastBackupAt, forKey: .lastBackupAt)
        try members.encodeIfPresent(sites, forKey: .sites)
        try members.encodeIfPresent(publicDataObjects, forKey: .publicDataObjects)
    }
}

/// An application's data object that is stored unencrypted and can be read without login.
package struct PublicDataObject: Hashable, Sendable, Codable {
    /// The most that a status lists.
    package static let limit = 100

    package var label: String
    /// True when the application is known to have asked for a public object.
    package var explicit: Bool

    package init(label: String, explicit: Bool) {
        self.label = label
        self.explicit = explicit
    }
}

/// What a node says of its machine.
package struct MachineStatus: Hashable, Sendable, Codable {
    /// Its clock, in milliseconds since 1970.
    package var clockMilliseconds: UInt64
    /// What is free on the disk of its state directory.
    package var freeBytes: UInt64?
    /// When it last recorded a complete backup, in seconds since 1970.
    package var backupAt: Int64?

    package init(clockMilliseconds: UInt64, freeBytes: UInt64?, backupAt: Int64?) {
        self.clockMilliseconds = clockMilliseconds
        self.freeBytes = freeBytes
        self.backupAt = backupAt
    }
}

/// One node as the answering node sees it.
package struct NodeStatus: Hashable, Sendable, Codable {
    /// The configured number.
    package var id: NodeID
    /// Its role in consensus.
    package var role: NodeRole
    package var state: MemberState
    /// Where other nodes reach it, `host:port`.
    package var address: String
    /// Where clients reach its management API, `https://host:port`.
    package var api: String?
    /// Whether it votes.
    package var membership: NodeMembership?
    /// True for the answering node itself.
    package var isLocal: Bool
    /// Its term, where known.
    package var term: Term?
    /// The last log index known to be stored there; only the leader knows.
    package var matchIndex: LogIndex?
    /// Its site, if it names one.
    package var site: String?
    /// True for a node that opens no HSM; otherwise nil.
    package var witness: Bool?
    /// What the node reports about itself; nil if it is unreachable or runs an earlier version.
    package var health: String?
    /// True if it has not confirmed a withdrawal of access; otherwise nil.
    package var unconfirmed: Bool?
    /// The peers that it hears; nil if that is unknown.
    package var links: [NodeID]?

    package init(
        id: NodeID, role: NodeRole, state: MemberState, address: String, api: String? = nil,
        membership: NodeMembership? = nil, isLocal: Bool, term: Term? = nil,
        matchIndex: LogIndex? = nil
    ) {
        self.id = id
        self.role = role
        self.state = state
        self.address = address
        self.api = api
        self.membership = membership
        self.isLocal = isLocal
        self.term = term
        self.matchIndex = matchIndex
    }
}

/// One endpoint as the cluster sees it.
package struct EndpointStatus: Hashable, Sendable, Codable {
    /// The configured name.
    package var name: EndpointName
    /// Its state as the view and the observations together tell.
    package var state: EndpointState
    /// True when the agreed view has it in service. Without a quorum, a node must also see it work.
    package var inService: Bool
    /// The token's label, once it has been seen.
    package var tokenLabel: String?
    /// The token's serial number, once it has been seen.
    package var serialNumber: String?
    /// Why it is not in service, for people.
    package var error: String?
    /// What each node observes.
    package var observedBy: [EndpointObservation]?
    /// How many usable master keys have no verified replica on it; nil when none lacks one.
    package var missingKeys: Int?
    /// True when it was added at run time, and the answering node's configuration file does not name it.
    package var addedAtRunTime: Bool?
    /// What it does for keys: `derives`, `encrypts`, `copies` or `keeps`; nil until its token has been seen.
    package var profile: String?
    /// The same in words.
    package var abilities: String?
    /// What the HSM rejected in the trials.
    package var restrictions: [String]?
    /// The vendor-replicated key store that it is a path to.
    package var sharedStore: String?
    /// When all master key replicas, and all replicas, were last found on it.
    package var masterKeysVerifiedAt: String?
    package var allKeysVerifiedAt: String?
    package var fault: EndpointFaultStatus?
    package var knownAnswerTestPassedAt: String?
    package var uncheckedResults: UInt64?
    package var lastUncheckedAt: String?
    /// The nodes that are configured to open it.
    package var nodes: [NodeID]?
    /// The nodes through which the answering node can call it now, shortest route first.
    package var routes: [NodeID]?
    /// Where the HSM is, if known.
    package var site: String?
    package var removalWarning: String?

    package init(
        name: EndpointName, state: EndpointState, inService: Bool, tokenLabel: String? = nil,
        serialNumber: String? = nil, error: String? = nil, observedBy: [EndpointObservation]? = nil,
        missingKeys: Int? = nil, addedAtRunTime: Bool? = nil
    ) {
        self.name = name
        self.state = state
        self.inService = inService
        self.tokenLabel = tokenLabel
        self.serialNumber = serialNumber
        self.error = error
        self.observedBy = observedBy
        self.missingKeys = missingKeys
        self.addedAtRunTime = addedAtRunTime
    }
}

/// One node's own observation of one endpoint.
package struct EndpointObservation: Hashable, Sendable, Codable {
    /// The observing node.
    package var node: NodeID
    /// The state as that node sees it.
    package var state: EndpointState
    /// The time of a recent call, in microseconds.
    package var latencyMicroseconds: UInt64?
    /// Why the node cannot use it, for people.
    package var error: String?
    /// How its latest calls have failed, if all of them have.
    package var callError: String?

    package init(
        node: NodeID, state: EndpointState, latencyMicroseconds: UInt64? = nil, error: String? = nil,
        callError: String? = nil
    ) {
        self.callError = callError
        self.node = node
        self.state = state
        self.latencyMicroseconds = latencyMicroseconds
        self.error = error
    }
}
