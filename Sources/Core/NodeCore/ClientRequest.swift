import ClusterModel
import KeyCatalog
import WireFormat

// What a client may ask of the cluster through any node. Every request that changes something carries an
// identifier of the client's choice, so that asking again (after a lost answer, through another node, of
// another leader) cannot do it twice.

package enum ClientRequest: Hashable, Sendable, Codable {
    /// Generate a master key and put it on every endpoint in service.
    case generateKey(GenerateKey)
    /// Bring a master key in that was put together elsewhere, and put it on every endpoint in service.
    case importKey(ImportKey)
    /// The catalog as of now (linearizable).
    case readCatalog
    /// An operator says that an endpoint's PIN was corrected.
    case retryLogin(EndpointName)
    /// A node asks whether it may try a PIN that was never tried.
    case claimLogin(EndpointName, node: NodeID)
    /// A node says how that try ended.
    case reportLogin(EndpointName, node: NodeID, outcome: LoginOutcome)
    /// Let another node lead: the named one, or whichever is best. Without a name, asking again with the same request
    /// id moves nothing once it has happened; without an id either, it moves leadership once more.
    case transferLeadership(to: NodeID?, requestID: RequestID? = nil)
    /// Let a node take part as a learner, or change where it is reached.
    case addNode(NodeRecord)
    /// Let a learner vote.
    case promoteNode(NodeID)
    /// Let a node take part no more.
    case removeNode(NodeID)
    /// Take an endpoint out of service until `enableEndpoint`.
    case drainEndpoint(EndpointName)
    /// Let an endpoint take part again that was drained or removed.
    case enableEndpoint(EndpointName)
    /// Take an endpoint out of the cluster; unless forced, only when no usable key needs it.
    case removeEndpoint(EndpointName, isForced: Bool)
    /// Let an endpoint take part that no configuration file needs to name.
    case addEndpoint(EndpointName, EndpointDefinition, requestID: RequestID)
    /// An application makes, changes or destroys a token object.
    case objects(ObjectRequest, requestID: RequestID)
    /// Bring in a key whose value an application has given. Its label says whether it is a master key.
    case importObject(ImportKey, ApplicationKey)
    /// Make a key store of either kind, fill it with all keys and activate it. `nil` bounds mean the configured ones.
    case addKeyStore(
        name: String, minimumReplicas: Int?, software: VaultParameters?, requestID: RequestID,
        usage: KeyUsage? = nil)
    /// Fill a key store with all keys and activate it.
    case activateKeyStore(String, requestID: RequestID)
    /// Forget a key store that is not active.
    case removeKeyStore(String)
    /// Take a master key up that this cluster's software key store has: sealed by a node's vault.
    case sealKey(SealKey)

    /// A step of a change of the software key store's passphrase.
    case reseal(ResealingOrder, requestID: RequestID)
    /// Take a key over that another program left on a token, and put it on every endpoint in service.
    case adoptKey(AdoptKey)
    /// Say how the labels on the tokens are to be read.
    case decideNumbering(KeyLabel.Numbering)
    /// Change the catalog so, and nothing more. What the last release knows as a case of its own stays one.
    case change(CatalogCommand)
    /// `importKey` for a supplier's factory key. Of its own, since a leader of a version before would take it for a
    /// master key, which becomes the one in use for good.
    case importFactoryKey(ImportKey)
    /// The same of `sealKey`.
    case sealFactoryKey(SealKey)

    /// The parameters of `adoptKey`.
    package struct AdoptKey: Hashable, Sendable, Codable {
        /// Asking again with the same one returns the same key.
        package var requestID: RequestID
        /// What kind of key.
        package var algorithm: KeyAlgorithm
        @Inlined package var parameters: MasterKeyParameters
        /// Where it is.
        package var source: ManagedKey.AdoptedFrom
        /// What it must prove to be.
        package var keyCheckValue: String
        /// What applications read back.
        package var template: [ObjectAttribute]?
        package init(
            requestID: RequestID, algorithm: KeyAlgorithm, parameters: MasterKeyParameters = .init(),
            source: ManagedKey.AdoptedFrom,
            keyCheckValue: String
        ) {
            self.requestID = requestID
            self.algorithm = algorithm
            self.parameters = parameters
            self.source = source
            self.keyCheckValue = keyCheckValue
        }
    }

    /// The parameters of `sealKey`.
    package struct SealKey: Hashable, Sendable, Codable {
        /// Asking again with the same one returns the same key.
        package var requestID: RequestID
        /// What kind of key.
        package var algorithm: KeyAlgorithm
        @Inlined package var parameters: MasterKeyParameters
        /// The key; its operation names it in the catalog.
        package var sealed: SealedKey
        /// What the vault proved about it.
        package var proof: KeyProof
        /// Whether it was put together from components.
        package var isImported: Bool
        /// The label of a supplier's factory key; nil for a master key.
        package var factoryLabel: String?
        package init(
            requestID: RequestID, algorithm: KeyAlgorithm, parameters: MasterKeyParameters = .init(),
            sealed: SealedKey,
            proof: KeyProof,
            isImported: Bool
        ) {
            self.requestID = requestID
            self.algorithm = algorithm
            self.parameters = parameters
            self.sealed = sealed
            self.proof = proof
            self.isImported = isImported
        }
    }
    /// Change credentials.
    case credentials(CredentialOrder, requestID: RequestID)
    /// Ask about credentials, as of now (linearizable).
    case readCredentials(CredentialQuery)
    /// Change accounts, tokens, policy or approvals.
    case access(AccessCommand, requestID: RequestID)
    /// Ask who may do what, as of now (linearizable).
    case readAccess(AccessQuery)
    /// Ask who did what, as of now (linearizable).
    case readAudit(AuditQuery)
    /// A read barrier: returns an index that includes everything committed before the request. A local client gets it
    /// once this node has applied that index, unless the node's catalog is stalled.
    case confirmRead
    /// Tell the leader what this node and its token hosts have observed about the results of HSMs.
    case reportResults([ResultReport])

    /// The parameters of `importKey`. The key is in it only wrapped, for each endpoint that may receive it.
    package struct ImportKey: Hashable, Sendable, Codable {
        /// Asking again with the same one returns the same key.
        package var requestID: RequestID
        /// The key store; nil for the active one.
        package var keyStore: String?
        /// What kind of key.
        package var algorithm: KeyAlgorithm
        @Inlined package var parameters: MasterKeyParameters
        /// What the key must prove to be.
        package var keyCheckValue: String
        /// The key's probe for the challenge of `requestID`, if a token host has computed it.
        package var probe: String?
        /// The key for each endpoint, by name.
        package var packages: [Package]
        /// The label of a supplier's factory key; nil for a master key.
        package var factoryLabel: String?
        package var origin: KeyOrigin?

        /// The key as one endpoint can unwrap it.
        package struct Package: Hashable, Sendable, Codable {
            package var endpoint: EndpointName
            /// The key, wrapped for its transport key.
            package var key: WrappedKey
            package init(endpoint: EndpointName, key: WrappedKey) {
                self.endpoint = endpoint
                self.key = key
            }
        }

        package init(
            requestID: RequestID, keyStore: String?, algorithm: KeyAlgorithm,
            parameters: MasterKeyParameters = .init(),
            keyCheckValue: String, packages: [Package]
        ) {
            self.requestID = requestID
            self.keyStore = keyStore
            self.algorithm = algorithm
            self.parameters = parameters
            self.keyCheckValue = keyCheckValue
            self.packages = packages
        }
    }

    /// The parameters of `generateKey`.
    package struct GenerateKey: Hashable, Sendable, Codable {
        /// Asking again with the same one returns the same key.
        package var requestID: RequestID
        /// The key store; nil for the active one.
        package var keyStore: String?
        /// What kind of key.
        package var algorithm: KeyAlgorithm
        @Inlined package var parameters: MasterKeyParameters
        /// What an application wants it to be: its label and what else reads back. Nil for the next number.
        package var template: [ObjectAttribute]?
        /// The label of a supplier's factory key; nil for a master key.
        package var factoryLabel: String?
        package var origin: KeyOrigin?
        package init(
            requestID: RequestID, keyStore: String?, algorithm: KeyAlgorithm,
            parameters: MasterKeyParameters = .init(),
            template: [ObjectAttribute]? = nil
        ) {
            self.requestID = requestID
            self.keyStore = keyStore
            self.algorithm = algorithm
            self.parameters = parameters
            self.template = template
        }

        /// The label that an application wants, or people.
        var label: String? {
            factoryLabel
                ?? template?.value(CKA.LABEL).map {
                    DecoratedLabel.plain(String(decoding: $0, as: UTF8.self))
                }
        }
    }
}

