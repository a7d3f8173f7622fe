import ClusterModel

// A change to one object alters a few places of an encoded directory: its checksum, its epoch, the number of entries
// and the entry itself. A node sends only these to a provider that has the previous directory.

/// Turns one encoded directory into the next.
package struct DirectoryPatch: Hashable, Sendable {
    /// New bytes, followed by a range of the previous directory.
    package struct Step: Hashable, Sendable {
        package var inserted: [UInt8]
        package var copied: Range<Int>

        package init(inserted: [UInt8], copied: Range<Int>) {
            self.inserted = inserted
            self.copied = copied
        }
    }

    /// A larger change is sent as a whole directory. Both limits keep a patch within one frame.
    package static let insertedBytes: Int = 128 << 10
    package static let stepLimit: Int = 2_048

    /// The epoch of the directory that it applies to.
    package var baseEpoch: UInt64
    package var steps: [Step]

    package init(baseEpoch: UInt64, steps: [Step]) {
        self.baseEpoch = baseEpoch
        self.steps = steps
    }

    /// - Throws: If the patch belongs to another directory, or if the result would be too large.
    package func applied(to base: [UInt8]) throws(WireError) -> [UInt8] {
        guard Directory.epoch(ofEncoded: base) == baseEpoch,
            steps.allSatisfy({ $0.copied.upperBound <= base.count })
        else { throw .wrongFormat }
        let length: Int = steps.reduce(0) { $0 + $1.inserted.count + $1.copied.count }
        guard length <= ApplicationLinkLimits.directoryBytes else { throw .tooLarge }
        var result: [UInt8] = []
        result.reserveCapacity(length)
        for step in steps {
            result += step.inserted
            result += base[step.copied]
        }
        return result
    }

    func encode(into writer: inout ByteWriter) throws(WireError) {
        guard isWithinLimits else { throw .tooLarge }
        writer.write(baseEpoch)
        writer.write(UInt32(steps.count))
        for step in steps {
            writer.write(step.inserted)
            writer.write(UInt32(clamping: step.copied.lowerBound))
            writer.write(UInt32(clamping: step.copied.count))
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        baseEpoch = try reader.uint64()
        steps = []
        for _ in 0..<(try reader.count(limit: Self.stepLimit, elementBytes: 12)) {
            let inserted: [UInt8] = try reader.bytes(limit: Self.insertedBytes)
            let start: Int = Int(try reader.uint32())
            steps.append(Step(inserted: inserted, copied: start..<start + Int(try reader.uint32())))
        }
        guard isWithinLimits else { throw .tooLarge }
    }

    package var isWithinLimits: Bool {
        steps.count <= Self.stepLimit && steps.reduce(0) { $0 + $1.inserted.count } <= Self.insertedBytes
    }
}
