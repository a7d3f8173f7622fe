// Checks of stored replicas against their recorded proofs. Each one uses the key, and some HSMs limit a key's uses.

/// How often replicas are checked without a particular reason.
package struct ReplicaCheckBudget: Hashable, Sendable {
    /// The shortest time between two checks of one replica.
    package var intervalSeconds: Int64 = 86_400
    /// The most checks in an hour on one HSM, up to 3,600. Zero turns them off.
    package var perHour: Int64 = 12

    package init() {}
}

/// What a token host needs to check the replica of a master key without its node.
package struct ExpectedProof: Hashable, Sendable, Codable {
    package var replica: ReplicaReference
    package var challenge: [UInt8]
    package var proof: KeyProof
    /// How long a passed check covers later uses of the key.
    package var lifetimeMilliseconds: Int64
    package var alternatives: [AlternativeProof]?

    package init(replica: ReplicaReference, challenge: [UInt8], proof: KeyProof, lifetimeMilliseconds: Int64)
    {
        self.replica = replica
        self.challenge = challenge
        self.proof = proof
        self.lifetimeMilliseconds = lifetimeMilliseconds
    }
}

extension KeyProof {
    /// Whether the response to `EndpointRequest.verify` shows this key; nil if it shows nothing.
    package func isReproduced(by response: Result<EndpointReply, EndpointFailure>) -> Bool? {
        switch response {
        case .success(let reply): reply.keyProof?.matches(self)
        case .failure(let failure): failure.kind == .keyMismatch ? false : nil
        }
    }
}

extension EndpointFailure {
    /// Whether an object is another key, or a wrapped key is damaged. The latter has a function but no return value.
    package var showsWrongKey: Bool { kind == .keyMismatch || kind == .invalidRequest && function != nil }
}
