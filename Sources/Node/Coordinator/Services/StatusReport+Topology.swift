import ClusterModel
import KeyCatalog
import LogModel
import ManagementModel
import NodeCore

// Sites and routes in a node's status.

extension StatusReport {
    var sites: [SiteStatus] {
        let (members, catalog) = (node.log.configuration.members.sorted(), node.catalog)
        let names = hsmSites(catalog.presentEndpoints).union(members.compactMap { node.site(of: $0) })
        return names.union(catalog.topology.downSites).sorted().map { name in
            let endpoints = catalog.presentEndpoints.filter { node.site(ofEndpoint: $0) == name }
            return SiteStatus(
                name: name, declaredDown: catalog.topology.downSites.contains(name),
                nodes: members.filter { node.site(of: $0) == name }, endpoints: endpoints,
                inService: endpoints.filter { catalog.endpoints[$0]?.isInService == true })
        }
    }

    var topologyWarnings: [String] { routeWarnings + siteWarnings }

    private var routeWarnings: [String] {
        node.catalog.presentEndpoints.compactMap { name in
            guard !node.nodes(serving: name).isEmpty else {
                return "no member is configured to open endpoint \(name): correct its 'nodes', or remove it"
            }
            guard node.catalog.endpoints[name]?.isInService == true, !node.isReachable(name) else {
                return nil
            }
            return
                "node \(node.settings.id) has no route to endpoint \(name), directly or through another node"
        }
    }

    private var siteWarnings: [String] {
        let (sites, catalog) = (sites, node.catalog)
        var warnings = catalog.topology.downSites.map {
            "site \($0) is declared down, so new keys need no replica there; when it is back, run 'hsmcluster sites up \($0)'"
        }
        for id in node.log.configuration.members
        where node.isWitness(id) && node.placementAsFullMember(of: id) != nil {
            warnings.append(
                "node \(id) remains a witness although its node.yaml no longer says so: restore "
                    + "'witness: true', or run 'hsmcluster nodes convert \(id)'")
        }
        guard sites.count > 1 else { return warnings }
        for name in catalog.presentEndpoints where node.site(ofEndpoint: name) == nil {
            warnings.append(
                "endpoint \(name) belongs to no site, because its nodes have none in common: set its 'site'")
        }
        guard hsmSites(catalog.presentEndpoints).count > 1 else { return warnings }
        for site in sites where !site.declaredDown && !site.endpoints.isEmpty && site.inService.isEmpty {
            warnings.append(
                "site \(site.name) has no HSM in service, and new keys need two sites: restore it, or run "
                    + "'hsmcluster sites down \(site.name)'")
        }
        // Keys from before sites were configured may have all their wrappable replicas in one.
        let confined = catalog.keysInOrder.filter {
            $0.state == .usable && $0.sealed == nil && hsmSites($0.sources).count == 1
                && hsmSites($0.verifiedEndpoints).count > 1
        }
        if let first = confined.first {
            warnings.append(
                "\(confined.count) keys, such as \(first.label), can be copied from one site only: add an empty token in another site"
            )
        }
        return warnings
    }

    private func hsmSites(_ names: [EndpointName]) -> Set<String> {
        Set(names.compactMap { node.site(ofEndpoint: $0) })
    }
}
