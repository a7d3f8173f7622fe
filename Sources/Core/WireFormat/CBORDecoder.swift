import ClusterModel

// The opposite of CBOREncoder. Unknown fields are skipped and absent optional fields read as nil: this is what lets
// nodes of neighbouring versions talk. Integers are range-checked, never truncated.

/// Decodes values from CBOR (RFC 8949). Has no state; may be used from any thread.
package enum CBORDecoder {
    /// The value that `bytes` encode.
    /// - Throws: `CBORError` for bytes that are no acceptable item, `DecodingError` for an item of another shape.
    package static func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8]) throws -> Value {
        try CBORItem(try CBORParts(bytes)).decoded(type)
    }

    package static func decode<Value: CBORCoded>(
        _ type: Value.Type, from bytes: [UInt8]
    ) throws(CBORError) -> Value {
        try Value(CBORItem(try CBORParts(bytes)))
    }
}

extension CBORItem {
    func decoded<Value: Decodable>(_ type: Value.Type) throws -> Value {
        // A cast would take many times as long. The types are the same one here.
        if Value.self == [UInt8].self, part.majorType == 2 {
            return unsafeBitCast(Array(parts.bytes[part.content]), to: Value.self)
        }
        return try Value(from: ItemDecoder(item: self))
    }

    fileprivate func scalar<Value>(
        _ type: Value.Type, _ read: (CBORItem) throws(CBORError) -> Value
    ) throws -> Value {
        do throws(CBORError) { return try read(self) } catch { throw mismatch(type) }
    }

    fileprivate func bool() throws(CBORError) -> Bool {
        guard part.initial & 0xFE == 0xF4 else { throw .otherShape }
        return part.initial == 0xF5
    }

    fileprivate func double() throws(CBORError) -> Double {
        guard part.initial == 0xFB else { throw .otherShape }
        return Double(bitPattern: part.argument)
    }

    fileprivate func mismatch(_ type: Any.Type) -> DecodingError {
        .typeMismatch(type, .init(codingPath: path, debugDescription: "unexpected CBOR item type"))
    }

    /// Where the item stands in the whole; put together only when an error has to say it.
    fileprivate var path: [any CodingKey] {
        var (path, parent): ([any CodingKey], Int) = ([], 0)
        while parent < position {
            let isMap = parts.list[parent].majorType == 5
            var (child, index) = (parent + (isMap ? 2 : 1), 0)
            while parts.list[child].next <= position {
                child = parts.list[child].next + (isMap ? 1 : 0)
                index += 1
            }
            let name = isMap ? try? CBORItem(parts, at: child - 1).text() : nil
            path.append(PathKey(name: name, intValue: isMap ? nil : index))
            parent = child
        }
        return path
    }
}

private struct PathKey: CodingKey {
    var name: String?
    var intValue: Int?
    var stringValue: String { name ?? "\(intValue ?? 0)" }

    init(name: String?, intValue: Int?) {
        self.name = name
        self.intValue = intValue
    }
    init?(stringValue: String) { self.init(name: stringValue, intValue: nil) }
    init?(intValue: Int) { self.init(name: nil, intValue: intValue) }
}

private struct ItemDecoder: Decoder {
    let item: CBORItem
    var codingPath: [any CodingKey] { item.path }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard item.part.majorType == 5 else { throw item.mismatch([String: Any].self) }
        return KeyedDecodingContainer(MapContainer<Key>(map: item))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard item.part.majorType == 4 else { throw item.mismatch([Any].self) }
        return ArrayContainer(array: item)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { LeafContainer(item: item) }
}

