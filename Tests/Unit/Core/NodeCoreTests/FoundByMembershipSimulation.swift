import ClusterModel
import Gossip
import KeyCatalog
import Raft
import Testing

@testable import NodeCore

// Bugs that the cluster simulator found once members came and went in it, each as the shortest scenario.

@Suite struct FoundByMembershipSimulation {
    private static let founders = [1, 2, 3].map { NodeID($0) }
    private let four = NodeID(4)

    private func record(_ id: NodeID) -> NodeRecord {
        NodeRecord(id: id, peerAddress: "10.0.0.\(id):7100", apiAddress: "https://10.0.0.\(id):7200")
    }

    private func ask(_ cluster: TestCluster, _ request: ClientRequest, of id: NodeID) -> ClientReply? {
        cluster.reply(cluster.ask(request, of: id), of: id)
    }

    private func forget(_ id: NodeID, _ cluster: TestCluster) {
        cluster.crash(id)
        var disk = ModelDisk()
        disk.hardState = RecoveryPlan.startingOver().state.hardState
        cluster.nodes[id]?.disk = disk
        cluster.forgetful.insert(id)
        cluster.restart(id)
    }

    /// The row of the members had the records of those who left in the order of a dictionary, which is another one on
    /// every node.
    @Test func whoLeftIsRememberedInTheSameOrderEverywhere() {
        let ids = (1...40).map { NodeID($0) }
        let rows = [ids, ids.reversed()].map { order in
            var catalog = Catalog()
            var changes: [RowChange] = []
            for (position, id) in order.enumerated() {
                _ = catalog.apply(
                    .registerNode(record(id)), term: Term(1), index: LogIndex(UInt64(position + 1)),
                    changes: &changes)
            }
            changes = []
            let members = Membership(voters: [ids[0]], learners: [], index: LogIndex(50))
            catalog.apply(members, changes: &changes)
            return changes
        }
        #expect(rows[0] == rows[1])
    }

