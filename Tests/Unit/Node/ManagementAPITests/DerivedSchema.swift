// Derives a JSON schema from a Decodable type by recording what its initializer asks for. Many initializers validate
// what they read, so the values come from the examples in the documented schema.

final class DerivedSchema {
    private(set) var type: String?
    private(set) var properties: [String: DerivedSchema] = [:]
    private(set) var required: Set<String> = []
    private(set) var items: DerivedSchema?
    /// Why the initializer ended early, if it did.
    private(set) var error: (any Error)?
    /// The documented schema, with its references resolved.
    let documented: [String: Any]
    /// Makes the elements of an array differ.
    private var reads = 0
    private let components: [String: [String: Any]]

    init(documented: Any?, components: [String: [String: Any]]) {
        var schema = documented as? [String: Any] ?? [:]
        if let name = (schema["$ref"] as? String)?.split(separator: "/").last {
            schema = components[String(name)] ?? [:]
        }
        if let alternatives = schema["oneOf"] as? [[String: Any]] {
            let members = alternatives.compactMap { $0["properties"] as? [String: Any] }.joined()
            schema["properties"] = Dictionary(members.map { ($0.key, $0.value) }) { first, _ in first }
            schema["required"] = alternatives.first?["required"]
        }
        (self.documented, self.components) = (schema, components)
    }

    @discardableResult
    func read<Value: Decodable>(_ value: Value.Type) throws -> Value {
        reads += 1
        func scalar(_ name: String, _ sample: Any) -> Value? {
            type = name
            return sample as? Value
        }
        if let integer = value as? any FixedWidthInteger.Type,
            let sample = scalar("integer", integer.init(documented["minimum"] as? Int ?? 1))
        {
            return sample
        }
        if value == Double.self, let sample = scalar("number", 1.0) { return sample }
        if value == Bool.self, let sample = scalar("boolean", false) { return sample }
        if value == String.self, let sample = scalar("string", text) { return sample }
        do {
            return try Value(from: Recorder(schema: self))
        } catch {
            self.error = error
            throw error
        }
    }

    private var documentedAsRequired: [String] { documented["required"] as? [String] ?? [] }

    private var text: String {
        let samples = (documented["enum"] ?? documented["examples"]) as? [String]
        let isUUID = documented["format"] as? String == "uuid"
        return samples?.first
            ?? (isUUID ? "01234567-89ab-4def-8123-456789abcdef" : "0123456789abcde\(reads % 10)")
    }

    private func property(_ key: some CodingKey, isRequired: Bool) -> DerivedSchema {
        if isRequired { required.insert(key.stringValue) }
        let known = (documented["properties"] as? [String: Any])?[key.stringValue]
        let schema = properties[key.stringValue] ?? DerivedSchema(documented: known, components: components)
        properties[key.stringValue] = schema
        return schema
    }

    private func item() -> DerivedSchema {
        let schema = items ?? DerivedSchema(documented: documented["items"], components: components)
        items = schema
        return schema
    }

    private struct Recorder: Decoder, SingleValueDecodingContainer {
        let schema: DerivedSchema
        let codingPath: [any CodingKey] = []
        let userInfo: [CodingUserInfoKey: Any] = [:]

        func container<Key>(keyedBy: Key.Type) -> KeyedDecodingContainer<Key> {
            schema.type = "object"
            return KeyedDecodingContainer(Members(schema: schema))
        }
        func unkeyedContainer() -> any UnkeyedDecodingContainer {
            schema.type = "array"
            return Elements(schema: schema)
        }
        func singleValueContainer() -> any SingleValueDecodingContainer { self }
        func decodeNil() -> Bool { false }
        func decode<Value: Decodable>(_ value: Value.Type) throws -> Value { try schema.read(value) }
    }

    private struct Members<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let schema: DerivedSchema
        let codingPath: [any CodingKey] = []
        let allKeys: [Key] = []

        /// Only optional members are tested for, and the default `decodeIfPresent` then calls `decode`.
        func contains(_ key: Key) -> Bool {
            _ = schema.property(key, isRequired: false)
            return true
        }
        func decodeNil(forKey key: Key) -> Bool { false }
        func decode<Value: Decodable>(_ value: Value.Type, forKey key: Key) throws -> Value {
            try member(key).schema.read(value)
        }
        func decodeIfPresent<Value: Decodable>(_ value: Value.Type, forKey key: Key) -> Value? {
            optional(value, key)
        }
        func decodeIfPresent(_ value: String.Type, forKey key: Key) -> String? { optional(value, key) }
        func nestedContainer<Nested>(keyedBy keys: Nested.Type, forKey key: Key) -> KeyedDecodingContainer<
            Nested
        > {
            member(key).container(keyedBy: keys)
        }
        func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedDecodingContainer {
            member(key).unkeyedContainer()
        }
        func superDecoder() -> any Decoder { Recorder(schema: schema) }
        func superDecoder(forKey key: Key) -> any Decoder { member(key) }

        /// Absent unless documented as required, because optional members can exclude each other.
        private func optional<Value: Decodable>(_ value: Value.Type, _ key: Key) -> Value? {
            let sample = try? schema.property(key, isRequired: false).read(value)
            return schema.documentedAsRequired.contains(key.stringValue) ? sample : nil
        }

        private func member(_ key: Key) -> Recorder {
            Recorder(schema: schema.property(key, isRequired: schema.properties[key.stringValue] == nil))
        }
    }

    private struct Elements: UnkeyedDecodingContainer {
        let schema: DerivedSchema
        let codingPath: [any CodingKey] = []
        var count: Int? { max(1, schema.documented["minItems"] as? Int ?? 1) }
        var currentIndex = 0
        var isAtEnd: Bool { currentIndex == count }

        func decodeNil() -> Bool { false }
        mutating func decode<Value: Decodable>(_ value: Value.Type) throws -> Value {
            try next().schema.read(value)
        }
        mutating func nestedContainer<Nested>(keyedBy keys: Nested.Type) -> KeyedDecodingContainer<Nested> {
            next().container(keyedBy: keys)
        }
        mutating func nestedUnkeyedContainer() -> any UnkeyedDecodingContainer { next().unkeyedContainer() }
        mutating func superDecoder() -> any Decoder { next() }

        private mutating func next() -> Recorder {
            currentIndex += 1
            return Recorder(schema: schema.item())
        }
    }
}

extension DerivedSchema {
    /// Where the documented schema contradicts the type.
    func differences(at path: String) -> [String] {
        let types = documented["type"] as? [String] ?? (documented["type"] as? String).map { [$0] }
        if let type, let types, !types.contains(type) { return ["\(path) is of the type \(type)"] }
        var found = items?.differences(at: path + "[]") ?? []
        guard type == "object", documented["additionalProperties"] as? [String: Any] == nil else {
            return found
        }
        let listed = documented["properties"] as? [String: Any] ?? [:]
        for (name, property) in properties {
            guard listed[name] != nil else {
                found.append("\(path).\(name) (\(property.type ?? "any")) is not documented")
                continue
            }
            if required.contains(name), !documentedAsRequired.contains(name) {
                found.append("\(path).\(name) is required")
            }
            found += property.differences(at: "\(path).\(name)")
        }
        let cause = error.map { ", or needs a better example before it: \($0)" } ?? ""
        found += listed.keys.filter { properties[$0] == nil }.map {
            "\(path).\($0) is not in the type\(cause)"
        }
        return found.sorted()
    }
}
