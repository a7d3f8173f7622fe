// Turns any Encodable value into one CBOR item. Structs become maps with text keys, so a field can be added later;
// [UInt8] becomes a byte string. All containers write into one buffer, one after another, as the compiler's
// `encode(to:)` fills them: one is complete when its parent goes on. Only then are a map's fields put in order and
// counted.

/// Encodes values as CBOR (RFC 8949). Has no state; may be used from any thread.
package enum CBOREncoder {
    /// The encoding of `value`.
    /// - Throws: `EncodingError` when `value` refuses to be encoded.
    package static func encode(_ value: some Encodable) throws -> [UInt8] {
        let output = Output()
        try output.write(value)
        guard !output.isCrossed else {
            throw EncodingError.invalidValue(
                value,
                .init(codingPath: [], debugDescription: "a closed nested container was modified"))
        }
        return output.writer.encoded
    }

    package static func encode(_ value: some CBORCoded) throws -> [UInt8] {
        var writer = CBORWriter()
        try value.write(to: &writer)
        return writer.encoded
    }
}

/// An array or map that may still grow.
private struct OpenContainer {
    /// Where it begins; room for its head is left there.
    var begin: Int
    var isMap: Bool
    /// Where its parts begin in the list of all parts.
    var firstPart: Int
    /// Tells it from others that stood at the same depth.
    var number: Int
}

/// What is written. Confined to one `encode` call, and so to one thread.
private final class Output {
    // Checked, every access would cost more than it does.
    @exclusivity(unchecked) var writer = CBORWriter()
    /// The innermost last.
    @exclusivity(unchecked) private var open: [OpenContainer] = []
    /// Where the parts of the open containers begin.
    @exclusivity(unchecked) private var parts: [Int] = []
    @exclusivity(unchecked) private var opened = 0
    /// Something was written into a container that was complete.
    @exclusivity(unchecked) private(set) var isCrossed = false

    func write<Value: Encodable>(_ value: Value) throws {
        // A cast would take many times as long. The types are the same one here.
        if Value.self == [UInt8].self { return writer.bytes(unsafeBitCast(value, to: [UInt8].self)) }
        let (begin, depth) = (writer.encoded.count, open.count)
        try value.encode(to: ItemEncoder(output: self, depth: depth, begin: begin))
        close(to: depth)
        // A value of which nothing is known.
        if writer.encoded.count == begin { writer.map(0) }
    }

    /// The container that stands at this depth and place, begun if it is not there.
    func container(isMap: Bool, depth: Int, begin: Int) -> Int {
        if open.count > depth, open[depth].begin == begin, open[depth].isMap == isMap {
            return open[depth].number
        }
        discard(depth: depth, begin: begin)
        opened += 1
        open.append(OpenContainer(begin: begin, isMap: isMap, firstPart: parts.count, number: opened))
        writer.encoded.append(0)
        return opened
    }

    /// Forgets what stands at this place: the value is something else.
    func discard(depth: Int, begin: Int) {
        guard writer.encoded.count > begin else { return }
        if open.count > depth { parts.removeSubrange(open[depth].firstPart...) }
        open.removeSubrange(min(depth, open.count)...)
        writer.encoded.removeSubrange(begin...)
    }

    /// Begins another part of a container.
    func begin(_ key: String?, depth: Int, number: Int) {
        guard open.count > depth, open[depth].number == number else {
            isCrossed = true
            return
        }
        close(to: depth + 1)
        parts.append(writer.encoded.count)
        if let key { writer.text(key) }
    }

    func count(depth: Int) -> Int {
        guard open.count > depth else { return 0 }
        let end = open.count > depth + 1 ? open[depth + 1].firstPart : parts.count
        return end - open[depth].firstPart
    }

    private func close(to depth: Int) {
        while open.count > depth {
            let container = open.removeLast()
            let count = parts.count - container.firstPart
            if container.isMap { sort(parts[container.firstPart...]) }
            parts.removeLast(count)
            let major: UInt8 = container.isMap ? 5 : 4
            if count < 24 {
                writer.encoded[container.begin] = major << 5 | UInt8(count)
            } else {
                var head = CBORWriter()
                head.head(major, UInt64(count))
                writer.encoded.replaceSubrange(container.begin...container.begin, with: head.encoded)
            }
        }
    }

