import ClusterModel

// The parameters of a new master key in the catalog: how they are logged, shown to approvers and stored.

/// Parameters to which the leader has applied the key store's defaults, so that all nodes store the same key.
package struct ResolvedKeyParameters: Hashable, Sendable, Codable {
    package private(set) var value: MasterKeyParameters
    package var usage: KeyUsage {
        didSet { value.usage = usage }
    }

    package init(_ parameters: MasterKeyParameters, defaultUsage: KeyUsage) {
        value = parameters.defaulting(to: defaultUsage)
        usage = parameters.usage ?? defaultUsage
    }

    package init(from decoder: any Decoder) throws {
        let parameters = try MasterKeyParameters(from: decoder)
        guard let usage = parameters.usage else {
            throw DecodingError.valueNotFound(
                KeyUsage.self, .init(codingPath: decoder.codingPath, debugDescription: "no field usage"))
        }
        self.init(parameters, defaultUsage: usage)
    }

    package func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
}

extension MasterKeyParameters {
    /// The end of the summary that approvers see.
    var details: [String?] { [comment.isEmpty ? nil : "comment \(comment.quoted)"] }
}

extension ManagedKey {
    /// A pending master key.
    init(_ intent: KeyIntent, number: UInt64, keyStore: String, minimumReplicas: Int, repairSources: Int) {
        self.init(
            operation: intent.operation, requestID: intent.requestID, number: number,
            kind: .master(keyStore: keyStore, algorithm: intent.algorithm, usage: intent.usage),
            comment: intent.parameters.value.comment, createdAt: intent.createdAt,
            minimumReplicas: minimumReplicas, repairSources: repairSources, state: .pending, attempts: [],
            replicas: [:])
    }
}
