import CertificateFixture
import ClusterModel
import Foundation
import OperationWire
import RingLink
import Synchronization
import Testing
import TransportSecurity

@testable import ApplicationGateway
@testable import ApplicationLink

// In the serialized suite, because these tests block their threads as well.
extension GatewayTests {
    @Test func aClientOfOneNodeReachesAnotherNodesTokenHostAsItself() throws {
        let stage = try GatewayStage(nodes: 2)
        let one = try stage.links(to: [stage.gateways[0]])
        let other = try stage.links(to: [stage.gateways[0]])
        defer { for links in [one, other] { links.close() } }
        #expect(one.finds("hsm-0@2") && other.finds("hsm-0@2"))
        #expect(one.path(to: RouteName("hsm-0", on: 2))?.isRelayed == true)
        #expect(try one.persist("hsm-0@2", [Order.echo, 7]) == .reply([Order.echo, 7]))
        let identity = try one.persist("hsm-0@2", [Order.whoAmI])
        #expect(try one.persist("hsm-0@2", [Order.whoAmI]) == identity)
        #expect(try other.persist("hsm-0@2", [Order.whoAmI]) != identity)
        #expect(stage.services[0].origins.withLock { !$0.contains(where: \.isOwnWork) })
        one.close()
        other.close()
        // What remains is one health check for each gateway.
        #expect(eventually { stage.services[0].present.load(ordering: .relaxed) == 2 })
    }

    @Test func aLocalApplicationIsRelayedWithoutACertificate() throws {
        let stage = try GatewayStage(nodes: 2)
        // The stage's nodes share a run directory; the socket is that of the last one.
        let links = NodeLinks(nil, local: SocketAddress(path: stage.folder + "/gateway"))
        defer { links.close() }
        #expect(links.finds("hsm-1@1"))
        #expect(try links.persist("hsm-1@1", [Order.echo, 5]) == .reply([Order.echo, 5]))
        #expect(links.synchronize(until: soon(), hasLocalNode: true) == .confirmed)
    }

    @Test func aNodeWithoutUsersServesNoRemoteApplication() throws {
        let stage = try GatewayStage(nodes: 2)
        let links = try stage.links(to: [stage.gateways[0]])
        defer { links.close() }
        #expect(links.finds("hsm-0@2"))
        try stage.publish(loginRequired: false)
        #expect(eventually { (try? links.call("hsm-0@2", [Order.echo])) == .failed(.unreachable) })
    }

    @Test func aNodesOwnCallIsRelayedAsItsOwnWork() throws {
        let stage = try GatewayStage(nodes: 2)
        let route = RouteName("hsm-0", on: 2)
        #expect(eventually { stage.gateways[0].status(of: route)?.isReady == true })
        let call = stage.gateways[0].call(route, [Order.echo, 1], deadline: soon())
        #expect(eventually { call.isOver })
        #expect(try call.take() == [Order.echo, 1])
        #expect(stage.services[0].origins.withLock { $0.filter(\.isOwnWork).map(\.origin) } == ["node 1"])
    }

    @Test func aRouteThatItsNodeFindsUnusableIsNotReportedAsReady() throws {
        let stage = try GatewayStage(nodes: 2)
        let route = RouteName("hsm-0", on: 2)
        for isReady in [true, false, true] {
            stage.gateways[1].update(unusableEndpoints: isReady ? [] : [EndpointName("hsm-0")])
            #expect(eventually { stage.gateways[0].status(of: route)?.isReady == isReady })
        }
    }

    @Test func aSilentPeersRoutesAreWithdrawnUntilItAnswers() throws {
        let stage = try GatewayStage(nodes: 2)
        let links = try stage.links(to: [stage.gateways[0]])
        defer { links.close() }
        #expect(links.finds("hsm-0@2"))
        stage.peers.silent.withLock { $0 = [NodeID(2)] }
        #expect(try links.persist("hsm-0@2", [Order.echo]) == .failed(.lost))
        #expect(links.finds("hsm-1@2", ready: false))
        stage.peers.silent.withLock { $0 = [] }
        #expect(links.finds("hsm-1@2"))
    }

    @Test func retainedStateSurvivesTheConnectionAndEndsWithTheApplication() throws {
        let stage = try GatewayStage(nodes: 2)
        let links = try stage.links()
        defer { links.close() }
        let route = RouteName("hsm-0", on: 2)
        #expect(
            eventually {
                links.finds("hsm-0@2") && links.links.allSatisfy { $0.path(to: route)?.isReady == true }
            })
        links.retain(route)
        let identity = try links.persist("hsm-0@2", [Order.whoAmI])
        try #require(links.path(to: route)).link.rest()
        #expect(eventually { stage.gateways[1].connectionCount == 0 })
        #expect(links.path(to: route)?.isRelayed == true)
        #expect(try links.call("hsm-0@2", [Order.whoAmI]) == identity)
        links.close()
        #expect(eventually { stage.services[0].present.load(ordering: .relaxed) == 2 })
    }

    @Test func synchronizingReconnectsAndFindsTheNodeWithAQuorum() throws {
        let stage = try GatewayStage(nodes: 3)
        let links = try stage.links()
        defer { links.close() }
        links.waitForDirectory()
        links.rest()
        try stage.publish(keys: 2_000)
        stage.peers.onRead.withLock { $0 = { $0 == NodeID(3) } }
        #expect(links.synchronize(until: soon(), hasLocalNode: false) == .confirmed)
        #expect(links.directory?.keys.count == 2_000)
        stage.peers.onRead.withLock { $0 = { _ in false } }
        #expect(links.synchronize(until: soon(), hasLocalNode: false) == .unconfirmed)
        for gateway in stage.gateways { gateway.stop() }
        #expect(links.synchronize(until: soon(300), hasLocalNode: false) == .unknown)
    }
}
