import ClusterModel
import KeyCatalog

// The endpoint requests that create, copy and verify the replicas of a key.

extension ManagedKey {
    package func specification(_ identity: KeyIdentity, isExtractable: Bool = true, isRenamable: Bool? = nil)
        -> ReplicaSpecification
    {
        let isSealed = sealing.map { _ in true }
        switch kind {
        case .master(_, let algorithm, let usage):
            var replica = KeySpecification(
                identity: identity.bytes, label: label, algorithm: algorithm, usage: usage,
                isExtractable: isExtractable)
            (replica.isSealed, replica.isRenamable) = (isSealed, isRenamable)
            return .master(replica)
        case .application(let key):
            var replica = ObjectSpecification(
                identity: identity.bytes, label: label, key: key.forReplicas, isExtractable: isExtractable)
            (replica.isSealed, replica.isRenamable) = (isSealed, isRenamable)
            return .application(replica)
        }
    }

    package func proving(_ identity: KeyIdentity) -> EndpointRequest {
        .verify(specification(identity).reference, challenge: challenge)
    }

    /// Checks a replica that is already in the catalog. A new one must pass the key's own proof.
    package func checking(_ identity: KeyIdentity, alternativesFirst: Bool = false) -> EndpointRequest {
        // A key has alternative proofs only if every node understands this request.
        guard let expected = expectedProof, expected.alternatives != nil else { return proving(identity) }
        return .hsm(.checkReplica(expected, alternativesFirst: alternativesFirst))
    }

    /// Nil unless this key counts as a master key and has been generated.
    package var expectedProof: ExpectedProof? {
        guard countsAsMasterKey, let generated else { return nil }
        // A proof depends only on the key's length and uses, and the size of a key's rules is limited.
        var bare = self
        bare.application?.template.removeAll { $0.value.count > 8 }
        // Every result of a key on a single HSM is unchecked, so frequent checks would be a permanent cost.
        let seconds: Int64 = replicas.count < 2 && minimumReplicas < 2 ? 86_400 : 0
        var expected = ExpectedProof(
            replica: bare.specification(generated.identity).reference, challenge: challenge,
            proof: generated.proof, lifetimeMilliseconds: seconds * 1_000)
        expected.alternatives = generated.alternativeProofs
        return expected
    }

    /// Nil unless this is an EC key that has been generated.
    package func signing(_ message: [UInt8]) -> EndpointRequest? {
        guard let identity = generated?.identity, case .application(let object) = specification(identity),
            object.key.kind == .ec
        else { return nil }
        return .signObject(object, message: message)
    }

    /// Copies another program's object. A copy has the attributes of its original, and is sealed afterwards.
    package func adopting(_ identity: KeyIdentity, _ foreign: ForeignKey) -> EndpointRequest {
        var unsealed = self
        unsealed.sealing = nil
        return switch unsealed.specification(identity) {
        case .master(let key): .adoptKey(key, from: foreign)
        case .application(let key): .hsm(.adoptObject(key, from: foreign))
        }
    }

    package func export(_ identity: KeyIdentity, to destination: TransportPublicKey) -> EndpointRequest {
        .exportKey(specification(identity).reference, destination: destination)
    }

    package func repairing(_ replica: ReplicaSpecification, _ generated: Generated, with wrapped: WrappedKey?)
        -> EndpointRequest
    {
        .hsm(.repairReplica(replica, wrapped, challenge: challenge, proof: generated.proof))
    }
}

extension Catalog {
    /// A replica that is to be created. One that can never be exported stays modifiable, unless its application has
    /// forbidden that, because a hand-over can then only copy it under its own label and CKA_ID.
    package func newReplica(
        of key: ManagedKey, _ identity: KeyIdentity, on name: EndpointName, isExtractable: Bool
    ) -> ReplicaSpecification {
        let template: [ObjectAttribute]? = key.isInternal ? nil : key.application?.template ?? key.template
        let isRenamable: Bool =
            template != nil && template?.value(CKA.MODIFIABLE) != [0] && !canBeSource(key, on: name)
        return key.specification(
            identity, isExtractable: isExtractable, isRenamable: isRenamable ? true : nil)
    }
}
