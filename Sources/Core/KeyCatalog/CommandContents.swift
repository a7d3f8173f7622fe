import ClusterModel
import WireFormat

// What the larger commands carry.

/// What an `addKeyStore` command carries.
package struct KeyStoreOrder: Hashable, Sendable, Codable {
    package var name: String
    /// How many verified replicas a key needs; not used by a software key store.
    package var minimumReplicas: Int
    /// How many replicas stay wrappable.
    package var repairSources: Int
    /// Seconds since 1970.
    package var createdAt: Int64
    /// The client's request.
    package var requestID: RequestID
    /// How a software key store seals; nil for a store on the HSM endpoints.
    package var software: VaultParameters?
    /// What its keys may do where nobody says; nil for deriving only.
    package var usage: KeyUsage?

    package init(
        name: String, minimumReplicas: Int, repairSources: Int, createdAt: Int64, requestID: RequestID,
        software: VaultParameters?
    ) {
        self.name = name
        self.minimumReplicas = minimumReplicas
        self.repairSources = repairSources
        self.createdAt = createdAt
        self.requestID = requestID
        self.software = software
    }
}

/// What a `beginKey` command carries.
package struct KeyIntent: Hashable, Sendable, Codable {
    /// A fresh identifier, made by the node that took the request.
    package var operation: OperationID
    /// The client's request.
    package var requestID: RequestID
    /// The key store; nil for the active one.
    package var keyStore: String?
    /// What kind of key.
    package var algorithm: KeyAlgorithm
    @Inlined package var parameters: ResolvedKeyParameters
    /// Seconds since 1970.
    package var createdAt: Int64
    /// The highest decimal label number seen on any token in service; 0 when there is none.
    package var highestLabelSeen: UInt64
    /// A label on a token that makes the numbering ambiguous, and where it was seen.
    package var ambiguousLabel: String?
    /// How the labels were read; another decision meanwhile makes the intent void.
    package var numbering: KeyLabel.Numbering?
    /// The label that an application wants; nil for the next number.
    package var label: String?
    /// What else it wants.
    package var template: [ObjectAttribute]?
    /// True for the factory key of a supplier's cards, which has a label of its own.
    package var isFactoryKey: Bool?
    /// Nil unless `Catalog.hasKeySafeguards`.
    package var origin: KeyOrigin?

    package init(
        operation: OperationID, requestID: RequestID, keyStore: String?, algorithm: KeyAlgorithm,
        parameters: ResolvedKeyParameters, createdAt: Int64, highestLabelSeen: UInt64,
        ambiguousLabel: String?,
        numbering: KeyLabel.Numbering? = nil
    ) {
        self.numbering = numbering
        self.operation = operation
        self.requestID = requestID
        self.keyStore = keyStore
        self.algorithm = algorithm
        self.parameters = parameters
        self.createdAt = createdAt
        self.highestLabelSeen = highestLabelSeen
        self.ambiguousLabel = ambiguousLabel
    }

    package var usage: KeyUsage { parameters.usage }
}

/// How the one try of a PIN ended.
package enum LoginOutcome: String, Hashable, Sendable, Codable {
    /// The token accepted it.
    case accepted
    /// The token rejected it: wrong, locked or expired.
    case rejected
    /// The token rejected a PIN that it had accepted before.
    case revoked
    /// No try was made, or its end is not known and it will not be repeated.
    case abandoned
}
