import ClusterModel
import KeyCatalog

// The endpoint requests that create, copy and verify the replicas of a key.

extension ManagedKey {
    package func specification(_ identity: KeyIdentity, isExtractable: Bool = true) -> ReplicaSpecification {
        let isSealed = sealing.map { _ in true }
        switch kind {
        case .master(_, let algorithm, let usage):
            var replica = KeySpecification(
                identity: identity.bytes, label: label, algorithm: algorithm, usage: usage,
                isExtractable: isExtractable)
            replica.isSealed = isSealed
            return .master(replica)
        case .application(let key):
            var replica = ObjectSpecification(
                identity: identity.bytes, label: label, key: key.forReplicas, isExtractable: isExtractable)
            replica.isSealed = isSealed
            return .application(replica)
        }
    }

    func generation(_ identity: KeyIdentity, isExtractable: Bool) -> EndpointRequest {
        .generate(specification(identity, isExtractable: isExtractable))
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

    func export(_ identity: KeyIdentity, to destination: TransportPublicKey) -> EndpointRequest {
        .exportKey(specification(identity).reference, destination: destination)
    }

    package func repairing(_ generated: Generated, with wrapped: WrappedKey?, isExtractable: Bool)
        -> EndpointRequest
    {
        let replica = specification(generated.identity, isExtractable: isExtractable)
        return .hsm(.repairReplica(replica, wrapped, challenge: challenge, proof: generated.proof))
    }

    func importing(_ identity: KeyIdentity, _ wrapped: WrappedKey, isExtractable: Bool) -> EndpointRequest {
        .importKey(specification(identity, isExtractable: isExtractable), wrapped)
    }
}
