import ClusterModel
import Testing

@testable import TokenHost

@Suite struct ApplicationPeerTests {
    @Test func identityIsReadFromTheOrigin() {
        let expected: [String: ApplicationPeer] = [
            "client web-1, process 9, 10.0.0.7:4000, via node 2": .certificate("web-1"),
            "user 33 on node 1, account www-data, process 9, local": .localAccount(id: 33, name: "www-data"),
            "user 33 on node 1, process 9, local, via node 1": .localAccount(id: 33, name: nil),
            "user 33 on node 1, account www": .localAccount(id: 33, name: nil),
            "client web": .unknown, "node 1, health check": .unknown, "": .unknown,
        ]
        for (origin, peer) in expected { #expect(ApplicationPeer(origin: origin) == peer, "\(origin)") }
    }
}
