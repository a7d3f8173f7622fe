import OperationWire
import Testing

@testable import ApplicationGateway

@Suite struct DirectoryPatchTests {
    /// Entries of a certificate's size, with long runs that all of them share.
    static func directory(epoch: UInt64, numbers: some Sequence<UInt64>, relabelled: UInt64 = 0) throws
        -> [UInt8]
    {
        let keys = numbers.map { number in
            let value = (0..<1_000).map { UInt8(truncatingIfNeeded: $0 < 500 ? $0 : $0 * Int(number) / 7) }
            return Directory.Key(
                number: number, objectClass: 1, keyType: 0,
                label: number == relabelled ? "another label" : "object \(number)", identifier: [1],
                length: 0,
                flags: [], attributes: [.init(type: 0x11, value: value)], replicas: [])
        }
        return try Directory(
            epoch: epoch, clusterName: "test", tokenLabel: "test", tokenSerialNumber: "1", endpoints: [],
            mechanisms: [], keys: keys
        ).encode()
    }

    @Test(arguments: [30, 2_000] as [UInt64])
    func aChangeCostsItsOwnSize(count: UInt64) throws {
        let old = try Self.directory(epoch: 1, numbers: 1...count)
        for new in [
            try Self.directory(epoch: 2, numbers: 1...count + 1),
            try Self.directory(epoch: 2, numbers: (1...count).filter { $0 != count / 2 }),
            try Self.directory(epoch: 2, numbers: 2...count + 1, relabelled: count / 3),
        ] {
            let patch = try #require(DirectoryPatch(from: old, to: new))
            let frame = try ApplicationFrame.directoryPatch(patch).encode()
            #expect(frame.count < 2_000)
            let decoded = try Array(frame.dropFirst(4)).withUnsafeBytes { try ApplicationFrame(decoding: $0) }
            #expect(decoded == .directoryPatch(patch))
            #expect(try patch.applied(to: old) == new)
        }
    }

    @Test func directoriesWithLittleInCommonHaveNoPatch() throws {
        let large = try Self.directory(epoch: 2, numbers: 1...2_000)
        #expect(DirectoryPatch(from: try Self.directory(epoch: 1, numbers: 1...3), to: large) == nil)
        #expect(DirectoryPatch(from: [], to: large) == nil)
    }

    @Test func aPatchAppliesOnlyToItsOwnBase() throws {
        let old = try Self.directory(epoch: 1, numbers: 1...9)
        let patch = try #require(DirectoryPatch(from: old, to: try Self.directory(epoch: 2, numbers: 1...10)))
        let (other, shorter) = (try Self.directory(epoch: 3, numbers: 1...9), Array(old.prefix(100)))
        #expect(throws: (any Error).self) { try patch.applied(to: other) }
        #expect(throws: (any Error).self) { try patch.applied(to: shorter) }
    }
}
