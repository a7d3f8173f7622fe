// What a provider states about itself for the application list. It is only displayed, and grants nothing.

import ClusterModel

package struct ProviderReport: Hashable, Sendable {
    package static let failureLimit = 8
    private static let nameBytes = 32

    package var version: String
    package var failures: [FailedCall]
    /// The failed calls since the previous report that no token host has counted.
    package var uncountedErrors: UInt32
    /// On all routes, including those that are gone.
    package var failovers: UInt64 = 0
    package var slot = Partition.defaultSlot

    package init(version: String, failures: [FailedCall] = [], uncountedErrors: UInt32 = 0) {
        self.version = version.logText(limit: Self.nameBytes)
        self.failures = failures.suffix(Self.failureLimit)
        self.uncountedErrors = uncountedErrors
    }

    init(from reader: inout ByteReader) throws(WireError) {
        self.init(version: try reader.text(limit: Self.nameBytes), uncountedErrors: try reader.uint32())
        failovers = try reader.uint64()
        slot = try reader.uint32()
        for _ in 0..<(try reader.count(limit: Self.failureLimit)) {
            var failure = FailedCall(
                function: try reader.text(limit: Self.nameBytes), returnValue: try reader.uint64(),
                reason: try reader.text(limit: FailedCall.reasonBytes))
            failure.ageSeconds = try reader.uint32()
            failures.append(failure)
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(version)
        writer.write(uncountedErrors)
        writer.write(failovers)
        writer.write(slot)
        writer.write(UInt32(failures.count))
        for failure in failures {
            writer.write(failure.function)
            writer.write(failure.returnValue)
            writer.write(failure.reason)
            writer.write(failure.ageSeconds)
        }
    }
}
