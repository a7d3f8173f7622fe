import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Explains to an operator which HSMs serve each vendor mechanism, and why the others do not.

struct MechanismReport {
    private let node: Node
    private let allowedDerivations: [UInt64]
    private let endpoints: [EndpointVendor]
    private let declared: [VendorMechanism]
    private let definitions: [VendorMechanism]
    /// The endpoints that have each vendor-defined number, and the union of their flags.
    private var offered: [UInt64: (endpoints: [EndpointVendor], flags: UInt64)] = [:]

    init(_ node: Node, allowedDerivations: [UInt64]) {
        self.node = node
        self.allowedDerivations = allowedDerivations
        endpoints = node.allEndpointNames.filter { node.catalog.endpoints[$0]?.takesPart != false }
            .map { EndpointVendor(endpoint: $0, vendor: node.vendor(of: $0)) }
        declared = node.catalog.declaredMechanisms
        let replaced = Set(declared.map(\.type))
        definitions = (declared + VendorMechanism.builtIn.filter { !replaced.contains($0.type) })
            .sorted { $0.type < $1.type }
        for endpoint in endpoints {
            for mechanism in node.mechanisms(of: endpoint.endpoint) ?? []
            where VendorMechanism.numbers.contains(mechanism.type) {
                let known = offered[mechanism.type] ?? ([], 0)
                offered[mechanism.type] = (known.endpoints + [endpoint], known.flags | mechanism.flags)
            }
        }
    }

    var list: VendorMechanismList {
        var list = VendorMechanismList()
        list.endpoints = endpoints
        list.mechanisms = definitions.map {
            VendorMechanismInfo($0, declared: declared.contains($0), endpoints: servers(of: $0))
        }
        list.unlisted = offered.keys.sorted().compactMap(unlisted)
        list.warnings = definitions.flatMap(warnings) + endpoints.compactMap { conflict(at: $0.endpoint) }
        return list
    }

    private func servers(of definition: VendorMechanism) -> [EndpointName] {
        (offered[definition.type]?.endpoints ?? [])
            .filter { definition.applies(to: $0.vendor) }.map(\.endpoint)
    }

    private func unlisted(_ type: UInt64) -> UnlistedMechanism? {
        let having = (offered[type]?.endpoints ?? []).map(\.endpoint)
        // A built-in definition says nothing about a cluster without its vendor.
        guard let definition = definitions.first(where: { $0.type == type }),
            declared.contains(definition) || !servers(of: definition).isEmpty
        else {
            return UnlistedMechanism(
                type: type, endpoints: having,
                reason: "no definition for their vendor; see 'hsmcluster mechanisms add --help'")
        }
        let serving = servers(of: definition)
        let others = having.filter { !serving.contains($0) }
        guard !others.isEmpty else { return nil }
        return UnlistedMechanism(
            type: type, endpoints: others,
            reason: "\(definition.name) is defined only for \(definition.vendors.joined(separator: ", ")); "
                + "if these HSMs mean the same, declare it for their vendor too")
    }

    private func warnings(for definition: VendorMechanism) -> [String] {
        let number = VendorMechanism.text(of: definition.type)
        let present = Set(endpoints.compactMap(\.vendor))
        var warnings: [String] = []
        if declared.contains(definition) {
            let known = present.isEmpty ? "none" : present.sorted().joined(separator: ", ")
            warnings += definition.vendors.filter { !present.contains($0) }.map {
                "\(number) is declared for the vendor '\($0)', which no endpoint has (known vendors: \(known)); "
                    + "correct the name, or set 'vendor' for the endpoint in node.yaml"
            }
        }
        if (offered[definition.type]?.flags ?? 0) & CKF.DERIVE != 0, !servers(of: definition).isEmpty,
            !allowedDerivations.contains(definition.type)
        {
            warnings.append(
                "\(number) cannot derive from token keys on this node; to allow it, add it to "
                    + "keyProtection.allowDerivations in node.yaml on every node")
        }
        return warnings
    }

    private func conflict(at name: EndpointName) -> String? {
        let vendors = node.configuredVendors(of: name)
        guard vendors.count > 1 else { return nil }
        return
            "the nodes disagree about the vendor of \(name) (\(vendors.joined(separator: ", "))), so vendor "
            + "mechanisms can fail there; set the same 'vendor' in every node.yaml"
    }
}
