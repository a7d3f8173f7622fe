// Requests that move an application's objects from a token into a partition, compare the two, and move them out again.

import ClusterModel

/// Which token and partition are examined, and for what.
package struct MigrationScope: Hashable, Sendable {
    package enum Purpose: String, Hashable, Sendable, CaseIterable {
        case comparison, adoption
        case handOver = "hand-over"
    }

    package var endpoint: EndpointName
    package var partition: String
    package var purpose: Purpose
    /// The kinds of `ObjectDifference` that are accepted.
    package var ignored: [String]

    package init(_ endpoint: EndpointName, partition: String, _ purpose: Purpose, ignored: [String] = []) {
        self.endpoint = endpoint
        self.partition = partition
        self.purpose = purpose
        self.ignored = ignored
    }
}

/// One way in which a token and a partition differ.
package struct ObjectDifference: Hashable, Sendable, Codable {
    package static let tokenOnly: String = "token-only"
    package static let partitionOnly: String = "partition-only"
    /// The HSM refuses every computation that would identify the key.
    package static let proof: String = "proof"
    /// The objects have one name and different values. This cannot be ignored.
    package static let value: String = "value"
    /// The key is not active in the cluster.
    package static let state: String = "state"
    /// The key cannot reach the target of a hand-over.
    package static let unexportable: String = "unexportable"
    /// The cluster has no replica of the key. This cannot be ignored.
    package static let replicas: String = "replicas"
    /// The target of a hand-over has replicas of other partitions' keys. If this is ignored, they are destroyed.
    package static let otherPartitions: String = "other-partitions"

    /// One of the names above, or that of an attribute, such as `CKA_SUBJECT`.
    package var kind: String
    package var token: String?
    package var partition: String?
    package var reason: String?
    /// True if it is inherent in the cluster, or was to be ignored.
    package var accepted: Bool = false

    package init(_ kind: String, token: String? = nil, partition: String? = nil, reason: String? = nil) {
        self.kind = kind
        self.token = token
        self.partition = partition
        self.reason = reason
    }

    package static func validate(ignored: [String]) throws(ManagementError) {
        let names: [String] = [tokenOnly, partitionOnly, proof, state, otherPartitions]
        let unknown: String? = ignored.first {
            !names.contains($0) && !CKA.names.keys.map(CKA.name).contains($0)
        }
        guard unknown == nil, ignored.count <= 32 else {
            throw .invalid(
                unknown.map { "'\($0.quotable)' is not a difference that can be ignored" }
                    ?? "too many differences are ignored",
                "Use the name of an attribute, such as CKA_SENSITIVE, or one of \(names.joined(separator: ", "))."
            )
        }
    }
}

/// The names of the objects on a token and in a partition, and what prevents a migration as a whole.
package struct TokenSurvey: Hashable, Sendable, Codable {
    package enum Stage: String, Hashable, Sendable, Codable, CaseIterable {
        /// The cluster has no such endpoint.
        case unknown
        case removed, present
        /// The two stages of a hand-over that is under way.
        case writing, erasing
    }

    package var stage: Stage
    /// Set while the survey is incomplete and the request has to be repeated.
    package var progress: String?
    /// The number of objects that are still to be read.
    package var unread: Int?
    package var objects: [TokenObject] = []
    /// The keys that a hand-over does not include.
    package var leftOut: [TokenObject] = []
    package var problems: [String] = []
    package var warnings: [String] = []

    package init(_ stage: Stage) { self.stage = stage }
}

package struct BeginAdoption: CheckedBody {
    package var partition: String
    @JSONMember<Format.OrEmpty<Bool>> package var allowSingleReplica: Bool

    package enum CodingKeys: String, CodingKey, CaseIterable { case partition, allowSingleReplica }

    package init(partition: String, allowSingleReplica: Bool) {
        self.partition = partition
        self.allowSingleReplica = allowSingleReplica
    }
}

package struct BeginHandOver: CheckedBody {
    package var partition: String
    package var ignore: [String]?
    /// Defines a token that is not an endpoint yet.
    package var endpoint: AddEndpoint?

    package enum CodingKeys: String, CodingKey, CaseIterable { case partition, ignore, endpoint }

    package init(partition: String, ignore: [String], endpoint: AddEndpoint?) {
        self.partition = partition
        self.ignore = ignore
        self.endpoint = endpoint
    }

    package func validate() throws(ManagementError) {
        try ObjectDifference.validate(ignored: ignore ?? [])
        try endpoint?.validate()
    }
}

package struct HandOverObject: CheckedBody {
    package var type: TokenObject.Kind
    package var label: String
    package var id: String

    package enum CodingKeys: String, CodingKey, CaseIterable { case type, label, id }

    package init(_ object: TokenObject) { (type, label, id) = (object.type, object.label, object.id) }

    package var object: TokenObject { TokenObject(type: type, label: label, id: id, adopted: false) }

    package func validate() throws(ManagementError) { try object.validate() }
}

package struct FinishHandOver: CheckedBody {
    package var listing: RequestID
    package var after: String?

    package enum CodingKeys: String, CodingKey, CaseIterable { case listing, after }

    package init(listing: RequestID, after: String?) {
        self.listing = listing
        self.after = after
    }
}

package struct HandOverProgress: Hashable, Sendable, Codable {
    package var finished: Bool = false
    /// The objects that are still to be read or destroyed.
    package var remaining: Int = 0
    package var next: String?
    /// The labels of the cluster's objects that the HSM has refused to destroy.
    package var kept: [String] = []

    package init() {}
}
