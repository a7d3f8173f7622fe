import ClusterModel

// The record of a key that the cluster stores on its HSMs. All kinds of key are generated, replicated and verified in
// the same way. A new field must also be added to `ManagedKey+Coding.swift`.

/// A key, from the request to create it onward. Records are never deleted, so numbers are never reused.
package struct ManagedKey: Hashable, Sendable {
    /// Names the generation; the first 16 bytes of every CKA_ID that it makes.
    package var operation: OperationID
    /// The client's request.
    package var requestID: RequestID
    /// The label number, such as 4099.
    package var number: UInt64
    package var kind: Kind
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
    /// Nil for master keys and for keys that predate partitions.
    package var owner: ObjectOwner?
    /// Its state and deletion; nil for an active key with default settings.
    package var lifecycle: KeyLifecycle?
    /// Set if its replicas must have the attributes of sealed replication.
    package var sealing: KeySealing?

    /// How far a key has come.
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
        /// Only for keys that count as master keys, in the order of their functions.
        package var alternativeProofs: [AlternativeProof]?
    }

    /// Where an adopted key was found.
    package struct AdoptedFrom: Hashable, Sendable, Codable {
        package var endpoint: EndpointName
        /// The object there.
        package var object: ForeignKey
        /// Set if no HSM can export the key: the endpoints that had it under this name when it was adopted.
        package var holders: [EndpointName]?
        /// Set if an operator has accepted fewer replicas than a master key's store requires.
        package var minimumReplicas: Int?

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
        /// Whether the object has the attributes of sealed replication; nil until that has been checked.
        package var isSealed: Bool?

        /// The stored value of `problem` for an object that exists and fails its proof.
        package static let damaged: String = "damaged: it does not reproduce the key's proof"

        package var isDamaged: Bool { !isVerified && problem == Self.damaged }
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

    /// Also true for the substitute under which it was imported, if an HSM has told its real check value later.
    package func has(checkValue: String) -> Bool {
        generated.map { $0.proof.keyCheckValue == checkValue || importedCheckValue == checkValue } ?? false
    }

    /// The endpoints with a verified replica, in order.
    package var verifiedEndpoints: [EndpointName] {
        replicas.compactMap { $0.value.isVerified ? $0.key : nil }.sorted()
    }

    /// Whether damage has left it without a verified replica.
    package var isDamaged: Bool { replicas.values.contains(where: \.isDamaged) && verifiedEndpoints.isEmpty }

    /// The endpoints whose verified replica others can be copied from, in order.
    package var sources: [EndpointName] {
        replicas.compactMap { $0.value.isVerified && $0.value.isExtractable ? $0.key : nil }.sorted()
    }
}

extension ManagedKey {
    /// The properties that depend on what the key is for.
    package enum Kind: Hashable, Sendable {
        /// A master key or factory key in a key store.
        case master(keyStore: String, algorithm: KeyAlgorithm, usage: KeyUsage)
        /// A key or key pair that PKCS#11 templates describe.
        case application(ApplicationKey)
    }

    /// This key as a master key; nil for an application key.
    package var master: MasterKey? {
        guard case .master(let keyStore, let algorithm, let usage) = kind else { return nil }
        return MasterKey(record: self, keyStore: keyStore, algorithm: algorithm, usage: usage)
    }

    /// The template that the key was created with, or the equivalent of its uses if it had none.
    package var requestedAttributes: [ObjectAttribute] {
        application?.effectiveTemplate ?? template
            ?? KeyUsage.attributes.filter { master?.usage.contains($0.use) == true }
            .flatMap { $0.types.map { ObjectAttribute($0, true) } }
    }

    /// Whether its results are checked as those of a master key, which includes the master keys of partitions.
    package var countsAsMasterKey: Bool {
        application.map { $0.kind?.isPair == false && KeyLabel.names($0.effectiveTemplate) } ?? true
    }

    /// Some HSMs in FIPS mode let a triple DES key process only 65,536 blocks.
    package var mayHaveUsageLimit: Bool {
        master?.algorithm.isTripleDES ?? [CKK.DES2, CKK.DES3].contains(application?.kind?.keyType)
    }

    /// The templates of an application key; nil for a master key. Assigning nil has no effect.
    package var application: ApplicationKey? {
        get { if case .application(let key) = kind { key } else { nil } }
        set { if let newValue { kind = .application(newValue) } }
    }
}

/// A read-only view of a key that is known to be a master key.
@dynamicMemberLookup
package struct MasterKey: Hashable, Sendable {
    package let record: ManagedKey
    package let keyStore: String
    package let algorithm: KeyAlgorithm
    package let usage: KeyUsage

    package subscript<Value>(dynamicMember member: KeyPath<ManagedKey, Value>) -> Value {
        record[keyPath: member]
    }
}
