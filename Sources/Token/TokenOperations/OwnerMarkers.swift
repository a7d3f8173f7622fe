import ClusterModel
import PKCS11

// Reads and writes the marker that names a token's owner. It is a data object, or, on HSMs that store only keys, an
// unusable AES key whose CKA_ID holds the same bytes.

extension TokenOperator {
    private static var markerLimit: Int { 256 }
    private static var markerBytes: Int { 512 }

    /// Throws unless the claimant may change the token.
    func demandOwner(_ claim: TokenClaim) throws {
        let marker = try markers().last?.marker
        guard claim.covers(marker) else { throw EndpointFailure.notOwner(marker) }
    }

    /// Marks the token if the claim covers it or no cluster has ever enrolled it.
    func claim(_ claim: TokenClaim, pinned: TransportPublicKey?) throws -> TokenOwnership {
        let found = try markers()
        let current = found.last?.marker
        // Zeroization also removes the marker, so the periodic check of an owned token ends here.
        if current?.owner == claim.owner {
            return TokenOwnership(marker: current, isOwned: true, isZeroized: false)
        }
        let moduli = try privateTransportKeys().map { try session.attribute(.modulus, of: $0) }
        let isZeroized = pinned.map { !moduli.contains($0.modulus) } ?? false
        guard !isZeroized,
            try claim.covers(current) || current == nil && moduli.isEmpty && !holdsClusterKeys()
        else { return TokenOwnership(marker: current, isOwned: false, isZeroized: isZeroized) }

        let next = OwnerMarker(sequence: (current?.sequence ?? 0) &+ 1, owner: claim.owner)
        if try write(next) {
            for old in found { try? session.destroyObject(old.object) }
        }
        // Another cluster may have written its marker at the same time.
        let result = try markers().last?.marker
        return TokenOwnership(
            marker: result, isOwned: result.map { $0.owner == claim.owner } ?? true, isZeroized: false)
    }

    /// Tokens that exchange no keys have no transport key to show that they are enrolled.
    private func holdsClusterKeys() throws -> Bool {
        try scan(labelPrefix: KeyLabel.prefix).contains { KeyIdentity(bytes: $0.identity) != nil }
    }

    /// The markers on the token; the last one counts.
    private func markers() throws -> [(object: ObjectHandle, marker: OwnerMarker)] {
        let template = Template {
            $0[.token] = true
            $0[.label] = OwnerMarker.label
        }
        let found = try session.findTokenObjects(matching: template, limit: Self.markerLimit) {
            session, object throws(PKCS11Error) in
            // One at a time, because some modules reject a call for an attribute that the object lacks.
            func read(_ key: AttributeKey<[UInt8]>) throws(PKCS11Error) -> Template {
                try session.attributes(
                    of: object, sized: [(AttributeKey<Bool>.token.type, 1), (key.type, Self.markerBytes)])
            }
            let data: Template = try read(.value)
            guard data[.value].flatMap({ OwnerMarker(bytes: $0) }) == nil else { return data }
            return try read(.id)
        }
        return found.compactMap { object in
            (object.identity[.value] ?? object.identity[.id]).flatMap { OwnerMarker(bytes: $0) }
                .map { (object: object, marker: $0) }
        }.sorted { $0.marker.bytes.lexicographicallyPrecedes($1.marker.bytes) }
    }

    /// Returns false if the token accepts neither form.
    private func write(_ marker: OwnerMarker) throws -> Bool {
        var data = Template {
            $0[.token] = true
            $0[.private] = true
            $0[.label] = OwnerMarker.label
        }
        var key: Template = Self.unusableKey(identifier: marker.bytes)
        key[.label] = OwnerMarker.label
        data[.objectClass] = .data
        data[.value] = marker.bytes
        return try succeeds {
            _ = try session.createObject(data)
            return true
        }
            || succeeds {
                _ = try session.generateKey(.aesKeyGeneration, template: key)
                return true
            }
    }
}
