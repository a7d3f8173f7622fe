import ClusterModel
import NodeCore
import OperationWire

// The parts of a directory that keep applications working when their own node lacks an HSM or has just restarted.

extension RouteTopology {
    init(_ node: NodeCore.Node) {
        // The publisher is listed even without endpoints, for its site.
        var served: [NodeID: [String]] = [node.settings.id: node.endpointNames.sorted().map(\.rawValue)]
        for name in node.allEndpointNames {
            for id in node.nodes(serving: name) where id != node.settings.id {
                served[id, default: []].append(name.rawValue)
            }
        }
        self.init(
            publisher: node.settings.id.rawValue,
            nodes: served.sorted { $0.key < $1.key }.prefix(DirectoryLimits.attributes).map {
                RouteTopology.Node(
                    id: $0.key.rawValue, site: node.site(of: $0.key) ?? "", endpoints: $0.value)
            }, lineage: node.lineage)
    }
}

extension Directory {
    /// Takes what comes from the catalog from a directory that knows more of it. The configuration stays this one's.
    mutating func restoreCatalogState(from newer: Directory) {
        let positions: [Int?] = newer.positions(in: endpoints)
        for case (let position?, let other) in zip(positions, newer.endpoints) {
            endpoints[position].service = other.service
        }
        keys = KeyTable(newer.keys.map { $0.moving(to: positions) })
        slots = newer.slots
        loginRequired = loginRequired || newer.loginRequired
        restoreVendorMechanisms(from: newer, at: positions)
    }

    /// A catalog that is catching up after a restart may lack a declaration, or have an outdated one.
    private mutating func restoreVendorMechanisms(from newer: Directory, at positions: [Int?]) {
        guard let definitions = newer.vendorMechanisms, definitions != vendorMechanisms else { return }
        vendorMechanisms = definitions
        mechanisms = newer.mechanisms
        offers = newer.offers.map { offer in
            var offer = offer
            offer.endpoints = offer.endpoints.compactMap { positions[Int($0)].map { UInt32($0) } }.sorted()
            return offer
        }
    }
}
