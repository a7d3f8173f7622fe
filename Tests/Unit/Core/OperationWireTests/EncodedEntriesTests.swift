import ClusterModel
import OperationWire
import Testing

// A directory that is updated entry by entry has the same bytes as one that is encoded at once.

@Test func incrementalEncodingEqualsCompleteEncoding() throws {
    var generator = SeededGenerator(seed: 7)
    var entries = EncodedEntries()
    var keys: [UInt64: Directory.Key] = [:]
    for _ in 0..<2_000 {
        let number = UInt64.random(in: 1...100, using: &generator) * 17
        let label = String(repeating: "k", count: Int.random(in: 0...3, using: &generator))
        let key =
            label.isEmpty
            ? nil
            : Directory.Key(
                number: number, objectClass: 4, keyType: 0x1F, label: label, identifier: [], length: 32,
                flags: [], replicas: [])
        let hasChanged = entries.set(try key?.encoded(endpointCount: 0), at: number)
        #expect(hasChanged == (keys[number] != key))
        keys[number] = key
    }
    var directory = Directory(
        epoch: 1, clusterName: "c", tokenLabel: "c", tokenSerialNumber: "1", endpoints: [], mechanisms: [],
        keys: [])
    // More epochs than a byte has values, so that cached checksums are used, also after a block has changed.
    for epoch in 1...UInt64(600) {
        if epoch % 200 == 0, let number = keys.keys.min() {
            keys[number] = nil
            entries.set(nil, at: number)
        }
        (directory.epoch, directory.keys) = (epoch * 4_099, [])
        let incremental = Array(try directory.encode(with: &entries).joined())
        directory.keys = keys.values.sorted { $0.number < $1.number }
        try #require(try incremental == directory.encode())
        try #require(try Directory(decoding: incremental) == directory)
    }
}
