import ClusterModel

// Where nodes and HSMs are. Each node's configuration file is the source; the leader copies it into the catalog so that
// the cluster still knows the HSMs of a site whose nodes are all down.

/// The part of a node's configuration that other nodes need.
package struct NodePlacement: Hashable, Sendable, Codable {
    /// An endpoint in the node's configuration file.
    package struct Endpoint: Hashable, Sendable, Codable {
        package var name: EndpointName
        /// The nodes that open it; nil when the file does not limit them.
        package var nodes: [NodeID]?
        /// Where the HSM is, if the file says so.
        package var site: String?
        /// Whose mechanism numbers the HSM uses. Absent in reports and records from earlier versions.
        package var vendor: String?

        package init(name: EndpointName, nodes: [NodeID]? = nil, site: String? = nil, vendor: String? = nil) {
            self.vendor = vendor
            self.name = name
            self.nodes = nodes
            self.site = site
        }
    }

    package var id: NodeID
    package var site: String?
    /// A witness votes and stores the log, but handles no keys.
    package var isWitness: Bool
    package var endpoints: [Endpoint]

    package init(id: NodeID, site: String?, isWitness: Bool, endpoints: [Endpoint]) {
        self.id = id
        self.site = site
        self.isWitness = isWitness
        self.endpoints = endpoints
    }

    /// Whether names and counts are within the catalog's limits.
    package var isValid: Bool {
        endpoints.count <= CatalogLimits.endpoints && sites.allSatisfy(SiteName.isValid)
            && endpoints.allSatisfy { $0.name.isAcceptable && $0.nodes?.count ?? 0 <= CatalogLimits.nodes }
            && endpoints.allSatisfy { $0.vendor?.utf8.count ?? 0 <= EndpointDefinitionLimits.textBytes }
    }

    package var hasVendors: Bool { endpoints.contains { $0.vendor != nil } }

    /// Every site that the file names.
    package var sites: [String] { ([site] + endpoints.map(\.site)).compactMap(\.self) }

    /// Whether the node runs a token host for an endpoint. Its file takes precedence over the catalog's definition.
    package func serves(_ name: EndpointName, in catalog: Catalog) -> Bool {
        let record = catalog.endpoints[name]
        guard !isWitness, record?.isOpened != false else { return false }
        if let own = endpoints.first(where: { $0.name == name }) { return own.nodes?.contains(id) ?? true }
        guard let definition = record?.definition else { return false }
        return definition.nodes?.contains(id) ?? true
    }
}

/// The recorded topology; one row of the catalog, absent while empty.
package struct Topology: Hashable, Sendable, Codable {
    /// In ascending order of node.
    package var nodes: [NodePlacement] = []
    /// The sites that an operator has declared down, in ascending order.
    package var downSites: [String] = []

    package var isEmpty: Bool { nodes.isEmpty && downSites.isEmpty }

    package subscript(node: NodeID) -> NodePlacement? { nodes.first { $0.id == node } }
}

/// A change of the topology.
package enum TopologyCommand: Hashable, Sendable, Codable {
    /// Record a node's configuration.
    case placeNode(NodePlacement)
    /// Record the mechanisms of an endpoint's token for nodes that cannot ask it.
    case listMechanisms(EndpointName, [MechanismDescription])
    /// Declare a site down, or withdraw that declaration.
    case declareSite(String, isDown: Bool)

    var description: CommandDescription {
        switch self {
        case .placeNode(let placement):
            .init("node.place", version: placement.hasVendors ? 16 : 10, .byState, .automatic) { _ in
                "\(placement.id)" + (placement.isWitness ? ", witness" : "")
            }
        case .listMechanisms(let name, _):
            .init("endpoint.mechanisms", version: 10, .byState, .automatic) { _ in "\(name)" }
        case .declareSite(let name, isDown: true):
            .init(
                "site.down", version: 10, .byState,
                .computed { _ in
                    .approval(
                        .endpointRemoval, "Declare site \(name) down, so that new keys need no replica there")
                }
            ) { _ in name }
        case .declareSite(let name, isDown: false):
            .init("site.up", version: 10, .byState, .exempt("affects only availability")) { _ in name }
        }
    }
}

extension Catalog {
    mutating func apply(
        _ command: TopologyCommand, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        switch command {
        case .listMechanisms(let name, let mechanisms):
            var endpoint = try presentEndpoint(name)
            guard mechanisms.count <= CatalogLimits.mechanisms else {
                throw .outOfBounds("too many mechanisms")
            }
            endpoint.mechanisms = mechanisms
            store(endpoint, &changes)
            return .done
        case .placeNode(let placement):
            let others = topology.nodes.filter {
                $0.id != placement.id && membership?.contains($0.id) != false
            }
            guard placement.isValid, others.count < CatalogLimits.nodes else {
                throw .outOfBounds("the placement of node \(placement.id) is not valid")
            }
            topology.nodes = (others + [placement]).sorted { $0.id < $1.id }
        case .declareSite(let name, let isDown):
            let sites = Set(
                topology.nodes.flatMap(\.sites) + endpoints.values.compactMap { $0.definition?.site }
                    + topology.downSites)
            guard sites.contains(name) else {
                let known = sites.isEmpty ? "none" : sites.sorted().joined(separator: ", ")
                throw .outOfBounds("no site has this name (configured sites: \(known))")
            }
            topology.downSites = (topology.downSites.filter { $0 != name } + (isDown ? [name] : [])).sorted()
        }
        changes.append(Table.topology.change(in: self))
        return .done
    }
}
