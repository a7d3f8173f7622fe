import ClusterModel

// Ownership markers and the promotion of replicas on simulated tokens.

extension SimulatedToken {
    mutating func claim(_ claim: TokenClaim, pinned: TransportPublicKey?) -> TokenOwnership {
        let isZeroized = pinned.map { $0.modulus != modulus } ?? false
        if !isZeroized, marker?.owner != claim.owner, claim.covers(marker) || marker == nil && objects.isEmpty
        {
            marker = OwnerMarker(sequence: (marker?.sequence ?? 0) + 1, owner: claim.owner)
        }
        return TokenOwnership(marker: marker, isOwned: marker?.owner == claim.owner, isZeroized: isZeroized)
    }

    mutating func promote(_ identity: [UInt8], _ wrapped: WrappedKey) -> Simulation.Answer {
        guard var object = objects[identity]?.first else { return .failure(.noKey) }
        guard wrapped.encryptedWrappingKey == modulus,
            wrapped.encryptedKey == ByteOrder.bigEndian(object.secret)
        else {
            return .failure(EndpointFailure(.keyMismatch, detail: "a different key"))
        }
        object.specification.isExtractable = true
        objects[identity] = [object]
        return .success(.done)
    }

    /// Loses all objects, including the transport key.
    mutating func zeroize() {
        (objects, marker) = ([:], nil)
        generation += 1
    }

    func isSource(of identity: KeyIdentity) -> Bool {
        objects[identity.bytes]?.contains(where: \.specification.isExtractable) == true
    }
}
