import ClusterModel
import Testing

@testable import ClusterConfiguration

@Suite struct InitialConfigurationTests {
    private let file = InitialConfiguration.usualFile
    private let hosts: [UInt64: String] = [1: "10.0.0.1", 2: "10.0.0.2", 3: "fd00::3"]

    @Test func theFirstConfigurationWorksAsItIs() throws {
        let text = try InitialConfiguration(cluster: "production", node: 3, hosts: hosts).text(for: file)
        let node = try NodeConfiguration.parse(text, file: file)
        #expect(node.cluster == "production" && node.node == NodeID(3) && !node.isJoining)
        #expect(node.nodes.map { "\($0.address) \($0.api)" }.last == "[fd00::3]:7100 https://[fd00::3]:7200")
        #expect(node.peerListener.description == "[fd00::3]:7100")
        #expect(node.tls.certificate == "/etc/hsmcluster/node-3.pem")
        #expect(text.split(separator: "\n").allSatisfy { $0.count <= 132 })
    }

    @Test func aNodeThatJoinsNamesItselfAndOneMember() throws {
        let initial = InitialConfiguration(
            cluster: "production", node: 4, hosts: [1: "10.0.0.1", 4: "10.0.0.4"], isJoining: true)
        let node = try NodeConfiguration.parse(try initial.text(for: file), file: file)
        #expect(node.isJoining && node.nodes.map(\.id) == [NodeID(1), NodeID(4)])
    }

    @Test func wrongAnswersAreErrorsAsInTheFile() {
        for (cluster, node, host) in [
            ("two words", 1, "a"), ("a", 0, "a"), ("a", 1, "a b"), ("a: {", 1, "a"),
        ] {
            let number = UInt64(node)
            #expect(throws: ConfigurationError.self) {
                try InitialConfiguration(cluster: cluster, node: number, hosts: [number: host]).text(
                    for: file)
            }
        }
    }

    @Test func theFileOfANodeTellsClientsWhereTheClusterIs() throws {
        let text = try InitialConfiguration(cluster: "production", node: 2, hosts: hosts).text(for: file)
        let client = try ClientConfiguration.parse(text, file: file)
        #expect(client.cluster == "production")
        #expect(client.nodes.map(\.description).first == "https://10.0.0.2:7200")
        #expect(client.nodes.count == 3)
        #expect(client.tls.authority == "/etc/hsmcluster/ca.pem" && client.tls.key.isEmpty)
    }
}
