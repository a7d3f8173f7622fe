import ApplicationGateway
import Foundation
import OperationWire
import Testing

@testable import ApplicationLink

/// An application that is connected to two nodes, each with its own directory.
private final class TwoNodes {
    let stage: GatewayStage
    var folders: [String] = []
    var gateways: [ApplicationGateway] = []
    let links: NodeLinks

    init() throws {
        stage = try GatewayStage(nodes: 0)
        for node in 1...2 {
            folders.append("\(stage.folder)/node-\(node)")
            try FileManager.default.createDirectory(
                atPath: folders[node - 1], withIntermediateDirectories: true)
            try stage.publish(keys: 1, applied: 1, in: folders[node - 1])
            gateways.append(try stage.gateway(UInt64(node), run: folders[node - 1]))
        }
        links = try stage.links(to: gateways)
        try #require(
            reaches { $0.links.allSatisfy { $0.directoryEpoch != 0 } && $0.links.contains { $0.isFollowed } })
        // A reply shows that the node has read the frames before the request.
        for link in links.links {
            let call = NodeCall(link: link, call: try link.begin { .synchronize(number: $0) })
            try #require(links.wait(for: [call], until: soon()) == 0)
            _ = links.take(call)
        }
    }

    deinit {
        links.close()
        for gateway in gateways { gateway.stop() }
    }

    var followed: NodeLink { links.links.first { $0.isFollowed } ?? links.links[0] }
    var other: NodeLink { links.links.first { !$0.isFollowed } ?? links.links[0] }

    func publish(keys: Int, loginRequired: Bool = true, on link: NodeLink) throws {
        let folder = folders[Int(try #require(link.node)) - 1]
        try stage.publish(keys: keys, loginRequired: loginRequired, applied: UInt64(keys), in: folder)
    }

    func reaches(_ condition: (NodeLinks) -> Bool) -> Bool {
        eventually {
            links.step()
            return condition(links)
        }
    }
}

@Suite struct DirectoryFeedTests {
    @Test func onlyTheFollowedNodeSendsChangesToObjects() throws {
        let nodes = try TwoNodes()
        let (followed, other) = (nodes.followed, nodes.other)
        try nodes.publish(keys: 2, on: followed)
        #expect(nodes.reaches { $0.directory?.keys.count == 2 })
        try nodes.publish(keys: 2, on: other)
        #expect(nodes.reaches { _ in other.noticedEpoch == followed.directoryEpoch })
        #expect(other.directory?.keys.count == 1 && followed.isFollowed && !other.isFollowed)
    }

    @Test func aNodeThatIsAheadIsFollowedInstead() throws {
        let nodes = try TwoNodes()
        let (followed, other) = (nodes.followed, nodes.other)
        try nodes.publish(keys: 3_000, on: other)
        #expect(nodes.reaches { $0.directory?.keys.count == 3_000 })
        #expect(other.isFollowed && !followed.isFollowed)
    }

    @Test func anotherNodeIsFollowedWhenOneStops() throws {
        let nodes = try TwoNodes()
        let (followed, other) = (nodes.followed, nodes.other)
        nodes.gateways[Int(try #require(followed.node)) - 1].stop()
        #expect(nodes.reaches { _ in other.isFollowed })
        try nodes.publish(keys: 2, on: other)
        #expect(nodes.reaches { $0.directory?.keys.count == 2 })
    }

    @Test func aSearchOrANewHeaderBringsTheChangesOfAnyNode() throws {
        let nodes = try TwoNodes()
        let (followed, other) = (nodes.followed, nodes.other)
        try nodes.publish(keys: 3, on: followed)
        #expect(nodes.reaches { $0.directory?.keys.count == 3 })
        try nodes.publish(keys: 2, on: other)
        let call = NodeCall(link: other, call: try other.begin { .synchronize(number: $0) })
        #expect(nodes.links.wait(for: [call], until: soon()) == 0)
        #expect(other.directory?.keys.count == 2)
        try nodes.publish(keys: 3, loginRequired: false, on: other)
        #expect(nodes.reaches { _ in other.directory?.loginRequired == false })
        #expect(other.directory?.keys.count == 3 && !other.isFollowed)
    }
}
