// Derives the structure of a Decodable type by recording what its initializer asks for. Initializers may validate what
// they read, so the values that they get come from the type's notes.

import Foundation
import ManagementModel

final class DerivedSchema {
    enum Kind: String { case boolean, integer, number, string, array, object }

    private(set) var kind: Kind?
    /// The type that reads the members of an object.
    private(set) var objectType: Any.Type?
    private(set) var integerType: (any FixedWidthInteger.Type)?
    private(set) var cases: [String]?
    private(set) var members: [String: DerivedSchema] = [:]
    /// The items of an array or the values of a dictionary.
    private(set) var items: DerivedSchema?
    /// Whether the enclosing object's decoder demands this member.
    private(set) var isRequired = false
    /// Why the initializer ended early. The schema may then lack members.
    private(set) var error: (any Error)?
    /// The notes of the value's type.
    private(set) var typeNotes: [SchemaNote] = []
    /// The notes for this use of the type.
    let useNotes: [SchemaNote]

    private var types: Set<ObjectIdentifier> = []
    /// Makes the elements of an array differ.
    private var reads = 0
    private let depth: Int

    private struct RecursiveType: Error {}

    var notes: [SchemaNote] { typeNotes + useNotes }
    /// Whether unknown members are rejected.
    var isClosed: Bool { objectType is any CheckedBody.Type }

    convenience init(of type: any Decodable.Type, notes: [SchemaNote] = []) {
        self.init(notes: notes, depth: 0)
        _ = try? read(type)
    }

    private init(notes: [SchemaNote], depth: Int) {
        useNotes = notes.flattened
        self.depth = depth
    }

    fileprivate func read<Value: Decodable>(_ type: Value.Type) throws -> Value {
        reads += 1
        if types.insert(ObjectIdentifier(type)).inserted, let documented = type as? any DocumentedType.Type {
            typeNotes = documented.schema.flattened + typeNotes
        }
        if let value = sample(of: type) as? Value { return value }
        do {
            guard depth < 16 else { throw RecursiveType() }
            if let value = try (type as? any BodyWrapper.Type)?.wrapping(bodyOf: self) as? Value {
                return value
            }
            return try Value(from: Recorder(schema: self, type: type))
        } catch {
            self.error = error
            throw error
        }
    }

    /// A value of a type whose initializer need not run.
    private func sample(of type: any Decodable.Type) -> Any {
        if let integer = type as? any FixedWidthInteger.Type {
            (kind, integerType) = (.integer, integer)
            return integer.init(clamping: notes.last { if case .minimum(let n) = $0 { n } else { nil } } ?? 1)
        } else if type == Double.self {
            kind = .number
            return 1.0
        } else if type == Bool.self {
            kind = .boolean
            return false
        } else if type == String.self {
            kind = .string
            return sampleText
        } else if type == Data.self {
            // `JSONDecoder` reads Base64.
            kind = .string
            return Data()
        } else if let dictionary = type as? any JSONDictionary.Type {
            kind = .object
            _ = try? item().read(dictionary.valueType)
            return dictionary.init()
        } else if let all = (type as? any (CaseIterable & Encodable).Type)?.encodedCases {
            (kind, cases) = (.string, all.names)
            return all.first
        }
        return ()
    }

    private var sampleText: String {
        let noted: String? = notes.last {
            switch $0 {
            case .examples(let texts), .values(let texts): texts.first
            case .sample(let text): text
            case .format("uuid"): "01234567-89ab-4def-8123-456789abcdef"
            default: nil
            }
        }
        return noted ?? "0123456789abcde\(reads % 10)"
    }

    private func member(_ key: some CodingKey, isRequired: Bool) -> DerivedSchema {
        if let known = members[key.stringValue] { return known }
        let schema = DerivedSchema(notes: notes.ofMember(key.stringValue), depth: depth + 1)
        schema.isRequired = isRequired
        members[key.stringValue] = schema
        return schema
    }

    private func item() -> DerivedSchema {
        let schema = items ?? DerivedSchema(notes: notes.ofItems, depth: depth + 1)
        items = schema
        return schema
    }

