import ClusterModel

// The `resultChecks` and `replicaChecks` sections of node.yaml.

extension ResultChecks {
    init(_ root: inout MappingReader) throws(ConfigurationError) {
        self = .standard
        guard let value = root.optional("resultChecks") else { return }
        var section = try MappingReader(
            value, file: root.file, key: "resultChecks", expected: "'resultChecks: { masterKeys: required }'")
        if let text = try section.optionalText("masterKeys", example: "required") {
            guard let mode = Mode(rawValue: text) else {
                throw section.failure(
                    "masterKeys", at: nil, "expected off, preferred or required",
                    "Write 'masterKeys: required'.")
            }
            masterKeys = mode
        }
        if let number = try section.optionalNumber("sample", in: 0...1_000_000, example: "100") {
            sample = UInt32(number)
        }
        if let text = try section.optionalText("otherKeys", example: "required") {
            guard let mode = Mode(rawValue: text), mode != .off else {
                throw section.failure(
                    "otherKeys", at: nil, "expected preferred or required",
                    "Write 'otherKeys: required', or 'sample: 0' to check no other keys.")
            }
            isSampleRequired = mode == .required
        }
        guard sample > 0 || !isSampleRequired else {
            throw section.failure(
                "otherKeys", at: nil, "'required' has no effect with 'sample: 0'",
                "Write 'sample: 1' to check every result.")
        }
        try section.finish()
    }
}

extension ReplicaCheckBudget {
    init(_ root: inout MappingReader) throws(ConfigurationError) {
        self.init()
        guard let value = root.optional("replicaChecks") else { return }
        var section = try MappingReader(
            value, file: root.file, key: "replicaChecks",
            expected: "'replicaChecks: { intervalMinutes: 1440 }'")
        if let minutes = try section.optionalNumber("intervalMinutes", in: 1...525_600, example: "1440") {
            intervalSeconds = Int64(minutes) * 60
        }
        if let number = try section.optionalNumber("perHour", in: 0...3_600, example: "12") {
            perHour = Int64(number)
        }
        try section.finish()
    }
}
