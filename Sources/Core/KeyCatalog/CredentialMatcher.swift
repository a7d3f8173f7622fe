import ClusterModel

// Matches search terms against packed card records. A search scans every record, so it works on the bytes of a leaf
// and allocates only for matches.

struct CredentialMatcher {
    /// Folded words that must all occur in the holder, in any order.
    private let words: [[UInt8]]
    /// Folded, without separators.
    private let serial: [UInt8]
    /// `serial` without leading zeros, which decimal serial numbers do not store.
    private let number: [UInt8]

    init(holder: String?, serial written: String?) {
        words = (holder ?? "").split { $0.isWhitespace || $0 == "," }.map { SearchFolding.folded(String($0)) }
        var digits = SearchFolding.folded(
            (written ?? "").filter { !$0.isWhitespace && !":-=\"".contains($0) })
        if digits.count > 2, digits.starts(with: "0x".utf8) { digits.removeFirst(2) }
        // Separators alone match nothing.
        if digits.isEmpty { digits = Array((written ?? "").utf8) }
        serial = digits
        number = Array(digits.drop { $0 == UInt8(ascii: "0") })
    }

    /// The matching records of a leaf, in order.
    func records(in leaf: CredentialLeaf) -> [ArraySlice<UInt8>] {
        var found: [ArraySlice<UInt8>] = []
        let table = SearchFolding.table
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 2 * CredentialLimits.holderBytes) { scratch in
            leaf.bytes.withUnsafeBufferPointer { bytes in
                var offset = 1
                while offset < bytes.count {
                    let keyEnd = offset + 1 + Int(bytes[offset])
                    let body = CredentialRecord.body(bytes, lengthAt: keyEnd)
                    if matchesSerial(UnsafeBufferPointer(rebasing: bytes[offset + 3..<keyEnd]), scratch),
                        matchesHolder(UnsafeBufferPointer(rebasing: bytes[body]), scratch, table)
                    {
                        found.append(leaf.bytes[offset..<body.upperBound])
                    }
                    offset = body.upperBound
                }
            }
        }
        return found
    }

    @inline(__always)
    private func matchesSerial(
        _ text: UnsafeBufferPointer<UInt8>, _ scratch: UnsafeMutableBufferPointer<UInt8>
    ) -> Bool {
        guard !serial.isEmpty else { return true }
        var count = 0
        for byte in text where byte != UInt8(ascii: "-") {
            scratch[count] = byte &- 0x41 < 26 ? byte | 0x20 : byte
            count &+= 1
        }
        return Self.contains(count == number.count ? number : serial, in: scratch, count)
    }

    @inline(__always)
    private func matchesHolder(
        _ body: UnsafeBufferPointer<UInt8>, _ scratch: UnsafeMutableBufferPointer<UInt8>, _ table: [UInt32]
    ) -> Bool {
        guard !words.isEmpty else { return true }
        let count = SearchFolding.fold(CredentialRecord.holder(inBody: body), into: scratch, table)
        for word in words where !Self.contains(word, in: scratch, count) { return false }
        return true
    }

    @inline(__always)
    private static func contains(_ part: [UInt8], in text: UnsafeMutableBufferPointer<UInt8>, _ count: Int)
        -> Bool
    {
        guard let first = part.first else { return true }
        var start = 0
        let last = count - part.count
        while start <= last {
            if text[start] == first {
                var index = 1
                while index < part.count, text[start &+ index] == part[index] { index &+= 1 }
                if index == part.count { return true }
            }
            start &+= 1
        }
        return false
    }
}