    private struct Recorder: Decoder, SingleValueDecodingContainer {
        let schema: DerivedSchema
        var type: Any.Type?
        let codingPath: [any CodingKey] = []
        let userInfo: [CodingUserInfoKey: Any] = [:]

        func container<Key>(keyedBy: Key.Type) -> KeyedDecodingContainer<Key> {
            (schema.kind, schema.objectType) = (.object, type)
            return KeyedDecodingContainer(Members(schema: schema))
        }
        func unkeyedContainer() -> any UnkeyedDecodingContainer {
            schema.kind = .array
            return Elements(schema: schema)
        }
        func singleValueContainer() -> any SingleValueDecodingContainer { self }
        func decodeNil() -> Bool { false }
        func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try schema.read(type) }
    }

    private struct Members<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let schema: DerivedSchema
        let codingPath: [any CodingKey] = []
        let allKeys: [Key] = []

        /// Only optional members are tested for, and the default `decodeIfPresent` then calls `decode`.
        func contains(_ key: Key) -> Bool {
            _ = schema.member(key, isRequired: false)
            return true
        }
        func decodeNil(forKey key: Key) -> Bool { false }
        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            try schema.member(key, isRequired: true).read(type)
        }
        func decodeIfPresent<Value: Decodable>(_ type: Value.Type, forKey key: Key) -> Value? {
            optional(type, key)
        }
        func decodeIfPresent(_ type: String.Type, forKey key: Key) -> String? { optional(type, key) }
        func nestedContainer<Nested>(keyedBy keys: Nested.Type, forKey key: Key) -> KeyedDecodingContainer<
            Nested
        > {
            nested(key).container(keyedBy: keys)
        }
        func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedDecodingContainer {
            nested(key).unkeyedContainer()
        }
        func superDecoder() -> any Decoder { Recorder(schema: schema, type: schema.objectType) }
        func superDecoder(forKey key: Key) -> any Decoder { nested(key) }

        /// Reported as absent where possible, because optional members can exclude each other.
        private func optional<Value: Decodable>(_ type: Value.Type, _ key: Key) -> Value? {
            let member = schema.member(key, isRequired: false)
            let value = try? member.read(type)
            let isChosen = schema.notes.hasExactlyOneMember && schema.members.count == 1
            return isChosen || member.useNotes.isRequired == true ? value : nil
        }

        private func nested(_ key: Key) -> Recorder { Recorder(schema: schema.member(key, isRequired: true)) }
    }

    private struct Elements: UnkeyedDecodingContainer {
        let schema: DerivedSchema
        let codingPath: [any CodingKey] = []
        var currentIndex = 0
        var isAtEnd: Bool { currentIndex == count }
        var count: Int? {
            schema.notes.last { if case .minimumCount(let n) = $0 { max(1, n) } else { nil } } ?? 1
        }

        func decodeNil() -> Bool { false }
        mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
            try next().schema.read(type)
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

/// `Strict` has the schema of its body. It is bypassed, because sample values need not pass validation.
private protocol BodyWrapper {
    static func wrapping(bodyOf schema: DerivedSchema) throws -> Self
}

extension Strict: BodyWrapper {
    fileprivate static func wrapping(bodyOf schema: DerivedSchema) throws -> Self {
        Self(try schema.read(Body.self))
    }
}

/// A dictionary that is encoded as a JSON object.
private protocol JSONDictionary {
    init()
    static var valueType: any Decodable.Type { get }
}

extension Dictionary: JSONDictionary where Key: CodingKeyRepresentable, Value: Decodable {
    fileprivate static var valueType: any Decodable.Type { Value.self }
}

extension CaseIterable where Self: Encodable {
    /// Nil unless the cases are encoded as strings.
    fileprivate static var encodedCases: (first: Any, names: [String])? {
        guard let first = allCases.first, let json = try? JSONEncoder().encode(Array(allCases)),
            let names = try? JSONDecoder().decode([String].self, from: json)
        else { return nil }
        return (first, names)
    }
}