    /// Shorter keys first, then by bytes (RFC 8949 §4.2.1): equal values give equal bytes, whatever order a dictionary
    /// was walked in. An encoded key begins with its length, so that the bytes alone decide.
    private func sort(_ fields: ArraySlice<Int>) {
        let end = writer.encoded.count
        func isBefore(_ left: Int, _ right: Int) -> Bool {
            writer.encoded.withUnsafeBufferPointer { bytes in
                var (left, right) = (left, right)
                while right < end, left < end, bytes[left] == bytes[right] {
                    (left, right) = (left + 1, right + 1)
                }
                return right < end && left < end && bytes[left] < bytes[right]
            }
        }
        guard let begin = fields.first, !zip(fields, fields.dropFirst()).allSatisfy(isBefore) else { return }
        var order = fields.indices.map {
            (begin: fields[$0], end: $0 + 1 < fields.endIndex ? fields[$0 + 1] : end)
        }
        order.sort { isBefore($0.begin, $1.begin) }
        var sorted: [UInt8] = []
        sorted.reserveCapacity(end - begin)
        for field in order { sorted += writer.encoded[field.begin..<field.end] }
        writer.encoded.replaceSubrange(begin..., with: sorted)
    }
}

private struct ItemEncoder: Encoder {
    let output: Output
    let depth: Int
    let begin: Int
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        let number = output.container(isMap: true, depth: depth, begin: begin)
        return KeyedEncodingContainer(
            MapContainer<Key>(output: output, depth: depth, number: number, start: begin))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        let number = output.container(isMap: false, depth: depth, begin: begin)
        return ArrayContainer(output: output, depth: depth, number: number)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer {
        output.discard(depth: depth, begin: begin)
        return LeafContainer(output: output)
    }
}

private struct MapContainer<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let output: Output
    let depth: Int
    let number: Int
    let start: Int
    var codingPath: [any CodingKey] { [] }

    private func begin(_ key: String) { output.begin(key, depth: depth, number: number) }

    func encodeNil(forKey key: Key) {
        begin(key.stringValue)
        output.writer.null()
    }

    func encode<Value: Encodable>(_ value: Value, forKey key: Key) throws {
        begin(key.stringValue)
        try output.write(value)
    }

    func nestedContainer<NestedKey: CodingKey>(
        keyedBy keyType: NestedKey.Type, forKey key: Key
    ) -> KeyedEncodingContainer<NestedKey> {
        child(key.stringValue).container(keyedBy: keyType)
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        child(key.stringValue).unkeyedContainer()
    }

    /// Writes into the same map; see `Inlined`.
    func superEncoder() -> any Encoder { ItemEncoder(output: output, depth: depth, begin: start) }
    func superEncoder(forKey key: Key) -> any Encoder { child(key.stringValue) }

    private func child(_ key: String) -> ItemEncoder {
        begin(key)
        return output.child(of: depth)
    }
}

private struct ArrayContainer: UnkeyedEncodingContainer {
    let output: Output
    let depth: Int
    let number: Int
    var codingPath: [any CodingKey] { [] }
    var count: Int { output.count(depth: depth) }

    private func begin() { output.begin(nil, depth: depth, number: number) }

    func encodeNil() {
        begin()
        output.writer.null()
    }

    func encode<Value: Encodable>(_ value: Value) throws {
        begin()
        try output.write(value)
    }

    func nestedContainer<NestedKey: CodingKey>(
        keyedBy keyType: NestedKey.Type
    ) -> KeyedEncodingContainer<NestedKey> {
        child.container(keyedBy: keyType)
    }

    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { child.unkeyedContainer() }
    func superEncoder() -> any Encoder { child }

    private var child: ItemEncoder {
        begin()
        return output.child(of: depth)
    }
}

extension Output {
    /// What is to be a part of the container; an empty map unless something is written.
    fileprivate func child(of depth: Int) -> ItemEncoder {
        let begin = writer.encoded.count
        _ = container(isMap: true, depth: depth + 1, begin: begin)
        return ItemEncoder(output: self, depth: depth + 1, begin: begin)
    }
}

/// Every value ends here: the standard library's types write themselves.
private struct LeafContainer: SingleValueEncodingContainer {
    let output: Output
    var codingPath: [any CodingKey] { [] }

    func encodeNil() { output.writer.null() }
    func encode<Value: Encodable>(_ value: Value) throws { try output.write(value) }
    func encode(_ value: String) { output.writer.text(value) }
    func encode(_ value: Bool) { output.writer.bool(value) }
    func encode(_ value: Double) { output.writer.double(value) }
    func encode(_ value: Float) { output.writer.double(Double(value)) }
    func encode(_ value: Int) { output.writer.signed(Int64(value)) }
    func encode(_ value: Int8) { output.writer.signed(Int64(value)) }
    func encode(_ value: Int16) { output.writer.signed(Int64(value)) }
    func encode(_ value: Int32) { output.writer.signed(Int64(value)) }
    func encode(_ value: Int64) { output.writer.signed(value) }
    func encode(_ value: UInt) { output.writer.unsigned(UInt64(value)) }
    func encode(_ value: UInt8) { output.writer.unsigned(UInt64(value)) }
    func encode(_ value: UInt16) { output.writer.unsigned(UInt64(value)) }
    func encode(_ value: UInt32) { output.writer.unsigned(UInt64(value)) }
    func encode(_ value: UInt64) { output.writer.unsigned(value) }
}
