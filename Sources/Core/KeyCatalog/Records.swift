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

/// A master key, from the intent to make it onward. Never deleted: its label number is never used again.
package struct MasterKey: Hashable, Sendable, Codable {
    /// Names the generation; the first 16 bytes of every CKA_ID that it makes.
    package var operation: OperationID
    /// The client's request.
    package var requestID: RequestID
    /// The key store it belongs to.
    package var keyStore: String
    /// The label number, such as 4099.
    package var number: UInt64
    /// What kind of key it is.
    package var algorithm: KeyAlgorithm
    /// What it may be used for on a token.
    package var usage: KeyUsage
    /// Free text of the operator.
    package var comment: String
    /// Seconds since 1970 by the clock of the node that took the request.
    package var createdAt: Int64
    /// How many verified replicas activation needs.
    package var minimumReplicas: Int
    /// How many replicas stay wrappable.
    package var repairSources: Int
    /// How far it has come.
    package var state: State
    /// Every attempt to generate it, in the order of the log.
    package var attempts: [Attempt]
    /// The attempt that the log named first as generated; the only one that can be activated.
    package var generated: Generated?
    /// The check value that an imported key must have; nil for one that an HSM made. Rows of before lack it.
    package var importedCheckValue: String?
    /// The endpoints that hold a copy, by name.
    package var replicas: [EndpointName: Replica]
    /// What an application asked for, when it is its key and none of the CMS. Rows of before lack it.
    package var application: ApplicationKey?
    /// The key itself, sealed, when a software key store has it. Rows of before lack it.
    package var sealed: SealedKey?
    /// The object of another program that it was adopted from; nil for all others. Rows of before lack it.
    package var adopted: AdoptedFrom?
    /// The label on every token, where the number does not say it. Rows of before lack it.
    package var labelText: String?
    /// What the application asked for that made it, and reads back; nil for keys made otherwise. Rows of before lack
    /// it.
    package var template: [ObjectAttribute]?
    /// The place of the key in the order in which keys were intended; nil for keys of earlier versions, whose numbers
    /// say it.
    package var sequence: UInt64?
    /// True for the factory key of a supplier's cards: it is kept like a master key, and never the one in use. Rows of
    /// before lack it.
    package var isFactoryKey: Bool?

    /// How far a master key has come.
    package enum State: Hashable, Sendable, Codable {
        /// Intended; not usable. Can become `usable` or `failed`.
        case pending
        /// Activated; stays usable for good (the seed: no rollback).
        case usable
        /// Given up; none of its objects will ever be used.
        case failed(reason: String)
    }

    /// One attempt to generate the key: the intent, logged before the HSM is asked.
    package struct Attempt: Hashable, Sendable, Codable {
        /// Its CKA_ID.
        package var identity: KeyIdentity
        /// Where it is to be generated.
        package var endpoint: EndpointName
        /// True when it can never be used: it, or another attempt beside it, had been named as generated and
        /// was given up before activation, because its endpoint went away before enough copies stood.
        package var isDiscarded = false
    }

    /// The attempt that won, and what its endpoint proved about it.
    package struct Generated: Hashable, Sendable, Codable {
        /// Its CKA_ID.
        package var identity: KeyIdentity
        /// Where it was generated.
        package var endpoint: EndpointName
        /// The proof that every replica must repeat.
        package var proof: KeyProof
    }

    /// Where an adopted key was found.
    package struct AdoptedFrom: Hashable, Sendable, Codable {
        package var endpoint: EndpointName
        /// The object there.
        package var object: ForeignKey
        package init(endpoint: EndpointName, object: ForeignKey) {
            self.endpoint = endpoint
            self.object = object
        }
    }

    /// One copy of the key on one endpoint.
    package struct Replica: Hashable, Sendable, Codable {
        /// True when the endpoint has repeated the key's proof.
        package var isVerified: Bool
        /// True when further copies can be wrapped from it.
        package var isExtractable: Bool
        /// When it was verified, in seconds since 1970 by the leader's clock.
        package var verifiedAt: Int64
        /// Why it is not verified any more, if so.
        package var problem: String?
    }

    /// The label on every token.
    package var label: String {
        labelText ?? (application == nil ? KeyLabel.master(number) : KeyLabel.application(number))
    }

    /// By which applications know it: PKCS#11 has no object of the number 0.
    package var handle: UInt64 { number == 0 ? ApplicationObjectLimits.firstNumber - 1 : number }

    /// Later keys have a higher one. The `*` only moves to a higher one.
    package var order: UInt64 { sequence ?? number }

    /// The data from which every endpoint derives its probe: fixed by the operation, so that proofs compare.
    package var challenge: [UInt8] { operation.challenge }

    /// The endpoints with a verified replica, in order.
    package var verifiedEndpoints: [EndpointName] {
        replicas.filter { $0.value.isVerified }.keys.sorted()
    }

    /// The endpoints whose verified replica others can be copied from, in order.
    package var sources: [EndpointName] {
        verifiedEndpoints.filter { replicas[$0]?.isExtractable == true }
    }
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
