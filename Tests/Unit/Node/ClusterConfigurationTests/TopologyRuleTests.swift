import ClusterConfiguration
import ClusterModel
import Testing

@Suite struct TopologyRuleTests {
    @Test func sitesAndNodesAreRead() throws {
        let text = Samples.node.replacing("weight: 2", with: "nodes: [2, 1]\n    site: west") + "site: east\n"
        let configuration = try NodeConfiguration.parse(text, file: "/c/node.yaml")
        #expect(configuration.site == "east" && !configuration.isWitness)
        #expect(configuration.endpoints.map(\.nodes) == [[NodeID(1), NodeID(2)], nil, nil])
        #expect(configuration.endpoints.map(\.site) == ["west", nil, nil])
    }

    @Test(arguments: ["nodes: []", "nodes: [1, 1]", "nodes: [0]", "nodes: 1", "nodes: [a]", "site: East 1"])
    func anInvalidPlacementNamesItsKey(line: String) throws {
        #expect(try Samples.nodeError("weight: 2", line)?.key == "endpoints[0].\(line.prefix { $0 != ":" })")
    }

    @Test func aWitnessNeedsNoEndpointsAndMayNotBeGivenOne() throws {
        let head = Samples.node.split(separator: "\n").prefix { $0 != "endpoints:" }.joined(separator: "\n")
        #expect(try NodeConfiguration.parse(head + "\nwitness: true", file: "/c/node.yaml").isWitness)
        #expect(
            try Samples.nodeError("replicas:", "    nodes: [1]\nwitness: true\nreplicas:")?.key == "witness")
    }
}
