import ClusterModel

// What becomes of a command. Every node comes to the same, and only the one that a client has asked tells anybody.

/// What applying a command came to.
package enum CatalogOutcome: Hashable, Sendable {
    /// Done, or already so.
    case done
    /// The key store that the command made, or that the same request made before.
    case keyStore(KeyStore)
    /// The key that the command changed, or that the same request made before.
    case key(ManagedKey)
    /// The object that the command made, or that the same request made before.
    case object(ApplicationObject)
    /// What came of a change of credentials.
    case credentials(CredentialOutcome)
    /// The attempt that the command began.
    case attempt(ManagedKey.Attempt, of: ManagedKey)
    /// Nothing was changed.
    case refused(CatalogRefusal)
}

/// Why a command changed nothing.
package enum CatalogRefusal: Error, Hashable, Sendable, Codable {
    /// No endpoint has this name.
    case endpointUnknown(EndpointName)
    /// Another node is trying its PIN now.
    case loginClaimed(by: NodeID)
    /// A PIN was rejected; an operator must correct it first.
    case pinRejected(by: NodeID)
    /// A key store of this name exists.
    case keyStoreExists(String)
    /// No key store of this name, or none at all, exists.
    case keyStoreUnknown(String?)
    /// The store lacks keys, and so cannot be activated. The first of them, at most `CatalogLimits.labelsNamed`, and
    /// how many there are.
    case keyStoreIncomplete(String, missing: [MissingKey], count: Int)
    /// The store is active; another one has to be activated first.
    case keyStoreActive(String)
    /// Keys stand in this store only.
    case keyStoreNeeded(String, labels: [String], count: Int)
    /// A key cannot be made there, because the active store is of another kind, or none of that kind exists.
    case keyStoreUnfit(String?)
    /// A key of the cluster has the label's number already.
    case labelTaken(String)
    /// The numbering has been decided otherwise.
    case numberingDecided(KeyLabel.Numbering)
    /// The same request id was used for something else.
    case requestConflict(RequestID)
    /// A label on a token leaves open which number comes next.
    case labelAmbiguous(String)
    /// No operation has this identifier.
    case operationUnknown(OperationID)
    /// The key is past the state in which this is allowed.
    case keyNotPending(OperationID)
    /// Another attempt was named first.
    case anotherAttemptWon(KeyIdentity)
    /// Not enough verified replicas in service to activate.
    case notEnoughReplicas(verified: Int, needed: Int)
    /// The proof differs from the one that the key was generated with.
    case proofDiffers(EndpointName)
    /// The object is part of a usable or pending key.
    case notAnOrphan(KeyIdentity)
    /// The object is no replica of a usable key there, or was not reported.
    case notADuplicate(KeyIdentity)
    /// A name, comment or number is outside its bounds.
    case outOfBounds(String)
    /// An operator has drained or removed the endpoint.
    case endpointWithdrawn(EndpointName)
    /// Without this endpoint, that many keys would lack replicas or a source of further copies; the first of them
    /// by label, at most `CatalogLimits.labelsNamed`.
    case keysNeedEndpoint(EndpointName, labels: [String], count: Int)
    /// An endpoint of this name takes part already.
    case endpointExists(EndpointName)
    /// Another endpoint opens the same token.
    case tokenTaken(by: EndpointName)
    /// No application object has this number.
    case objectUnknown(UInt64)
    /// An application object cannot be made, or not be changed like this.
    case objectRefused(ObjectProblem)
    /// Applications have made as many objects as the cluster keeps.
    case tooManyObjects(Int)
    /// Keys were sealed for the software key store as it was before its passphrase was changed, or others have come
    /// since.
    case sealOutdated
    /// Credentials cannot be changed like this.
    case credential(CredentialRefusal)
    /// Who asks may not, or not alone; or accounts cannot be changed like this.
    case access(AccessRefusal)
    case partition(PartitionRefusal)
    /// A key state or token ownership forbids it.
    case recovery(RecoveryRefusal)
}

/// A key that a store lacks.
package struct MissingKey: Hashable, Sendable, Codable {
    /// The key's label.
    package var label: String
    /// Where it is missing; nil for the software key store.
    package var endpoint: EndpointName?
    /// Why, as far as it is known.
    package var reason: String?

    package init(label: String, endpoint: EndpointName?, reason: String? = nil) {
        self.label = label
        self.endpoint = endpoint
        self.reason = reason
    }
}
