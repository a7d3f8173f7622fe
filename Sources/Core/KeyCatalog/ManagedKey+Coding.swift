import ClusterModel

// The stored form of a key is flat. Older nodes require a key store, an algorithm and a usage in every record, so
// application keys are written with fixed values for them.

extension ManagedKey: Codable {
    package enum CodingKeys: String, CodingKey {
        case keyStore, algorithm, usage, application, owner
        case lifecycle, sealing
        case operation, requestID, number, comment, createdAt, minimumReplicas, repairSources, state,
            attempts, generated, importedCheckValue, replicas, sealed, adopted, labelText, template, sequence,
            isFactoryKey
    }

    package init(from decoder: any Decoder) throws {
        let row = try decoder.container(keyedBy: CodingKeys.self)
        func required<Value: Decodable>(_ key: CodingKeys) throws -> Value {
            try row.decode(Value.self, forKey: key)
        }
        func optional<Value: Decodable>(_ key: CodingKeys) throws -> Value? {
            try row.decodeIfPresent(Value.self, forKey: key)
        }
        if let application: ApplicationKey = try optional(.application) {
            kind = .application(application)
        } else {
            kind = try .master(
                keyStore: required(.keyStore), algorithm: required(.algorithm), usage: required(.usage))
        }
        operation = try required(.operation)
        requestID = try required(.requestID)
        number = try required(.number)
        comment = try required(.comment)
        createdAt = try required(.createdAt)
        minimumReplicas = try required(.minimumReplicas)
        repairSources = try required(.repairSources)
        state = try required(.state)
        attempts = try required(.attempts)
        generated = try optional(.generated)
        importedCheckValue = try optional(.importedCheckValue)
        replicas = try required(.replicas)
        sealed = try optional(.sealed)
        adopted = try optional(.adopted)
        labelText = try optional(.labelText)
        template = try optional(.template)
        owner = try optional(.owner)
        sequence = try optional(.sequence)
        isFactoryKey = try optional(.isFactoryKey)
        lifecycle = try optional(.lifecycle)
        sealing = try optional(.sealing)
    }

    package func encode(to encoder: any Encoder) throws {
        var row = encoder.container(keyedBy: CodingKeys.self)
        let master = master
        try row.encode(master?.keyStore ?? "", forKey: .keyStore)
        try row.encode(master?.algorithm ?? .aes256, forKey: .algorithm)
        try row.encode(master?.usage ?? .derive, forKey: .usage)
        try row.encodeIfPresent(application, forKey: .application)
        try row.encode(operation, forKey: .operation)
        try row.encode(requestID, forKey: .requestID)
        try row.encode(number, forKey: .number)
        try row.encode(comment, forKey: .comment)
        try row.encode(createdAt, forKey: .createdAt)
        try row.encode(minimumReplicas, forKey: .minimumReplicas)
        try row.encode(repairSources, forKey: .repairSources)
        try row.encode(state, forKey: .state)
        try row.encode(attempts, forKey: .attempts)
        try row.encodeIfPresent(generated, forKey: .generated)
        try row.encodeIfPresent(importedCheckValue, forKey: .importedCheckValue)
        try row.encode(replicas, forKey: .replicas)
        try row.encodeIfPresent(sealed, forKey: .sealed)
        try row.encodeIfPresent(adopted, forKey: .adopted)
        try row.encodeIfPresent(labelText, forKey: .labelText)
        try row.encodeIfPresent(template, forKey: .template)
        try row.encodeIfPresent(owner, forKey: .owner)
        try row.encodeIfPresent(sequence, forKey: .sequence)
        try row.encodeIfPresent(isFactoryKey, forKey: .isFactoryKey)
        try row.encodeIfPresent(lifecycle, forKey: .lifecycle)
        try row.encodeIfPresent(sealing, forKey: .sealing)
    }
}
