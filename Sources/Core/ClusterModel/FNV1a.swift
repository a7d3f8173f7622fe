// A checksum against mistakes and damage, where nobody would gain by forging: one multiplication a byte, and the same
// on every machine (Fowler, Noll and Vo; RFC 9923).

/// FNV-1a with 64 bits. A value; bytes may be added piece by piece.
package struct FNV1a: Hashable, Sendable {
    /// The hash of what was added so far.
    package private(set) var value: UInt64 = 0xCBF2_9CE4_8422_2325

    private static let prime: UInt64 = 0x100_0000_01B3

    package init() {}

    /// Adds bytes behind those before.
    package mutating func add(_ bytes: some Sequence<UInt8>) {
        let isDone: Void? = bytes.withContiguousStorageIfAvailable { buffer in
            for byte in buffer { value = (value ^ UInt64(byte)) &* Self.prime }
        }
        guard isDone == nil else { return }
        for byte in bytes { value = (value ^ UInt64(byte)) &* Self.prime }
    }

    /// The results of adding one unchanged run of bytes to different hashes.
    package struct Cache: Sendable {
        fileprivate var offsets: [UInt8: UInt64] = [:]
        package init() {}
    }

    /// Adds bytes in constant time if they were added before to a hash with the same lowest byte. XOR changes only
    /// that byte, and the higher ones never affect it, so n bytes turn h into h * prime^n + offset(lowest byte of h).
    package mutating func add(_ bytes: [UInt8], cache: inout Cache) {
        let lowest = UInt8(truncatingIfNeeded: value)
        var (product, square) = (value, Self.prime)
        for bit in 0..<Int.bitWidth {
            if bytes.count >> bit & 1 == 1 { product &*= square }
            square &*= square
        }
        if let offset = cache.offsets[lowest] {
            value = product &+ offset
        } else {
            add(bytes)
            cache.offsets[lowest] = value &- product
        }
    }

    package static func hash(_ bytes: some Sequence<UInt8>) -> UInt64 {
        var hash = FNV1a()
        hash.add(bytes)
        return hash.value
    }
}
