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
                inService: endpoints.filter { state(of: $0, record: catalog.endpoints[$0]) == .inService })
        }
    }

    func addSiteConditions(to list: inout ConditionList) {
        let catalog = node.catalog
        for site in catalog.topology.downSites {
            list.add(
                .siteDown, cause: "site \(site) is declared down, so new keys need no replica there",
                remedy: "when it is back, run 'hsmcluster sites up \(site)'", affected: [.site(site)])
        }
        for id in node.log.configuration.members
        where node.isWitness(id) && node.placementAsFullMember(of: id) != nil {
            list.add(
                .configuration,
                cause: "node \(id) remains a witness although its node.yaml no longer says so",
                remedy: "restore 'witness: true', or run 'hsmcluster nodes convert \(id)'",
                affected: [.node(id)])
        }
        guard sites.count > 1 else { return }
        for name in catalog.presentEndpoints where node.site(ofEndpoint: name) == nil {
            list.add(
                .configuration,
                cause: "endpoint \(name) belongs to no site, because its nodes have none in common",
                remedy: "set its 'site'", affected: [.endpoint(name)])
        }
        guard hsmSites(catalog.presentEndpoints).count > 1 else { return }
        // Keys from before sites were configured may have all their wrappable replicas in one.
        let confined = catalog.keysInOrder.filter {
            $0.state == .usable && $0.sealed == nil && hsmSites($0.sources).count == 1
                && hsmSites($0.verifiedEndpoints).count > 1
        }
        guard !confined.isEmpty else { return }
        list.add(
            .configuration, cause: "\(naming.summary(confined)) can be copied from one site only",
            remedy: "add an empty token in another site", affected: naming.items(confined))
    }

    func hsmSites(_ names: [EndpointName]) -> Set<String> {
        Set(names.compactMap { node.site(ofEndpoint: $0) })
    }
}
