import ClusterModel
import KeyCatalog
import Raft
import Testing

@testable import NodeCore

// Rolling upgrades: what a member is too old for is not proposed, and works once it is upgraded.

@Suite struct VersionTests {
    private let endpoint = TestCluster.endpointNames[0]

    private func ask(_ cluster: TestCluster, _ request: ClientRequest, of id: NodeID) -> ClientReply? {
        cluster.reply(cluster.ask(request, of: id), of: id)
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func aCommandWaitsUntilAllMembersKnowIt(number: UInt64) throws {
        let old = NodeID(number)
        let earlier = CatalogCommand.drainEndpoint(endpoint).version - 1
        let cluster = TestCluster.ready()
        cluster.adjust = { if $0.id == old { $0.commandVersion = earlier } }
        cluster.crash(old)
        cluster.restart(old)
        let isHeard = cluster.run(until: {
            let leader = cluster.leader.flatMap { cluster.nodes[$0]?.node }
            return leader?.gossip.commandVersion(of: old) == earlier
        })
        try #require(isHeard)
        let leader = try #require(cluster.leader)
        #expect(cluster.nodes[leader]?.node.members(olderThan: CatalogCommand.newestVersion) == [old])
        #expect(ask(cluster, .drainEndpoint(endpoint), of: leader) == .refused(.upgradePending([old])))
        cluster.crash(old)
        cluster.adjust = { _ in }
        cluster.restart(old)
        #expect(cluster.run(until: { cluster.leader != nil }))
        var reply: ClientReply?
        for _ in 0..<50 where reply != .done {
            cluster.run(milliseconds: 200)
            reply = cluster.leader.flatMap { ask(cluster, .drainEndpoint(endpoint), of: $0) }
        }
        #expect(reply == .done)
        #expect(cluster.catalogsAgree)
    }

    @Test func aRequestIsNotForwardedToALeaderThatWouldIgnoreItsRestriction() throws {
        let cluster = TestCluster.ready { $0.commandVersion = 15 }
        cluster.run(milliseconds: 3_000)
        let follower = NodeID(try #require(cluster.leader).rawValue % 3 + 1)
        cluster.loses = { if case .request = $0.message { true } else { false } }
        let bind = PartitionCommand.changeUser(
            "web", role: nil, partition: nil, certificate: nil, localAccount: "www")
        let reply = ask(cluster, .change(.partitions(bind, RequestID(high: 1, low: 9))), of: follower)
        #expect(reply == .refused(.upgradePending([NodeID(1), NodeID(2), NodeID(3)])))
    }

    @Test func anEntryNeedsTheVersionOfItsAdmissionChecks() {
        let origin = RequestOrigin(
            actor: "anna", roles: [.administrator], requestID: RequestID(high: 1, low: 9))
        let entry = Catalog().entry(for: .drainEndpoint(endpoint), origin: origin, at: 0)
        #expect(entry.version == 6 && entry.entryVersion == 15)
    }

    @Test func aMemberThatWasNotHeardHoldsNothingBack() throws {
        let cluster = TestCluster.ready()
        for id in 1...3 as ClosedRange<UInt64> { cluster.crash(NodeID(id)) }
        for id in 1...2 as ClosedRange<UInt64> { cluster.restart(NodeID(id)) }
        try #require(cluster.run(until: { cluster.leader != nil }))
        let leader = try #require(cluster.leader)
        #expect(ask(cluster, .drainEndpoint(endpoint), of: leader) == .done)
    }

    @Test func everyCommandHasAVersionOfThisProgram() {
        let command = CatalogCommand.drainEndpoint(endpoint)
        #expect((6...CatalogCommand.newestVersion).contains(command.version))
        let note = AuditNote(origin: nil, at: 0, action: "", subject: "")
        #expect(CatalogCommand.audited(command, note).version == command.version)
    }
}