extension ClientRequest {
    /// Whether it takes an entry of the log.
    package var isWrite: Bool {
        switch self {
        case .readCatalog, .readCredentials, .readAccess, .readAudit, .confirmRead, .transferLeadership: false
        default: true
        }
    }

    /// Whether any catalog that has come far enough can answer it.
    package var isRead: Bool {
        switch self {
        case .readCatalog, .readCredentials, .readAccess, .readAudit, .confirmRead: true
        default: false
        }
    }
}

/// The answer to a `ClientRequest`.
package enum ClientReply: Hashable, Sendable, Codable {
    /// To `addKeyStore` and `activateKeyStore`.
    case keyStore(KeyStore)
    /// To `generateKey`, `importKey` and `sealKey`, and to `objects` that generate: a usable key.
    case key(ManagedKey)
    case object(ApplicationObject)
    /// To `readCatalog`.
    case catalog(CatalogView)
    case credentials(CredentialOutcome)
    /// To `readCredentials`.
    case credentialAnswer(CredentialAnswer)
    /// To `readAccess`.
    case access(AccessView)
    /// To `readAudit`.
    case audit(AuditPage)
    /// To `confirmRead`.
    case committed(LogIndex)
    /// To the rest.
    case done
    /// It failed, or its outcome is unknown.
    case refused(ClientRefusal)
}

