// Providers of release 0.4.0 and older need the whole directory after every change. Only the objects that have changed
// are encoded again for them.

/// Encodes successive versions of a directory.
package struct DirectoryEncoder: Sendable {
    /// The version whose objects are in `entries`.
    private var last: Directory?
    private var entries: EncodedEntries = EncodedEntries()

    package init() {}

    /// The whole directory in consecutive pieces. The first one includes the checksum.
    package mutating func encode(_ directory: Directory) throws(WireError) -> [[UInt8]] {
        let count: Int = directory.endpoints.count
        let old: Directory? = last.take().flatMap { $0.endpoints.count == count ? $0 : nil }
        if old == nil { entries = EncodedEntries() }
        let numbers: [UInt64] =
            directory.keys.numbers(changedSince: old?.keys ?? [])
            + directory.partitionObjects.numbers(changedSince: old?.partitionObjects ?? [])
        for number in numbers {
            var key: Directory.Key? = directory.keys[number: number]
            if let object = directory.partitionObjects[number: number] {
                key = try Directory.Key(carrying: object, endpointCount: count)
            }
            entries.set(try key?.encoded(endpointCount: count), at: number)
        }
        last = directory
        var rest: Directory = directory
        (rest.keys, rest.partitionObjects) = ([], [])
        return try rest.encode(with: &entries)
    }
}
