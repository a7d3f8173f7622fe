import ClusterModel
import LogModel
import Testing
import WireFormat

@testable import EtcdLog
@testable import NodeCore

// What only the etcd engine has to withstand.

@Suite struct EtcdEngineTests {
    let test = EngineCluster(.etcd, nodes: 2)

    @Test func oneOfTwoNodesGeneratesKeys() {
        let survivor = test.follower
        test.cluster.crash(test.leader)
        test.generate(through: survivor)
        test.verify()
    }

    @Test func aChangeWaitsForTheLongLeaseOfACrashedLeader() {
        useLongLeases()
        let survivor = test.follower
        test.cluster.crash(test.leader)
        let count = test.acknowledged.count
        _ = test.beginWrite(through: survivor)
        test.wait("the write") { test.acknowledged.count > count }
    }

    @Test(arguments: [false, true]) func aReadDoesNotWaitForTheLeaseOfAFailedLeader(isPaused: Bool) {
        useLongLeases()
        let (leader, survivor) = (test.leader, test.follower)
        test.etcd.stallsWatches = true
        test.write(through: leader)
        if isPaused { test.cluster.paused = [leader] } else { test.cluster.crash(leader) }
        let read = test.beginRead(through: survivor)
        guard case .catalog? = test.cluster.reply(read, of: survivor) else {
            Issue.record("the read has failed")
            return
        }
        #expect(test.cluster.nodes[survivor]?.node.log.leader == leader)
        test.heal()
        test.verify()
    }

    @Test func aFollowerThatMissedAMigrationConfirmsNoReadFromEtcd() {
        let test = EngineCluster(.etcd)
        let (migration, follower) = (test.prepareMigration(), test.follower)
        test.cluster.paused = [follower]
        #expect(test.ask(migration, of: test.leader) == .done)
        test.cluster.run(milliseconds: 500)
        test.write(through: test.leader)
        test.cluster.loses = { $0.to == follower }
        test.cluster.paused = []
        test.beginRead(through: follower)
        test.cluster.run(milliseconds: 500)
        test.cluster.loses = nil
        test.verify()
    }

    @Test(arguments: [false, true]) func onlyARenewedLeaseOccupiesThePrefix(isRenewed: Bool) {
        useLongLeases()
        let successor = EngineCluster(.builtin)
        let migration = successor.prepareMigration()
        successor.etcd.restore(test.etcd.contents)
        #expect(successor.ask(migration, of: successor.leader) == .done)
        for _ in 0..<45 {
            // A restore restarts the leases.
            if isRenewed { successor.etcd.restore(test.etcd.contents) }
            successor.cluster.run(milliseconds: 1_000)
        }
        guard isRenewed else { return successor.verify() }
        successor.cluster.run(milliseconds: 15_000)
        #expect(successor.ids.allSatisfy { successor.outage(on: $0) == Problem.occupied })
    }

    /// Elects a leader whose lease lasts 12 s.
    private func useLongLeases() {
        test.etcd.shortestLease = 12_000
        test.cluster.crash(test.leader)
        test.cluster.run(milliseconds: 4_000)
        test.heal()
        test.verify()
    }

    @Test func anIdleClusterWritesNothing() {
        test.cluster.run(milliseconds: 2_000)
        let before = test.etcd.bytesWritten
        test.cluster.run(milliseconds: 25_000)
        #expect(test.etcd.bytesWritten == before)
    }

    @Test func snapshotsReplaceTheLog() {
        test.write(60, through: test.leader)
        test.verify()
        #expect(test.etcd.keys(in: .folder("log")).count < 60)
        #expect(test.etcd.keys(in: .folder("snapshots")).count == 1)
    }

    @Test(arguments: [false, true]) func followersKeepUpWithoutAWorkingWatch(isCompacted: Bool) {
        (test.etcd.stallsWatches, test.etcd.compactsAtOnce) = (true, isCompacted)
        for _ in 0..<2 {
            test.write(3, through: test.leader)
            test.verify()
        }
    }