private struct MapContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let map: CBORItem
    var codingPath: [any CodingKey] { map.path }

    var allKeys: [Key] {
        var (keys, key): ([Key], Int) = ([], map.position + 1)
        while key < map.part.next {
            if let name = try? CBORItem(map.parts, at: key).text(), let key = Key(stringValue: name) {
                keys.append(key)
            }
            key = map.parts.list[key + 1].next
        }
        return keys
    }

    private func find(_ name: String) -> CBORItem? {
        var name = name
        return name.withUTF8 { map.field(named: UnsafeRawBufferPointer($0)) }
    }

    private func demand(_ name: String) throws -> CBORItem {
        guard let field = find(name) else {
            throw DecodingError.valueNotFound(
                CBORItem.self, .init(codingPath: codingPath, debugDescription: "no field \(name)"))
        }
        return field
    }

    func contains(_ key: Key) -> Bool { find(key.stringValue) != nil }
    func decodeNil(forKey key: Key) throws -> Bool { try demand(key.stringValue).isNull }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try demand(key.stringValue).decoded(type)
    }

    func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type, forKey key: Key
    ) throws -> KeyedDecodingContainer<NestedKey> {
        try superDecoder(forKey: key).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try superDecoder(forKey: key).unkeyedContainer()
    }

    /// Reads from the same map; see `Inlined`.
    func superDecoder() throws -> any Decoder { ItemDecoder(item: map) }
    func superDecoder(forKey key: Key) throws -> any Decoder {
        ItemDecoder(item: try demand(key.stringValue))
    }
}

private struct ArrayContainer: UnkeyedDecodingContainer {
    let array: CBORItem
    private var next: Int
    private(set) var currentIndex = 0
    var codingPath: [any CodingKey] { array.path }
    var count: Int? { Int(array.part.argument) }
    var isAtEnd: Bool { next == array.part.next }

    init(array: CBORItem) {
        self.array = array
        next = array.position + 1
    }

    private mutating func take() throws -> CBORItem {
        guard !isAtEnd else {
            throw DecodingError.valueNotFound(
                CBORItem.self, .init(codingPath: codingPath, debugDescription: "the array is too short"))
        }
        let item = CBORItem(array.parts, at: next)
        next = item.part.next
        currentIndex += 1
        return item
    }

    mutating func decodeNil() throws -> Bool {
        guard !isAtEnd, CBORItem(array.parts, at: next).isNull else { return false }
        _ = try take()
        return true
    }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try take().decoded(type) }

    mutating func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type
    ) throws -> KeyedDecodingContainer<NestedKey> {
        try superDecoder().container(keyedBy: type)
    }

    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try superDecoder().unkeyedContainer()
    }

    mutating func superDecoder() throws -> any Decoder { ItemDecoder(item: try take()) }
}

/// Every value ends here: the standard library's types ask for themselves.
private struct LeafContainer: SingleValueDecodingContainer {
    let item: CBORItem
    var codingPath: [any CodingKey] { item.path }

    func decodeNil() -> Bool { item.isNull }
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try item.decoded(type) }
    func decode(_ type: String.Type) throws -> String {
        try item.scalar(type) { item throws(CBORError) in try item.text() }
    }
    func decode(_ type: Bool.Type) throws -> Bool {
        try item.scalar(type) { item throws(CBORError) in try item.bool() }
    }
    func decode(_ type: Double.Type) throws -> Double {
        try item.scalar(type) { item throws(CBORError) in try item.double() }
    }
    func decode(_ type: Float.Type) throws -> Float { Float(try decode(Double.self)) }
    func decode(_ type: Int.Type) throws -> Int { try integer(type) }
    func decode(_ type: Int8.Type) throws -> Int8 { try integer(type) }
    func decode(_ type: Int16.Type) throws -> Int16 { try integer(type) }
    func decode(_ type: Int32.Type) throws -> Int32 { try integer(type) }
    func decode(_ type: Int64.Type) throws -> Int64 { try integer(type) }
    func decode(_ type: UInt.Type) throws -> UInt { try integer(type) }
    func decode(_ type: UInt8.Type) throws -> UInt8 { try integer(type) }
    func decode(_ type: UInt16.Type) throws -> UInt16 { try integer(type) }
    func decode(_ type: UInt32.Type) throws -> UInt32 { try integer(type) }
    func decode(_ type: UInt64.Type) throws -> UInt64 { try integer(type) }

    private func integer<Number: FixedWidthInteger>(_ type: Number.Type) throws -> Number {
        try item.scalar(type) { item throws(CBORError) in try item.integer(as: type) }
    }
}
