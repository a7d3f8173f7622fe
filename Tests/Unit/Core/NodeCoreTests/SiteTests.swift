import ClusterModel
import KeyCatalog
import NodeCore
import Testing

// Site east has hsm-a and hsm-b, site west has hsm-c, and a node without HSMs leads.

@Suite struct SiteTests {
    private let names = TestCluster.endpointNames

    private func twoSites() throws -> TestCluster {
        try .placed([[1], [1], [2]], sites: [1: "east", 2: "west"])
    }

    private func declare(_ site: String, isDown: Bool, in cluster: TestCluster) -> ClientReply? {
        cluster.reply(
            cluster.ask(.change(.topology(.declareSite(site, isDown: isDown))), of: NodeID(3)), of: NodeID(3))
    }

    @Test func eachSiteHasOneSourceWhereverTheKeyIsGenerated() throws {
        let cluster = try twoSites()
        for request in 1...3 as ClosedRange<UInt64> {
            let sources = try cluster.keyGenerated(request).sources
            #expect(sources.count == 2 && sources.contains(names[2]))
        }
    }

    @Test func aLostSiteBlocksNewKeysUntilItIsDeclaredDown() throws {
        let cluster = try twoSites()
        cluster.crash(NodeID(2))
        #expect(cluster.generate(1, of: NodeID(3)) == .refused(.sitesUnavailable(["west"])))
        #expect(declare("west", isDown: true, in: cluster) == .done)
        let key = try cluster.keyGenerated(2)
        #expect(key.label == "CMS MK 4099" && key.sources == [names[0], names[1]])
        #expect(declare("west", isDown: false, in: cluster) == .done)
        #expect(cluster.generate(3, of: NodeID(3)) == .refused(.sitesUnavailable(["west"])))
        cluster.restart(NodeID(2))
        #expect(
            cluster.run(until: {
                cluster.nodes[NodeID(3)]?.node.catalog.keys[key.operation]?.sources == names
            }))
    }

    @Test func twoReplicasInOneSiteDoNotActivateAKey() throws {
        let cluster = try twoSites()
        cluster.tokens[names[2]]?.hanging = ["import", "generate"]
        cluster.tokens[names[2]]?.effectHappens = false
        guard case .refused(.generationFailed(_, let reason)) = cluster.generate(1, of: NodeID(3)) else {
            Issue.record("the key was not given up")
            return
        }
        #expect(reason.contains("2 of 2") && reason.contains("site west"))
    }

    @Test func anUnknownSiteIsRejected() throws {
        let problem = CatalogRefusal.outOfBounds("no site has this name (configured sites: east, west)")
        #expect(declare("north", isDown: true, in: try twoSites()) == .refused(.catalog(problem)))
    }

    @Test func anHSMThatAllNodesReachCountsForItsOwnSite() throws {
        let cluster = try TestCluster.placed([[1, 2], [1, 2], [1, 2]], sites: [1: "east", 2: "west"]) {
            $0.endpointSites = [names[0]: "east", names[1]: "east", names[2]: "west"]
        }
        cluster.take(names[2], away: true)
        cluster.run(milliseconds: 500)
        #expect(cluster.generate(1, of: NodeID(3)) == .refused(.sitesUnavailable(["west"])))
    }
}