/// The catalog as a reader sees it.
package struct CatalogView: Hashable, Sendable, Codable {
    /// Key stores by name.
    package var keyStores: [KeyStore]
    /// Master keys by label number.
    package var keys: [ManagedKey]
    /// Endpoints by name.
    package var endpoints: [EndpointRecord]
    /// Orphans that are not destroyed yet.
    package var orphans: [Orphan]
    /// Counts every change of which endpoints are in service.
    package var viewEpoch: UInt64
    /// How many cards in use have keys of each master key that any has. Leaders of before do not say.
    package var credentialCounts: [CredentialCount]?
    /// The last log entry that is in it.
    package var appliedIndex: LogIndex
    /// What the stores lack that are not active; nil from a node of an earlier version.
    package var gaps: [KeyStoreGap]?
    /// Nil if there are none, and from older nodes.
    package var recoveryKeys: [TransportPublicKey]?

    /// `Catalog.pinnedDestinations` as of this view.
    package var pinnedDestinations: [TransportPublicKey] {
        endpoints.flatMap(\.pinnedDestinations) + (recoveryKeys ?? [])
    }

    init(_ catalog: Catalog, appliedIndex: LogIndex) {
        keyStores = catalog.keyStores.values.sorted { $0.name < $1.name }
        keys = catalog.masterKeysInOrder
        endpoints = catalog.endpoints.values.sorted { $0.name < $1.name }
        orphans = catalog.orphans.keys.sorted().compactMap { catalog.orphans[$0] }
            .filter { $0.state != .destroyed }
        viewEpoch = catalog.counters.viewEpoch
        gaps = KeyStoreGap.list(catalog)
        let recovery = catalog.recovery.recoveryKeys.map(\.publicKey)
        recoveryKeys = recovery.isEmpty ? nil : recovery
        let counts = keys.compactMap { key -> CredentialCount? in
            let count = key.application == nil ? catalog.credentials.count(on: key.operation) : 0
            return count > 0 ? CredentialCount(masterKey: key.operation, credentials: count) : nil
        }
        credentialCounts = counts.isEmpty ? nil : counts
        self.appliedIndex = appliedIndex
    }
}

