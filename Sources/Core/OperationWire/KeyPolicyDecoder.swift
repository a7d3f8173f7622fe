import ClusterModel

// Every token host reads the whole key policy after each change to a key. Decoding costs far more than comparing bytes,
// so only the entries that differ from the previous file are decoded. The result never depends on that file.

/// Decodes successive versions of the key policy.
package struct KeyPolicyDecoder: Sendable {
    /// How many consecutive entries can have been removed or changed without the rest being decoded as well.
    private static let lookAhead: Int = 8

    private var bytes: [UInt8] = []
    /// Where the entries of `keys` are in `bytes`, in ascending order.
    private var entries: [Range<Int>] = []
    private var keys: [[UInt8]: [ObjectAttribute]] = [:]

    package init() {}

    package mutating func decode(_ new: [UInt8]) throws(WireError) -> KeyPolicy {
        var found: [Range<Int>] = []
        var obsolete: [Range<Int>] = []
        var next: Int = 0
        var policy: KeyPolicy = try decodeBytes(new) { raw throws(WireError) in
            var reader: ByteReader = ByteReader(raw)
            return try KeyPolicy(from: &reader) { policy, reader throws(WireError) in
                let start: Int = raw.count - reader.remaining
                let candidates: Range<Int> = next..<min(next + Self.lookAhead, entries.count)
                if let same = candidates.first(where: { skip(entries[$0], in: &reader) }) {
                    obsolete += entries[next..<same]
                    next = same + 1
                } else if try !policy.readEntry(from: &reader) {
                    return
                }
                found.append(start..<raw.count - reader.remaining)
            }
        }
        var merged: [[UInt8]: [ObjectAttribute]] = keys
        for entry in obsolete + entries[next...] {
            for identifier in try decodeKey(at: entry).keys { merged[identifier] = nil }
        }
        for (identifier, rules) in policy.keys { merged[identifier] = rules }
        // If two entries name one key, their order decides.
        guard merged.count == found.count else {
            self = KeyPolicyDecoder()
            return try KeyPolicy(decoding: new)
        }
        (bytes, entries, keys) = (new, found, merged)
        policy.keys = merged
        return policy
    }

    /// An entry states its own length, so one that begins with the bytes of another is that entry.
    private func skip(_ entry: Range<Int>, in reader: inout ByteReader) -> Bool {
        bytes.withUnsafeBytes { reader.skip(ifEqualTo: UnsafeRawBufferPointer(rebasing: $0[entry])) }
    }

    private func decodeKey(at entry: Range<Int>) throws(WireError) -> [[UInt8]: [ObjectAttribute]] {
        try decodeBytes(Array(bytes[entry])) { raw throws(WireError) in
            var (policy, reader): (KeyPolicy, ByteReader) = (KeyPolicy(), ByteReader(raw))
            try policy.readEntry(from: &reader)
            return policy.keys
        }
    }
}
