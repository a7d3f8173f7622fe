import ClusterModel
import Gossip
import KeyCatalog
import LogModel

// The configured topology, regardless of health: sites, witnesses, and which nodes serve which endpoints.

extension Node {
    /// The site that a node's configuration names.
    package func site(of node: NodeID) -> String? { placement(of: node)?.site }

    /// Where an HSM is: as configured, otherwise the site that all its nodes have in common.
    package func site(ofEndpoint name: EndpointName) -> String? { known.endpointSites[name] }

    /// The distinct vendors that the files of an endpoint's nodes give it, this node's first. If they give none, the
    /// vendor in this node's file, which may describe an endpoint that only others open.
    package func configuredVendors(of name: EndpointName) -> [String] {
        known.endpointVendors[name] ?? settings.endpointVendors[name].map { [$0] } ?? []
    }

    /// The endpoints of the whole cluster, in order, including those that this node does not serve.
    package var allEndpointNames: [EndpointName] { known.allEndpointNames }

    /// The members that are configured to run a token host for an endpoint, ascending.
    package func nodes(serving name: EndpointName) -> [NodeID] {
        topologyMembers.filter { member in
            if let placement = placement(of: member) { return placement.serves(name, in: catalog) }
            // An older node, or one not heard yet: assume that its file agrees with this node's.
            let record = catalog.endpoints[name]
            let own = settings.placement.endpoints.first { $0.name == name }
            guard record?.isOpened ?? (own != nil) else { return false }
            return (own?.nodes ?? record?.definition?.nodes)?.contains(member) ?? true
        }
    }

    /// The mechanisms of an endpoint's token; nil when no node has reported them yet.
    package func mechanisms(of name: EndpointName) -> [MechanismDescription]? {
        let local = isAnotherToken(name) ? nil : known.token(at: name)?.mechanismDetails
        return local ?? catalog.endpoints[name]?.mechanisms
            ?? known.reachableToken(at: name)?.mechanismDetails
    }

    /// `TokenDescription.revision`; nil if the token is unreachable.
    package func revision(of name: EndpointName) -> String? { known.reachableToken(at: name)?.revision }

    /// The members, ascending. A node that has not joined yet knows only those of its file.
    var topologyMembers: [NodeID] {
        let members = log.configuration.members
        return members.isEmpty ? Set(settings.nodes.map(\.id) + [settings.id]).sorted() : members.sorted()
    }

    func placement(of node: NodeID) -> NodePlacement? {
        currentPlacement(of: node) ?? catalog.topology[node] ?? routeReports.lastPlacements[node]
    }

    /// A witness remains one, whatever it reports, until an administrator converts it.
    private func currentPlacement(of node: NodeID) -> NodePlacement? {
        var placement = reportedPlacement(of: node)
        if isRecordedWitness(node) { placement?.isWitness = true }
        return placement
    }

    func reportedPlacement(of node: NodeID) -> NodePlacement? {
        node == settings.id ? settings.placement : routeReports.received[node]?.placement
    }

    /// Recomputes what `Knowledge` caches of the topology.
    mutating func refreshTopology() {
        let configured = topologyMembers.compactMap { placement(of: $0) }.flatMap(\.endpoints)
        known.remoteEndpointNames = Set(configured.map(\.name)).union(catalog.endpoints.keys)
            .filter { catalog.endpoints[$0]?.isOpened != false && localEndpoints[$0] == nil }.sorted()
        var sites: [EndpointName: String] = [:]
        known.endpointVendors = [:]
        for name in allEndpointNames {
            let servers = nodes(serving: name)
            known.endpointVendors[name] = vendors(of: name, inFilesOf: servers)
            let explicit = configured.first { $0.name == name && $0.site != nil }?.site
            let ofNodes = Set(servers.map { site(of: $0) })
            let common: String? = ofNodes.count == 1 ? ofNodes[ofNodes.startIndex] : nil
            sites[name] = explicit ?? catalog.endpoints[name]?.definition?.site ?? common
        }
        known.endpointSites = sites
    }

    private func vendors(of name: EndpointName, inFilesOf servers: [NodeID]) -> [String]? {
        var vendors: [String] = []
        for node in servers.filter({ $0 == settings.id }) + servers {
            let vendor = placement(of: node)?.endpoints.first { $0.name == name }?.vendor
            if let vendor, !vendors.contains(vendor) { vendors.append(vendor) }
        }
        return vendors.isEmpty ? nil : vendors
    }

    /// On the leader, copies placements and mechanisms into the catalog where they differ.
    mutating func recordTopology() {
        guard leading?.isReady == true, leading?.topologyDue.map({ moment.now >= $0 }) ?? true else { return }
        let due = moment.now + settings.retryPause
        leading?.topologyDue = due
        for member in topologyMembers {
            guard let placement = currentPlacement(of: member),
                placement != catalog.topology[member]
            else { continue }
            proposeUpkeep("place node \(member)", .topology(.placeNode(placement)))
        }
        for name in catalog.presentEndpoints {
            guard let listed = known.reachableToken(at: name)?.mechanismDetails,
                (1...CatalogLimits.mechanisms).contains(listed.count),
                listed != catalog.endpoints[name]?.mechanisms
            else { continue }
            proposeUpkeep("mechanisms \(name)", .topology(.listMechanisms(name, listed)))
        }
    }
}
