import ClusterModel

// The changes from one key policy to a later one: both log indexes, and the rules that were added, changed or removed.
// The other members change rarely, and take a snapshot.

extension KeyPolicy: Versioned {
    private static let changesMagic: [UInt8] = Array("HSMCPCH1".utf8)

    package func changes(since old: KeyPolicy) -> [UInt8]? {
        var rest: KeyPolicy = self
        (rest.appliedIndex, rest.keys) = (old.appliedIndex, old.keys)
        guard rest == old else { return nil }
        var writer: ByteWriter = ByteWriter(capacity: 512)
        writer.append(Self.changesMagic)
        writer.write(old.appliedIndex)
        writer.write(appliedIndex)
        let identifiers: [[UInt8]] = keys.identifiers(changedSince: old.keys)
        writer.write(UInt32(identifiers.count))
        for identifier in identifiers {
            let rules: [ObjectAttribute]? = keys[identifier]
            writer.write(identifier)
            writer.write(rules != nil)
            do throws(WireError) { try rules?.encode(into: &writer) } catch { return nil }
        }
        return writer.bytes
    }

    package mutating func apply(changes: [UInt8]) throws(WireError) {
        let old: KeyPolicy = self
        self = try decodeBytes(changes) { raw throws(WireError) in
            var (new, reader): (KeyPolicy, ByteReader) = (old, ByteReader(raw))
            try reader.expect(Self.changesMagic)
            guard try reader.uint64() == old.appliedIndex else { throw .wrongFormat }
            new.appliedIndex = try reader.uint64()
            for _ in 0..<(try reader.count(limit: 2 * DirectoryLimits.keys, elementBytes: 5)) {
                let identifier: [UInt8] = try reader.bytes(limit: OperationLimits.identifierBytes)
                new.keys[identifier] = try reader.bool() ? try [ObjectAttribute](from: &reader) : nil
            }
            try reader.end()
            return new
        }
    }
}
