// Rules for the keys that say where nodes and HSMs are.

import ClusterModel

enum TopologyRules {
    /// The `site` of a node or an endpoint.
    static func site(_ members: inout MappingReader) throws(ConfigurationError) -> String? {
        guard let value = members.optional("site") else { return nil }
        let name = try members.text(of: value, "site", example: "dc-1")
        guard SiteName.isValid(name) else {
            throw members.failure("site", at: value.line, "the site name is not valid", SiteName.advice)
        }
        return name
    }

    /// The `nodes` of an endpoint. They need not be in the file's list of nodes, which lacks those added later.
    static func nodes(_ members: inout MappingReader) throws(ConfigurationError) -> [NodeID]? {
        guard let value = members.optional("nodes") else { return nil }
        var nodes: [NodeID] = []
        for element in try members.list("nodes", upTo: ConfigurationLimits.nodes, example: "[1, 2]") {
            nodes.append(
                NodeID(UInt64(try members.number(of: element, "nodes", in: 1...1_000_000, example: "[1, 2]")))
            )
        }
        guard !nodes.isEmpty, Set(nodes).count == nodes.count else {
            throw members.failure(
                "nodes", at: value.line, "the list is empty or names a node twice",
                "List each node that reaches the HSM once, or remove the key to use all nodes.")
        }
        return nodes.sorted()
    }

    /// The endpoints in the file of a witness, which may omit the list or share it with the other nodes.
    static func endpoints(
        ofWitness node: NodeID, _ root: inout MappingReader, _ paths: PathResolver
    ) throws(ConfigurationError) -> [NodeConfiguration.Endpoint] {
        guard root.optional("endpoints") != nil else { return [] }
        let endpoints = try EndpointRules.endpoints(&root, paths)
        if let own = endpoints.first(where: { $0.nodes?.contains(node) == true }) {
            throw root.failure(
                "witness", at: nil, "endpoint \(own.name) names this node, but a witness opens no HSM",
                "Remove this node from the endpoint's 'nodes', or remove 'witness'.")
        }
        return endpoints
    }
}
