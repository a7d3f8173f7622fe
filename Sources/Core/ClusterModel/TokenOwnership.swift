// Each token records which cluster manages it. Without that record, a cluster restored for a drill would apply its own
// deletions to the production HSMs.

/// One incarnation of a cluster. Every restore from a backup starts a new one.
package struct TokenOwner: Hashable, Sendable, Codable, CustomStringConvertible {
    package var cluster: String
    /// Distinguishes clusters with the same name and survives restores. Zero if the backup predates ownership.
    package var clusterID: UInt64
    package var incarnation: UInt64

    package init(cluster: String, clusterID: UInt64, incarnation: UInt64) {
        self.cluster = cluster
        self.clusterID = clusterID
        self.incarnation = incarnation
    }

    package var description: String { "cluster '\(cluster)', incarnation \(incarnation)" }

    /// Whether both are incarnations of one cluster under one name.
    package func isSameCluster(as other: TokenOwner) -> Bool {
        cluster == other.cluster && (clusterID == other.clusterID || clusterID == 0 || other.clusterID == 0)
    }
}

/// The ownership record on a token. Some HSMs forbid deletion, so the marker with the highest sequence number counts.
package struct OwnerMarker: Hashable, Sendable, Codable {
    package var sequence: UInt64
    package var owner: TokenOwner

    package static let label = "HSMCluster owner"

    package init(sequence: UInt64, owner: TokenOwner) {
        self.sequence = sequence
        self.owner = owner
    }

    /// Three big-endian numbers followed by the cluster name, so that markers sort by sequence number.
    package var bytes: [UInt8] {
        [sequence, owner.clusterID, owner.incarnation].flatMap { ByteOrder.bigEndian($0) }
            + owner.cluster.utf8
    }

    package init?(bytes: [UInt8]) {
        guard (25...280).contains(bytes.count), let name = String(validating: bytes[24...], as: UTF8.self)
        else {
            return nil
        }
        func number(_ start: Int) -> UInt64 { bytes[start..<start + 8].reduce(0) { $0 << 8 | UInt64($1) } }
        self.init(
            sequence: number(0),
            owner: TokenOwner(cluster: name, clusterID: number(8), incarnation: number(16)))
    }
}

/// A cluster's claim to a token.
package struct TokenClaim: Hashable, Sendable, Codable {
    package var owner: TokenOwner
    /// False for a restored cluster: an enrolled token without a marker may belong to a cluster of an older version.
    package var includesUnmarked: Bool
    /// The marker that an operator decided to replace. A later marker is left in place.
    package var replacing: OwnerMarker?

    package init(owner: TokenOwner, includesUnmarked: Bool, replacing: OwnerMarker? = nil) {
        self.owner = owner
        self.includesUnmarked = includesUnmarked
        self.replacing = replacing
    }

    /// Whether the claimant may change a token with this marker.
    package func covers(_ marker: OwnerMarker?) -> Bool {
        marker.map { $0.owner == owner || $0 == replacing } ?? includesUnmarked
    }
}

/// The result of a claim.
package struct TokenOwnership: Hashable, Sendable, Codable {
    /// Nil if the claim was not made or the token cannot store a marker.
    package var marker: OwnerMarker?
    package var isOwned: Bool
    /// The token has lost the transport key that was pinned at enrolment.
    package var isZeroized: Bool

    package init(marker: OwnerMarker?, isOwned: Bool, isZeroized: Bool) {
        self.marker = marker
        self.isOwned = isOwned
        self.isZeroized = isZeroized
    }
}

extension EndpointRequest {
    /// The request without its ownership check.
    package var unguarded: EndpointRequest {
        if case .asOwner(_, let request) = self { request } else { self }
    }
}

extension EndpointReply {
    /// The proof in a response to `verify`.
    package var keyProof: KeyProof? {
        switch self {
        case .proof(let proof), .objectProof(let proof, _): proof
        default: nil
        }
    }
}

extension EndpointFailure {
    /// How a node's observation begins when the token at an endpoint is not the enrolled one.
    package static let anotherToken = "another token answers"

    /// The failure of a change to a token that another cluster or incarnation manages.
    package static func notOwner(_ marker: OwnerMarker?) -> EndpointFailure {
        let owner = marker?.owner.description ?? "the cluster that the backup was taken from"
        return EndpointFailure(.notOwner, detail: "the token is read-only because it is managed by \(owner)")
    }
}
