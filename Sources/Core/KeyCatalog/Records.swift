import ClusterModel

// What the cluster agrees on about keys: one record a key store, master key, endpoint and orphan. Records are
// plain values; each is one row of the catalog database, so a change rewrites only the rows that it touches.

/// An operator service key store: the set of endpoints' master keys that one CMS uses.
package struct KeyStore: Hashable, Sendable, Codable {
    /// The name that the operator gave it; unique.
    package var name: String
    /// How many verified replicas a key needs before it becomes usable.
    package var minimumReplicas: Int
    /// How many replicas stay wrappable, so that others can be made from them.
    package var repairSources: Int
    /// True for the store in use (the `*`); at most one.
    package var isActive: Bool
    /// The master key in use (the `*`); new credentials are diversified from it.
    package var activeKey: OperationID?
    /// Seconds since 1970 by the clock of the node that took the request.
    package var createdAt: Int64
    /// The request that made it.
    package var requestID: RequestID
    /// How a software key store seals its keys; nil for the store on the HSM endpoints. Rows of before lack it.
    package var software: VaultParameters?
    /// True while the leader is to fill it with all keys and then to activate it.
    package var isWanted: Bool?
    /// The store that was active until this one was activated.
    package var replaced: String?
    /// True once it has been active and is not any more.
    package var wasActive: Bool?
    /// A change of the software key store's passphrase that is under way.
    package var resealing: Resealing?
    /// The request that changed its passphrase last. Rows of before lack it.
    package var resealedBy: RequestID?
    /// What its keys may do where nobody says; nil for deriving only. Rows of before lack it.
    package var usage: KeyUsage?

    /// The store that the first master key of an application makes.
    package static let defaultName = "HSM Keystore"

    /// True for a store whose keys are sealed in the catalog, false for one on the HSM endpoints.
    package var isSoftware: Bool { software != nil }
}

/// One HSM endpoint as the cluster has agreed on it.
package struct EndpointRecord: Hashable, Sendable, Codable {
    package var name: EndpointName
    /// Whether the view has it in service.
    package var isInService: Bool
    /// Why it is out of service, or nil.
    package var reason: String?
    /// Whether it has ever been in service.
    package var wasInService: Bool
    /// The serial number of the token found at enrolment; another token at the same place is not this endpoint.
    package var serialNumber: String?
    /// The token's label at enrolment.
    package var tokenLabel: String?
    /// The public half of its transport key, pinned at enrolment.
    package var transportKey: TransportPublicKey?
    /// The node that may try a PIN now that has never been tried, with the log position of the claim.
    package var loginClaim: LoginClaim?
    /// The node whose PIN the token rejected; nobody tries an untried PIN until an operator clears this.
    package var rejectedBy: NodeID?
    /// True when the rejected PIN had been accepted before: it was changed on the HSM, so no node tries it again.
    package var wasAcceptedBefore = false
    /// What an operator decided about it; nil as long as only the view decides. Rows of before lack it.
    package var withdrawal: Withdrawal?
    /// How nodes open it whose configuration file does not name it; nil when only such files do. Stays when the
    /// endpoint is removed, so that it can be enabled again. Rows of before lack it.
    package var definition: EndpointDefinition?
    /// What it can do for keys; nil for everything. Rows of before lack it.
    package var profile: EndpointProfile?
    /// The mechanisms that its token last listed; nil until they are recorded.
    package var mechanisms: [MechanismDescription]?
    /// The request that added it, so that one that comes again, late, does not add it again.
    package var addedBy: RequestID?
    /// Who manages its token; nil until the leader has asked.
    package var standing: TokenStanding?
    /// The vendor-replicated key store that an operator has declared it a path to.
    package var sharedStore: String?
    /// An endpoint whose key store it was found to share.
    package var sameStoreAs: EndpointName?
    package var verification: ReplicaVerification?
    /// Set while it is drained because it has computed wrong results.
    package var fault: EndpointFault?
    /// The token that was faulty when the endpoint was removed or refilled. Kept until the endpoint serves again.
    package var faultySerialNumber: String?
    package var resultChecks: ResultCheckRecord?
    /// Nil unless sealed replication is enabled and the HSM has been tested for it.
    package var sealing: EndpointSealing?
    /// Set from an operator's request until the leader has updated `sealing`.
    package var isSealingCheckDue: Bool?
    /// Nil until a trial has measured them.
    package var templateDefaults: RecordedDefaults?
    /// The latest adoption of the whole token.
    package var adoption: TokenAdoption?
    /// Set from the start of a hand-over until the endpoint is removed or enabled.
    package var handOver: HandOver?

    /// How an operator took an endpoint out.
    package enum Withdrawal: String, Hashable, Sendable, Codable {
        /// Serves nobody and gets no new keys; its replicas count, are checked, and may be copied from.
        case drained
        /// No part of the cluster any more, whatever a node's configuration file says.
        case removed
        /// Opened by the nodes only to find out what it can do; nobody works with it.
        case trial
        /// That is over, and its token rejected the PIN: nobody tries it again until an operator says so.
        case tried
    }

    /// Permission for one node to try a PIN once.
    package struct LoginClaim: Hashable, Sendable, Codable {
        /// Who may try.
        package var node: NodeID
        /// Where in the log it was granted.
        package var index: LogIndex
    }
}

extension EndpointRecord {
    /// False for an endpoint that was removed, or that was never more than tried out.
    package var takesPart: Bool { withdrawal == nil || withdrawal == .drained }

    /// Whether nodes open it.
    package var isOpened: Bool { takesPart || withdrawal == .trial }
}

/// An object on an endpoint that carries the stamp of a known operation but that no activation names: left
/// by an attempt that lost. Invisible to applications; reported, then destroyed by its own logged step.
package struct Orphan: Hashable, Sendable, Codable {
    /// Where it lies.
    package var endpoint: EndpointName
    /// Its CKA_ID.
    package var identity: KeyIdentity
    package var label: String
    /// How far its removal has come.
    package var state: State

    /// How far the removal of an orphan has come.
    package enum State: String, Hashable, Sendable, Codable {
        /// Found and reported.
        case reported
        /// Its destruction is logged and may have happened.
        case destroying
        /// Gone.
        case destroyed
    }

    package static func rowKey(_ endpoint: EndpointName, _ identity: KeyIdentity) -> String {
        endpoint.rawValue + "/" + Hex.encode(identity.bytes)
    }
}