    @Test(arguments: ["connection refused", "database space exceeded"])
    func changesFailWithTheReasonAndResume(reason: String) {
        let leader = test.leader
        if reason.hasPrefix("database") {
            test.etcd.isFull = true
        } else {
            test.etcd.unreachableFrom = Set(test.ids)
        }
        #expect(
            test.cluster.reply(test.beginWrite(through: leader), of: leader)
                == .refused(.outcomeUnknown(cause: .controlPlaneUnavailable(reason))))
        test.etcd.isFull = false
        test.heal()
        test.verify()
        test.write(through: leader)
    }

    @Test(arguments: [false, true]) func aRestoredEtcdIsRewrittenOnceAllVotersAreBack(isEmpty: Bool) {
        let snapshot = isEmpty ? ModelEtcd.Contents() : test.etcd.contents
        let (leader, follower) = (test.leader, test.follower)
        test.generate(through: leader)
        test.cluster.crash(follower)
        test.generate(through: leader)
        test.cluster.crash(leader)
        test.etcd.restore(snapshot)
        test.cluster.restart(follower)
        test.cluster.run(milliseconds: 5_000)
        #expect(test.outage(on: follower) == Problem.waiting(for: [leader], hasLostEntries: true))
        test.heal()
        test.verify()
        test.generate(through: follower)
        test.verify()
    }

    @Test func aRunningLeaderNoticesARestore() {
        let snapshot = test.etcd.contents
        for _ in 0..<2 {
            test.generate(through: test.leader)
            test.etcd.restore(snapshot)
            test.beginGeneration(through: test.leader)
            test.verify()
        }
    }

    @Test func aNodeAsOldAsTheRestoredEtcdReusesNoLabelAndIsStoppedByANewerOne() {
        let (leader, stale) = (test.leader, test.follower)
        test.cluster.crash(stale)
        let snapshot = test.etcd.contents
        test.generate(through: leader)
        test.cluster.crash(leader)
        test.etcd.restore(snapshot)
        test.cluster.restart(stale)
        test.generate(through: stale)
        #expect(Set(test.labels).count == 2)
        test.heal()
        test.wait("the conflict") { test.ids.allSatisfy { test.outage(on: $0) == Problem.diverged } }
    }

    @Test func aNodeThatLosesItsDiskAfterMigrationsDoesNotVote() {
        let test = EngineCluster(.builtin)
        for _ in 0..<2 {
            #expect(test.ask(test.prepareMigration(), of: test.leader) == .done)
            test.verify()
        }
        let follower = test.follower
        test.cluster.loses = {
            if case .controlPlane = $0.message { false } else { $0.to == follower }
        }
        test.wipe(follower)
        test.wait("the switch") { test.cluster.nodes[follower]?.node.controlPlane.epoch == 2 }
        #expect(test.cluster.nodes[follower]?.node.log.condition.rejoin == .demotion)
        test.cluster.loses = nil
        test.verify()
    }

    @Test func damagedValuesAreRejectedOrYieldConsecutiveEntries() {
        test.write(through: test.leader)
        let values = test.etcd.contents.keys.mapValues(\.value)
        var generator = SeededGenerator(seed: 1)
        var (rejected, gaps) = (0, 0)
        for key in values.keys.sorted() where !key.hasPrefix("snapshots/") {
            for _ in 0..<100 {
                var bytes = values[key] ?? []
                bytes[Int.random(in: bytes.indices, using: &generator)] = .random(
                    in: 0...255, using: &generator)
                if PrefixState(values.merging([key: bytes]) { $1 }, revision: 0) == nil { rejected += 1 }
                guard let batch = try? CBORDecoder.decode(Batch.self, from: bytes) else { continue }
                let end = LogPosition(index: LogIndex(40), term: batch.term)
                if batch.entries(after: end)?.first?.index ?? end.index.next != end.index.next { gaps += 1 }
            }
        }
        #expect(rejected > 0 && gaps == 0)
    }

    @Test func foreignDataIsLeftAlone() {
        test.etcd.contents.keys[Key.head] = (Array("other".utf8), 0)
        let before = test.etcd.bytesWritten
        test.cluster.run(milliseconds: 4_000)
        #expect(test.outage(on: NodeID(1)) == Problem.invalid && test.etcd.bytesWritten == before)
    }
}
