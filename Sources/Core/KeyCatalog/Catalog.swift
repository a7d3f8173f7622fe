import ClusterModel
import LogModel

// The replicated key-store metadata. `apply` is a pure function of the catalog and one log entry: every node
// that has applied the same prefix of the log holds the same catalog. It also says which rows changed, so
// that the shell can write exactly those, together with the applied index, in one transaction.

/// The catalog of key stores, master keys, endpoints and orphans.
package struct Catalog: Hashable, Sendable {
    /// Key stores by name.
    package internal(set) var keyStores: [String: KeyStore] = [:]
    package internal(set) var keys: [OperationID: ManagedKey] = [:]
    package internal(set) var endpoints: [EndpointName: EndpointRecord] = [:]
    package internal(set) var orphans: [String: Orphan] = [:]
    /// Surplus objects of usable keys, by `Orphan.rowKey`.
    package internal(set) var duplicates: [String: Duplicate] = [:]
    /// Where the nodes are reached, by number.
    package internal(set) var nodes: [NodeID: NodeRecord] = [:]
    /// The members; nil as long as they are the founding ones.
    package internal(set) var membership: Membership?
    /// Where nodes and HSMs are.
    package internal(set) var topology = Topology()
    /// The vendor mechanisms that administrators have declared, in ascending order.
    package internal(set) var declaredMechanisms: [VendorMechanism] = []
    /// Requests to hand leadership over.
    package internal(set) var transfers = TransferNotes()
    /// The latest requests that have made something.
    var requests = RequestNotes()
    /// Certificates, public keys and data of applications, by number.
    package internal(set) var objects: [UInt64: ApplicationObject] = [:]
    package internal(set) var partitions = PartitionRegistry()
    /// Separate from `keys`, so that counting does not republish the directory.
    package internal(set) var keyUse: [OperationID: [KeyUseCount]] = [:]
    /// Cards: their types, methods, updates and campaigns.
    package internal(set) var credentials = CredentialRegistry()
    /// Accounts, tokens' hashes, policy and approvals.
    package internal(set) var access = AccessRegistry()
    /// Who did what.
    package internal(set) var audit = AuditTrail()
    /// Recovery keys, wrapped keys and key histories.
    package internal(set) var recovery = RecoveryRegistry()
    package internal(set) var counters = Counters()
    /// The bug that the simulator has planted; none in a shipped program.
    package var planted = Planted()
    /// What is being read; empty once the catalog is complete.
    var loading = CredentialLoading()
    package internal(set) var keyIndex = KeyIndex()
    package internal(set) var objectIndex: ObjectIndex = ObjectIndex()
    /// Operations by client request.
    var keyRequests: [RequestID: OperationID] = [:]
    /// The keys with work left: pending, or without a verified replica on some endpoint. Kept by whatever changes
    /// keys and endpoints, so that a leader need not look at every key all the time.
    var unfinishedKeys: Set<OperationID> = []
    /// The pending ones among them.
    var pendingOperations: Set<OperationID> = []
    /// The rows of `orphans` that are not destroyed yet.
    var unsettledOrphans: Set<String> = []

    /// The cluster-wide counters, one row.
    package struct Counters: Hashable, Sendable, Codable {
        /// The last label number given out.
        package var lastLabelNumber: UInt64 = KeyLabel.firstGenerated - 1
        /// Counts every change of which endpoints are in service.
        package var viewEpoch: UInt64 = 0
        /// The next number of an application object; nil before the first. Rows of before lack it.
        package var nextObjectNumber: UInt64?
        /// The number of the next key of a software key store; nil before the first. Rows of before lack it.
        package var nextCopiedNumber: UInt64?
        /// The last place in the order of keys; nil as long as their numbers say it.
        package var lastSequence: UInt64?
        /// How labels are to be read, as an operator has decided; nil before. Rows of before lack it.
        package var numbering: KeyLabel.Numbering?
        /// The last migration, if any.
        package var controlPlane: ControlPlane?
        /// What CKM_AES_KEY_WRAP_PAD has meant since the first HSMs entered service.
        var keyWrapPadding: PaddingEvidence?
    }

    package init() {}

    /// The store in use.
    package var activeKeyStore: KeyStore? {
        keyStores.values.first { $0.isActive }
    }

    /// The endpoints in service, in order.
    package var endpointsInService: [EndpointName] {
        endpoints.values.filter(\.isInService).map(\.name).sorted()
    }

    /// The keys still to be made, oldest first.
    package var pendingKeys: [ManagedKey] {
        pendingOperations.compactMap { keys[$0] }.sorted {
            $0.number < $1.number
        }
    }

    /// How many keys are pending or lack a replica.
    package var unfinishedKeyCount: Int { unfinishedKeys.count }

    /// The orphans that are not destroyed yet, by `Orphan.rowKey`, in order.
    package var openOrphans: [String] {
        unsettledOrphans.sorted()
    }

    private func isUnfinished(_ key: ManagedKey) -> Bool {
        switch key.state {
        case .failed: false
        case .pending: true
        case .usable:
            isWantedOnTokens(key)
                && endpoints.values.contains { $0.takesPart && lacks(key, on: $0.name) }
        }
    }

    /// A key has changed.
    mutating func noteWork(on key: ManagedKey) {
        if key.state == .pending {
            pendingOperations.insert(key.operation)
        } else {
            pendingOperations.remove(key.operation)
        }
        if isUnfinished(key) {
            unfinishedKeys.insert(key.operation)
        } else {
            unfinishedKeys.remove(key.operation)
        }
    }

    /// An endpoint was added, removed or put back, or everything is new.
    mutating func findUnfinished() {
        pendingOperations = Set(keys.values.filter { $0.state == .pending }.map(\.operation))
        unfinishedKeys = Set(keys.values.filter(isUnfinished).map(\.operation))
        unsettledOrphans = Set(orphans.filter { $0.value.state != .destroyed }.keys)
    }

    /// The key that a client request made, if any.
    package func key(ofRequest requestID: RequestID) -> ManagedKey? {
        keyRequests[requestID].flatMap { keys[$0] }
    }
}

/// One row to be written (or deleted, when `value` is nil) in the catalog database.
package struct RowChange: Hashable, Sendable, Codable {
    /// Which kind of record.
    package var table: String
    /// The record's key within its table.
    package var key: String
    /// The record in CBOR.
    package var value: [UInt8]?
    package init(table: String, key: String, value: [UInt8]?) {
        self.table = table
        self.key = key
        self.value = value
    }
}

/// Why stored rows cannot be a catalog.
package struct CatalogRowError: Error, Hashable, Sendable {
    /// The row's table.
    package var table: String
    /// The row's key.
    package var key: String
    /// What is wrong.
    package var detail: String
}

extension CatalogCommand {
    /// The version of this program's catalog. A new command, field or table needs the next number.
    package static let newestVersion: UInt64 = 24
    /// From this version on, a node can compute the digest of an object list from its changes. It adds no command.
    package static let listDigestVersion: UInt64 = 23
}
