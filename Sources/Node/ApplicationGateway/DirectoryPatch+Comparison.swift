import CProcess
import Glibc
import OperationWire

// Finds the parts that two encoded directories have in common. Any match is correct, because its bytes are equal. A
// match at another entry with similar content only makes the patch longer.

extension DirectoryPatch {
    /// A match is searched for with this many bytes.
    private static let probeBytes: Int = 32
    /// How far from the end of the previous match it is searched for. Entries are smaller than this.
    private static let windowBytes: Int = 128 << 10
    /// Bounds the time that the gateway spends on directories that have little in common.
    private static let searchedBytes: Int = 64 << 20

    /// Nil if the directories differ too much.
    init?(from old: [UInt8], to new: [UInt8]) {
        let found: [Step]? = old.withUnsafeBytes { old in
            new.withUnsafeBytes { Self.steps(from: old, to: $0) }
        }
        guard let found else { return nil }
        self.init(baseEpoch: Directory.epoch(ofEncoded: old), steps: found)
        guard isWithinLimits else { return nil }
    }

    private static func steps(from old: UnsafeRawBufferPointer, to new: UnsafeRawBufferPointer) -> [Step]? {
        guard let oldStart = old.baseAddress, let newStart = new.baseAddress else { return nil }
        var steps: [Step] = []
        var (covered, position, oldPosition, searched): (Int, Int, Int, Int) = (0, 0, 0, 0)

        func search(_ range: Range<Int>) -> Int? {
            let match: UnsafeMutableRawPointer? = memmem(
                oldStart + range.lowerBound, range.count, newStart + position, probeBytes)
            let offset: Int? = match.map { UnsafeRawPointer($0) - oldStart }
            searched += (offset ?? range.upperBound) - range.lowerBound
            return offset
        }

        while position + probeBytes <= new.count {
            guard searched <= searchedBytes, steps.count < stepLimit else { return nil }
            guard
                let match = search(oldPosition..<min(old.count, oldPosition + windowBytes))
                    ?? search(max(0, oldPosition - windowBytes)..<min(old.count, oldPosition + probeBytes))
            else {
                position += probeBytes
                continue
            }
            let length: Int = commonLength(
                oldStart + match, newStart + position, atMost: min(old.count - match, new.count - position))
            steps.append(Step(inserted: Array(new[covered..<position]), copied: match..<match + length))
            position += length
            (covered, oldPosition) = (position, match + length)
        }
        return steps + [Step(inserted: Array(new[covered...]), copied: 0..<0)]
    }

    private static func commonLength(_ one: UnsafeRawPointer, _ other: UnsafeRawPointer, atMost limit: Int)
        -> Int
    {
        var length: Int = 0
        for size in [4_096, 64, 1] {
            while length + size <= limit, memcmp(one + length, other + length, size) == 0 { length += size }
        }
        return length
    }
}
