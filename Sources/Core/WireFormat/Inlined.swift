// Lets several types share a group of fields without changing their encoded form.

/// Encodes the fields of a struct into the CBOR map of the type that contains it. The names must not collide.
@propertyWrapper
package struct Inlined<Value: Hashable & Sendable & Codable>: Hashable, Sendable, Codable {
    package var wrappedValue: Value

    package init(wrappedValue: Value) { self.wrappedValue = wrappedValue }
}

// Synthesized coders prefer these overloads to the generic ones. The CBOR coders return the map itself as `super`.

extension KeyedDecodingContainer {
    package func decode<Value>(_: Inlined<Value>.Type, forKey _: Key) throws -> Inlined<Value> {
        Inlined(wrappedValue: try Value(from: superDecoder()))
    }
}

extension KeyedEncodingContainer {
    package mutating func encode<Value>(_ value: Inlined<Value>, forKey _: Key) throws {
        try value.wrappedValue.encode(to: superEncoder())
    }
}
