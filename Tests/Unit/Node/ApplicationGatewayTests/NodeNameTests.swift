import CertificateFixture
import Foundation
import Synchronization
import Testing
import TransportSecurity

@testable import ApplicationGateway
@testable import ApplicationLink

/// A name service that maps each name to a port on the loopback address.
private final class NameService: Sendable {
    let ports = Mutex<[String: UInt16]>([:])
    /// Lookups of this name do not return.
    let hanging = Mutex<String?>(nil)
    let lookups = Mutex<[(host: String, thread: pthread_t)]>([])

    func nodes(_ hosts: [String], _ stage: GatewayStage, mayStartThreads: Bool = true) throws -> RemoteNodes {
        let configuration = NodeLinkConfiguration(
            nodes: hosts.compactMap { NodeAddress("\($0):1") },
            identity: try stage.authority.client("payments"))
        return try RemoteNodes(configuration, mayStartThreads: mayStartThreads) { node in
            self.lookups.withLock { $0.append((node.host, pthread_self())) }
            while self.hanging.withLock({ $0 == node.host }) { usleep(1_000) }
            guard let port = self.ports.withLock({ $0[node.host] }) else { return [] }
            return SystemCalls.numericAddresses(host: "127.0.0.1", port: port)
        }
    }
}

@Suite(.serialized) struct NodeNameTests {
    private let names = NameService()
    private let echo: [UInt8] = [Order.echo, 7]

    @Test(arguments: [true, false]) func linksFollowALateAndThenChangedAddress(mayStartThreads: Bool) throws {
        let stage = try GatewayStage(nodes: 2)
        let links = NodeLinks(try names.nodes(["a"], stage, mayStartThreads: mayStartThreads))
        defer { links.close() }
        links.waitForDirectory()
        #expect(links.troubles.contains("addressUnresolvable"))

        names.ports.withLock { $0["a"] = stage.gateways[0].port }
        #expect(try links.persist("hsm-0", echo) == .reply(echo))

        names.ports.withLock { $0["a"] = stage.gateways[1].port }
        stage.gateways[0].stop()
        #expect(try links.persist("hsm-0", echo) == .reply(echo))
        #expect(links.links[0].state.withLock { $0.node } == 2)
        let callers = names.lookups.withLock { Set($0.map { $0.thread == pthread_self() }) }
        #expect(callers == [!mayStartThreads])
    }

    @Test func hangingLookupDelaysNoCallAndIsNotRepeated() throws {
        let stage = try GatewayStage()
        names.ports.withLock { $0["a"] = stage.gateways[0].port }
        names.hanging.withLock { $0 = "b" }
        defer { names.hanging.withLock { $0 = nil } }
        let links = NodeLinks(try names.nodes(["a", "b"], stage))
        defer { links.close() }
        for _ in 0..<20 {
            #expect(try links.persist("hsm-0", echo) == .reply(echo))
            for link in links.links { link.dialer.nodeName?.refresh() }
        }
        #expect(names.lookups.withLock { $0.count { $0.host == "b" } } == 1)
    }

    @Test func laterLinksNeedNeitherTheNameServiceNorTheKeyFile() throws {
        let stage = try GatewayStage()
        names.ports.withLock { $0["a"] = stage.gateways[0].port }
        let nodes = try names.nodes(["a"], stage)
        let name = try #require(nodes.dialers[0].nodeName)
        #expect(eventually { !name.isPending })
        names.ports.withLock { $0 = [:] }
        try FileManager.default.removeItem(atPath: stage.authority.client("payments").privateKeyPath)
        // The third lookup starts only after the second has failed.
        #expect(
            eventually {
                name.refresh()
                return names.lookups.withLock { $0.count } > 2
            })
        let links = NodeLinks(nodes)
        defer { links.close() }
        #expect(try links.persist("hsm-0", echo) == .reply(echo))
    }
}