    /// Nobody's file names a node that joined later; once it was forgotten, what it said was thrown away.
    @Test func aNodeThatJoinedAndWasRemovedWhileItWasDownIsToldSo() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        cluster.join(four)
        #expect(ask(cluster, .addNode(record(four)), of: leader) == .done)
        cluster.run { cluster.nodes[self.four]?.node.catalog.membership != nil }
        #expect(ask(cluster, .promoteNode(four), of: leader) == .done)
        cluster.crash(four)
        #expect(ask(cluster, .removeNode(four), of: leader) == .done)
        cluster.restart(four)
        #expect(cluster.run(until: { cluster.nodes[self.four]?.node.isRemoved == true }))
    }

    /// Its log was longer than that of the others, and its last members, which nobody had agreed to, had the node among
    /// them, so that it believed nobody.
    @Test func aFormerLeaderIsToldOfItsRemovalWhateverItHadNotCommitted() throws {
        let cluster = TestCluster.ready()
        let former = try #require(cluster.leader)
        cluster.join(four)
        #expect(ask(cluster, .addNode(record(four)), of: former) == .done)
        cluster.run { cluster.nodes[self.four]?.node.catalog.membership != nil }
        for id in Self.founders + [four] where id != former {
            cluster.cut.formUnion([[former, id], [id, former]])
        }
        for number in 1...40 as ClosedRange<UInt64> {
            _ = cluster.ask(.change(.noteTransfer(RequestID(high: 1, low: number))), of: former)
        }
        _ = cluster.ask(.removeNode(four), of: former)
        cluster.run(milliseconds: 100)
        let cutOff = try #require(cluster.nodes[former]?.node)
        #expect(!cutOff.raft.configuration.isMember(four))
        let others = Self.founders.filter { $0 != former }
        #expect(cluster.run(until: { cluster.leader.map(others.contains) == true }))
        let leader = try #require(cluster.leader)
        #expect(ask(cluster, .removeNode(former), of: leader) == .done)
        cluster.cut = []
        #expect(cluster.run(until: { cluster.nodes[former]?.node.isRemoved == true }, atMost: 10_000))
    }

    /// A learner never campaigns, so it was told only once, and that message may be lost.
    @Test func aLearnerThatWasRemovedWhileItWasDownIsToldSo() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        cluster.join(four)
        #expect(ask(cluster, .addNode(record(four)), of: leader) == .done)
        cluster.run { cluster.nodes[self.four]?.node.catalog.membership != nil }
        cluster.crash(four)
        #expect(ask(cluster, .removeNode(four), of: leader) == .done)
        cluster.restart(four)
        #expect(cluster.run(until: { cluster.nodes[self.four]?.node.isRemoved == true }))
    }

    /// It lacks few entries when there are few, and has a link; it made a majority that could not be reached.
    @Test func aLearnerThatSaysNothingIsNotPromoted() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        cluster.join(four)
        for id in Self.founders { cluster.cut.insert([four, id]) }
        #expect(ask(cluster, .addNode(record(four)), of: leader) == .done)
        cluster.run(milliseconds: 3_000)
        guard case .refused(.nodeLagging(four, _))? = ask(cluster, .promoteNode(four), of: leader) else {
            Issue.record("a node that nobody hears was promoted")
            return
        }
        #expect(cluster.nodes[leader]?.node.voters == Self.founders)
    }

    /// With it gone, the two that were left had no majority, since one of them had lost its votes.
    @Test func noVoterIsRemovedWhileAnotherOneSaysNothing() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        let silent = try #require(Self.founders.first { $0 != leader })
        let well = try #require(Self.founders.last { $0 != leader })
        cluster.cut.insert([silent, leader])
        cluster.run(milliseconds: 3_000)
        guard case .refused(.quorumAtRisk)? = ask(cluster, .removeNode(well), of: leader) else {
            Issue.record("a voter was removed whom the majority needs")
            return
        }
    }

    /// The repair of a node that has lost its votes made a voter of it, whatever it had been.
    @Test func aLearnerThatHasLostItsVotesDoesNotBecomeAVoter() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        cluster.join(four)
        #expect(ask(cluster, .addNode(record(four)), of: leader) == .done)
        cluster.run { cluster.nodes[self.four]?.node.catalog.membership != nil }
        forget(four, cluster)
        #expect(cluster.run(until: { cluster.nodes[self.four]?.node.catalog.membership != nil }))
        cluster.run(milliseconds: 5_000)
        #expect(cluster.nodes[leader]?.node.raft.configuration.learners == [four])
        #expect(ask(cluster, .promoteNode(four), of: leader) == .done)
        #expect(cluster.run(until: { cluster.nodes[self.four]?.node.raft.isUnderRepair == false }))
    }

    /// Raft's dissertation §4.1: the follower's list of members may be older than the leader.
    @Test func aNodeTakesEntriesFromALeaderThatItDoesNotKnow() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        let away = try #require(Self.founders.first { $0 != leader })
        cluster.crash(away)
        cluster.join(four)
        #expect(ask(cluster, .addNode(record(four)), of: leader) == .done)
        cluster.run { cluster.nodes[self.four]?.node.catalog.membership != nil }
        #expect(ask(cluster, .promoteNode(four), of: leader) == .done)
        #expect(ask(cluster, .transferLeadership(to: four), of: leader) == .done)
        for id in Self.founders where id != away { cluster.cut.insert([id, away]) }
        for id in Self.founders where id != away { cluster.cut.insert([away, id]) }
        cluster.restart(away)
        #expect(cluster.run(until: { cluster.nodes[away]?.node.voters.contains(self.four) == true }))
    }

    /// It has not led for long enough to miss anybody; counting those whom it had not heard, it removed the only other
    /// voter that was well (simulator, seed 3732).
    @Test func aFreshLeaderCountsNobodyWhomItHasNotHeard() throws {
        let cluster = TestCluster.ready()
        let old = try #require(cluster.leader)
        let next = try #require(Self.founders.first { $0 != old })
        let silent = try #require(Self.founders.last { $0 != old })
        cluster.cut.insert([silent, next])
        #expect(ask(cluster, .transferLeadership(to: next), of: old) == .done)
        guard case .refused(.quorumAtRisk)? = ask(cluster, .removeNode(old), of: next) else {
            Issue.record("a voter was removed whom the majority needs")
            return
        }
    }

    /// The leader had just heard it, over the link that broke when it crashed (simulator, seed 5556).
    @Test func aVoterThatComesBackWithoutItsVotesIsNotCountedForWhatItSaidBefore() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        let silent = try #require(Self.founders.first { $0 != leader })
        let well = try #require(Self.founders.last { $0 != leader })
        forget(silent, cluster)
        cluster.run(milliseconds: 2)
        _ = ask(cluster, .removeNode(well), of: leader)
        // Refused, or done when it was repaired first: the cluster goes on.
        #expect(cluster.run(until: { cluster.nodes[silent]?.node.raft.isUnderRepair == false }))
        guard case .catalog? = ask(cluster, .readCatalog, of: silent) else {
            Issue.record("no majority is left")
            return
        }
    }

    /// The leader had not noticed the crash and made the learner the second of two voters (simulator, seed 810210).
    @Test func aLearnerIsNotPromotedForWhatItSaidBeforeTheRequest() throws {
        let cluster = TestCluster.ready(nodes: 1)
        let leader = try #require(cluster.leader)
        cluster.join(four)
        #expect(ask(cluster, .addNode(record(four)), of: leader) == .done)
        cluster.run(milliseconds: 3_000)
        cluster.cut.insert([four, leader])
        #expect(ask(cluster, .promoteNode(four), of: leader) == .refused(.nodeLagging(four, behind: 0)))
        #expect(cluster.nodes[leader]?.node.voters == [leader])
        cluster.cut = []
        cluster.run(milliseconds: 1_000)
        #expect(ask(cluster, .promoteNode(four), of: leader) == .done)
    }

    @Test func aRemovalCountsNoVoterForWhatItSaidBeforeTheRequest() throws {
        let cluster = TestCluster.ready()
        let leader = try #require(cluster.leader)
        let silent = try #require(Self.founders.first { $0 != leader })
        let well = try #require(Self.founders.last { $0 != leader })
        cluster.cut.insert([silent, leader])
        let reply = ask(cluster, .removeNode(well), of: leader)
        #expect(reply == .refused(.quorumAtRisk(reachable: 1, voters: 2)))
        #expect(cluster.nodes[leader]?.node.voters == Self.founders)
    }

    /// A new node that had been promoted while it applied what was before it took itself for removed and gave no vote,
    /// which the only other node that was left needed (simulator, seeds 61727 and 81442).
    @Test func aNewNodeThatAppliesWhatWasBeforeItIsNotOut() {
        var catalog = Catalog()
        var changes: [RowChange] = []
        catalog.apply(
            Membership(voters: [NodeID(1), NodeID(2)], learners: [], index: LogIndex(5)), changes: &changes)
        let state = RecoveredState(
            hardState: HardState(term: Term(1), commitIndex: LogIndex(5)), entries: [],
            snapshot: SnapshotMetadata(
                lastIndex: LogIndex(5), lastTerm: Term(1),
                configuration: VoterConfiguration(voters: [NodeID(1), NodeID(2)])),
            initialConfiguration: VoterConfiguration(voters: []))
        let raft = Consensus(id: four, recovered: state, appliedIndex: LogIndex(5), seed: 1)
        let node = Node(
            settings: NodeSettings(id: four, voters: [], endpoints: []), raft: raft, catalog: catalog,
            appliedIndex: LogIndex(5), incarnation: Incarnation(1), seed: 1,
            at: Moment(now: .origin, wallClock: 0))
        #expect(!node.isRemoved)
    }

    /// Its rows said that it was out, and its log, not applied yet, that it votes: it got no ticks, so the only node
    /// with the latest entries never campaigned (simulator, seed 3764).
    @Test func aNodeThatItsLogHasAddedAgainIsNotOut() throws {
        let two = Self.founders.last ?? four
        var catalog = Catalog()
        var changes: [RowChange] = []
        catalog.apply(
            Membership(voters: [NodeID(1), two], learners: [], index: LogIndex(3)), changes: &changes)
        catalog.apply(
            Membership(voters: [NodeID(1)], learners: [], index: LogIndex(5)), changes: &changes)
        func node(_ log: [LogEntry]) -> Node {
            let state = RecoveredState(
                hardState: HardState(term: Term(1), commitIndex: LogIndex(5)), entries: log,
                snapshot: SnapshotMetadata(
                    lastIndex: LogIndex(5), lastTerm: Term(1),
                    configuration: VoterConfiguration(voters: [NodeID(1)])),
                initialConfiguration: VoterConfiguration(voters: []))
            let raft = Consensus(id: two, recovered: state, appliedIndex: LogIndex(5), seed: 1)
            return Node(
                settings: NodeSettings(id: two, voters: [], endpoints: []), raft: raft, catalog: catalog,
                appliedIndex: LogIndex(5), incarnation: Incarnation(1), seed: 1,
                at: Moment(now: .origin, wallClock: 0))
        }
        #expect(node([]).isRemoved)
        let added = VoterConfiguration(voters: [NodeID(1), two])
        var back = node([LogEntry(term: Term(1), index: LogIndex(6), payload: .configuration(added))])
        #expect(!back.isRemoved)
        var effects = NodeEffects()
        for tick in 1...40 {
            let moment = Moment(now: Instant(nanoseconds: Int64(tick) * 25_000_000), wallClock: 0)
            back.step(.tick, at: moment, into: &effects)
        }
        let campaigns = effects.send.contains { envelope in
            if case .raft(.preVoteRequest) = envelope.message { envelope.to == NodeID(1) } else { false }
        }
        #expect(campaigns)
    }
}
