import ClusterModel

// Which node runs a token host for which HSM. This is configuration: whether a token host works at the moment is
// reported by the gateways, because the directory must stay valid while its node is down.

/// The nodes of a cluster and the endpoints that they serve.
package struct RouteTopology: Hashable, Sendable {
    package struct Node: Hashable, Sendable {
        package var id: UInt64
        /// Empty if the node has no site.
        package var site: String
        package var endpoints: [String]

        package init(id: UInt64, site: String = "", endpoints: [String]) {
            self.id = id
            self.site = site
            self.endpoints = endpoints
        }
    }

    /// The node that published the directory.
    package var publisher: UInt64
    package var nodes: [Node]
    /// The publisher's `NodeCondition.lineage`. Log indexes are comparable only within one lineage.
    package var lineage: UInt64?

    package init(publisher: UInt64, nodes: [Node], lineage: UInt64? = nil) {
        self.lineage = lineage
        self.publisher = publisher
        self.nodes = nodes
    }

    /// The publisher's site; empty if it has none.
    package var site: String { nodes.first { $0.id == publisher }?.site ?? "" }
}

/// Identifies a token host: an endpoint on a node.
package struct RouteName: Hashable, Sendable, CustomStringConvertible {
    package let endpoint: String
    /// Nil means the node that receives the request.
    package let node: UInt64?
    /// `endpoint@node`, as it is written in frames and messages.
    package let description: String

    package init(_ endpoint: String, on node: UInt64?) {
        self.endpoint = endpoint
        self.node = node
        description = node.map { "\(endpoint)@\($0)" } ?? endpoint
    }

    package init(parsing text: String) {
        if let at = text.lastIndex(of: "@"), let node = UInt64(text[text.index(after: at)...]) {
            self.init(String(text[..<at]), on: node)
        } else {
            self.init(text, on: nil)
        }
    }
}

// Older providers reject unknown bytes in a directory but ignore a secret key without replicas, so the topology is
// encoded as such a key, with one attribute for each node.
extension Directory.Key {
    private static let topologyNumber: UInt64 = DirectoryLimits.keyNumber - 1

    init(carrying topology: RouteTopology) {
        let attributes: [Directory.Attribute] = topology.nodes.map { node in
            var writer = ByteWriter()
            writer.write(node.site)
            for endpoint in node.endpoints { writer.write(endpoint) }
            return Directory.Attribute(type: node.id, value: writer.bytes)
        }
        // The key type carries the lineage; earlier versions write 0.
        self.init(
            number: Self.topologyNumber, objectClass: CKO.SECRET_KEY,
            keyType: topology.lineage.map { $0 &+ 1 } ?? 0, label: "",
            identifier: [], length: topology.publisher, flags: [.isPrivate], attributes: attributes,
            replicas: [])
    }

    var carriesTopology: Bool { number == Self.topologyNumber && replicas.isEmpty }

    func topology() throws(WireError) -> RouteTopology {
        var nodes: [RouteTopology.Node] = []
        for attribute in attributes {
            nodes.append(
                try decodeBytes(attribute.value) { raw throws(WireError) in
                    var reader = ByteReader(raw)
                    let site = try reader.text(limit: DirectoryLimits.textBytes)
                    var endpoints: [String] = []
                    while reader.remaining > 0 {
                        endpoints.append(try reader.text(limit: DirectoryLimits.textBytes))
                    }
                    return RouteTopology.Node(id: attribute.type, site: site, endpoints: endpoints)
                })
        }
        return RouteTopology(publisher: length, nodes: nodes, lineage: keyType == 0 ? nil : keyType - 1)
    }
}
