import ClusterModel
import Glibc
import KeyCatalog
import LogModel
import TestSelection
import Testing

@testable import NodeCore

// The contract of `ReplicatedLog`. Every test runs on both engines; `EngineCluster` checks the invariants.

private let engines: [ControlPlane.Engine] = [.builtin, .etcd]
private let seedCount = getenv("HSMCLUSTER_CONTRACT_SEEDS").flatMap { UInt64(String(cString: $0)) }
private let seeds = seedCount.map { Array(1...$0) } ?? TestSelection.cases(1...UInt64(3), first: 1)

@Suite struct LogContractTests {
    @Test(arguments: engines) func concurrentChangesSurviveAPowerFailure(engine: ControlPlane.Engine) {
        let test = EngineCluster(engine)
        for id in test.ids + test.ids + test.ids { test.beginWrite(through: id) }
        test.wait("all writes") { test.acknowledged.count == 9 }
        for id in test.ids { test.cluster.crash(id, powerCut: true) }
        test.heal()
        test.verify()
    }

    @Test(arguments: engines) func aRequestOutlivesTheLeader(engine: ControlPlane.Engine) {
        let test = EngineCluster(engine)
        let follower = test.follower
        test.cluster.crash(test.leader)
        test.generate(through: follower)
        test.heal()
        test.verify()
    }

    @Test(arguments: engines, TestSelection.sample([3, 20, 45] as [Int64]))
    func aLeaderPausedDuringAGenerationCannotCommitOrServeStaleReads(
        engine: ControlPlane.Engine, delay: Int64
    ) {
        let test = EngineCluster(engine)
        let (leader, follower) = (test.leader, test.follower)
        test.beginGeneration(through: leader)
        test.cluster.run(milliseconds: delay)
        test.cluster.paused = [leader]
        test.beginWrite(through: leader)
        test.generate(through: follower)
        test.beginRead(through: leader)
        test.heal()
        test.wait("both keys") { test.labels.count == 2 }
        test.verify()
    }

    @Test(arguments: engines) func anIsolatedLeaderAcknowledgesNothing(engine: ControlPlane.Engine) {
        let test = EngineCluster(engine)
        let (leader, follower) = (test.leader, test.follower)
        test.isolate(leader)
        _ = test.cluster.reply(test.beginWrite(through: leader), of: leader)
        #expect(test.acknowledged.isEmpty)
        test.write(through: follower)
        test.beginRead(through: leader)
        test.cluster.run(milliseconds: 100)
        test.heal()
        test.verify()
    }

    @Test(arguments: engines) func leadershipGoesToTheNamedNode(engine: ControlPlane.Engine) {
        let test = EngineCluster(engine)
        for target in test.ids.reversed() {
            let reply = test.ask(.transferLeadership(to: target), of: NodeID(1))
            #expect(reply == .done && test.leader == target)
            test.verify()
        }
    }

    @Test(arguments: engines) func nodesCatchUpFromASnapshotAndAfterDiskLoss(engine: ControlPlane.Engine) {
        let test = EngineCluster(engine)
        let follower = test.follower
        test.cluster.crash(follower)
        test.cluster.nodes[follower]?.disk.installations = 0
        test.write(60, through: test.leader)
        test.heal()
        test.verify()
        #expect(test.cluster.nodes[follower]?.disk.installations == 1)
        test.wipe(test.leader)
        test.verify()
    }

    @Test(arguments: engines) func aNewMemberReplacesTheLeader(engine: ControlPlane.Engine) {
        let test = EngineCluster(engine)
        let (new, leader) = (NodeID(4), test.leader)
        test.cluster.join(new)
        let record = NodeRecord(id: new, peerAddress: "10.0.0.4:7100", apiAddress: "https://10.0.0.4:7200")
        for request: ClientRequest in [.addNode(record), .promoteNode(new), .removeNode(leader)] {
            #expect(test.ask(request, of: test.follower) == .done)
            test.cluster.run(milliseconds: 1_500)
        }
        #expect(test.ask(.readCatalog, of: leader) == .refused(.nodeRemoved))
        test.cluster.crash(leader)
        test.write(through: new)
        test.verify()
    }

    @Test(arguments: engines) func aLeaderWithAFullDiskIsReplaced(engine: ControlPlane.Engine) {
        let test = EngineCluster(engine)
        let leader = test.leader
        test.cluster.post(.storageImpeded(true), to: leader)
        test.write(through: leader)
        #expect(test.leader != leader)
        test.cluster.post(.storageImpeded(false), to: leader)
        test.verify()
    }

    @Test(arguments: engines) func aNodeThatMissesAMigrationFollowsIt(engine: ControlPlane.Engine) {
        let test = EngineCluster(engine)
        let migration = test.prepareMigration()
        test.isolate(test.follower)
        test.write(through: test.leader)
        #expect(test.ask(migration, of: test.leader) == .done)
        test.cluster.run(milliseconds: 500)
        for id in test.ids { test.cluster.crash(id, powerCut: true) }
        test.heal()
        if engine == .etcd { test.etcd.unreachableFrom = Set(test.ids) }
        test.verify()
        test.wipe(test.follower)
        test.verify()
        #expect(test.running.allSatisfy { $0.controlPlane.engine != engine })
    }

    @Test(arguments: engines) func aMigrationNeedsAllMembers(engine: ControlPlane.Engine) {
        let test = EngineCluster(engine)
        let (migration, follower) = (test.prepareMigration(), test.follower)
        test.cluster.crash(follower)
        let reason = "node \(follower) is not reachable; start it or remove it"
        #expect(test.ask(migration, of: test.leader) == .refused(.migrationBlocked(reason)))
    }

    @Test(arguments: engines, seeds) func randomFaultsAndMigrationsLoseNothing(
        engine: ControlPlane.Engine, seed: UInt64
    ) {
        let test = EngineCluster(engine, seed: seed)
        var generator = SeededGenerator(seed: seed)
        func draw(_ limit: Int) -> Int { Int(generator.next() % UInt64(limit)) }
        for _ in 0..<6 {
            if draw(2) == 0 { _ = test.cluster.ask(test.prepareMigration(), of: test.ids[draw(3)]) }
            test.etcd.faultRate = [0, 10, 30][draw(3)]
            test.beginGeneration(through: test.ids[draw(3)])
            for step in 0..<8 {
                test.beginWrite(through: test.ids[draw(3)])
                test.beginRead(through: test.ids[draw(3)])
                test.cluster.run(milliseconds: Int64(draw([10, 10, 300, 2_500][step % 4])))
                let victim = (draw(2) == 0 ? test.cluster.leader : nil) ?? test.ids[draw(3)]
                switch draw(8) {
                case 0: test.cluster.crash(victim, powerCut: draw(2) == 0)
                case 1: test.cluster.paused.insert(victim)
                case 2: test.isolate(victim)
                case 3, 4: test.heal()
                default: break
                }
            }
            test.heal()
            test.verify()
        }
        #expect(test.acknowledged.count > 5)
    }
}
