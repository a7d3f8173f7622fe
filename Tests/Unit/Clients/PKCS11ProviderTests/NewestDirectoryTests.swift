import ClusterModel
import OperationWire
import Testing

@testable import PKCS11Provider

// Which directory counts, told from two at a time.

@Suite struct NewestDirectoryTests {
    private func directory(_ applied: UInt64, _ name: String = "") -> Directory {
        Directory(
            epoch: Directory.epoch(after: 0, applied: applied), clusterName: name, tokenLabel: "",
            tokenSerialNumber: "",
            endpoints: [], mechanisms: [], keys: [])
    }
    private func second(_ number: Int64) -> Instant { Instant(nanoseconds: number * 1_000_000_000) }

    @Test func whoKnowsMoreOfTheLogCountsAndThisMachineWhereBothKnowTheSame() {
        var newest = NewestDirectory()
        #expect(newest.version == 0)
        newest.consider(local: directory(5, "own"), remote: directory(5, "node"), at: second(0))
        #expect(newest.directory?.clusterName == "own")
        newest.consider(local: directory(5, "own"), remote: directory(6, "node"), at: second(1))
        #expect(newest.directory?.clusterName == "node")
        let version = newest.version
        newest.consider(local: directory(5, "own"), remote: directory(6, "node"), at: second(2))
        #expect(newest.version == version)
        newest.consider(local: directory(7, "own"), remote: directory(6, "node"), at: second(3))
        #expect(newest.directory?.clusterName == "own")
    }

    @Test func aHigherLineageCountsHoweverShortItsLogIs() throws {
        func published(_ applied: UInt64, lineage: UInt64?) throws -> Directory {
            var result = directory(applied)
            result.topology = RouteTopology(publisher: 1, nodes: [], lineage: lineage)
            return try Directory(decoding: result.encode())
        }
        let (obsolete, recovered) = (try published(900, lineage: 0), try published(5, lineage: 7))
        var newest = NewestDirectory(obsolete)
        newest.consider(local: obsolete, remote: recovered, at: second(0))
        #expect(newest.directory == recovered)
        newest.consider(local: nil, remote: obsolete, at: second(1))
        #expect(newest.directory == recovered)
        // A node of an earlier version can be compared only by its index.
        newest.consider(local: nil, remote: try published(6, lineage: nil), at: second(2))
        #expect(newest.directory?.epoch == directory(6).epoch)
    }

    @Test func nobodyGoesBackToANodeThatLagsOrIsCutOff() {
        var newest = NewestDirectory(directory(9))
        for time in 0..<1_000 {
            newest.consider(local: nil, remote: directory(8), at: second(Int64(time)))
            newest.consider(local: nil, remote: nil, at: second(Int64(time)))
        }
        #expect(newest.directory == directory(9))
    }

    @Test func aClusterThatWasSetUpAnewIsBelievedOnceItHasGoneOn() {
        var newest = NewestDirectory(directory(900))
        newest.consider(local: directory(3), remote: nil, at: second(0))
        newest.consider(local: directory(4), remote: nil, at: second(10))
        #expect(newest.directory == directory(900))
        newest.consider(local: directory(5), remote: nil, at: second(61))
        #expect(newest.directory == directory(5))
    }
}