/// What a store that is not active lacks.
package struct KeyStoreGap: Hashable, Sendable, Codable {
    /// The store's name.
    package var name: String
    /// The first of the missing copies.
    package var missing: [MissingKey]
    /// How many there are.
    package var count: Int

    /// The gaps of all stores that are not active, by name.
    package static func list(_ catalog: Catalog) -> [KeyStoreGap] {
        catalog.keyStores.values.filter { !$0.isActive }.sorted { $0.name < $1.name }.map { store in
            let missing = catalog.missing(in: store)
            return KeyStoreGap(
                name: store.name, missing: Array(missing.prefix(CatalogLimits.labelsNamed)),
                count: missing.count)
        }
    }
}

/// How many cards in use have keys of a master key.
package struct CredentialCount: Hashable, Sendable, Codable {
    package var masterKey: OperationID
    /// How many cards.
    package var credentials: Int
}

/// Why a request did not succeed. Only after `pending`, `timedOut` and `outcomeUnknown` can it still take effect.
package enum ClientRefusal: Error, Hashable, Sendable, Codable {
    /// Fewer than a majority of the voters can be reached.
    case noQuorum(reachable: Int, voters: Int)
    /// No leader was found in time, though a majority can be reached.
    case noLeader
    /// The cluster knows, but not yet the end of it: ask again with the same request id.
    case pending(RequestID)
    /// No answer in time.
    case timedOut
    /// Too many requests wait already.
    case overloaded
    /// Fewer endpoints are in service than the key needs replicas.
    case notEnoughEndpoints(inService: [EndpointName], needed: Int)
    /// A new key needs a replica in one of these sites, and none of their HSMs is usable.
    case sitesUnavailable([String])
    /// The policies of the HSMs do not allow it.
    case hsmPolicy(String)
    /// These endpoints are in service but did not answer the search for a new label.
    case labelSearchIncomplete([EndpointName])
    /// The key was given up; its label number stays unused.
    case generationFailed(label: String, reason: String)
    /// The catalog's rules forbid it.
    case catalog(CatalogRefusal)
    /// The store did not receive every key in time; the one before is still active. Asking again goes on with it.
    case keyStoreNotFilled(String, missing: [MissingKey], count: Int)
    /// No voter has this number.
    case nodeUnknown(NodeID)
    /// Leadership stayed where it was.
    case transferFailed(to: NodeID?, reason: String)
    /// The members are being changed already; one change at a time.
    case membershipBusy(NodeID)
    /// The node lacks too many entries to vote, or has no link to the leader.
    case nodeLagging(NodeID, behind: UInt64)
    /// After the change, no majority of the voters could be reached.
    case quorumAtRisk(reachable: Int, voters: Int)
    /// This node was removed from the cluster.
    case nodeRemoved
    /// This node's disk does not accept writes.
    case storageFailed(String)
    /// The disks of these voters are full, and too few are left to take the write.
    case diskFull([NodeID])
    /// These members run an older version, which cannot carry it out.
    case upgradePending([NodeID])
    /// This node cannot use the external engine, for this reason.
    case controlPlaneUnavailable(String)
    /// A member is not ready for a migration.
    case migrationBlocked(String)
    /// A leader received the change and may apply it, but the cause prevents this node from finding out. It arises on
    /// the client's node and is never sent to a peer.
    indirect case outcomeUnknown(cause: ClientRefusal)

    /// What to report if a leader has left an earlier attempt at the same change unanswered.
    package var afterUnansweredAttempt: ClientRefusal {
        switch self {
        // The catalog recognizes a repeated request, so its verdict covers the earlier attempt.
        case .catalog, .generationFailed: self
        case .pending, .timedOut, .outcomeUnknown: self
        default: .outcomeUnknown(cause: self)
        }
    }
}
