import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// The conditions of HSMs and of the routes to them.

extension StatusReport {
    func addEndpointConditions(_ endpoints: [EndpointStatus], to list: inout ConditionList) {
        var lost: [EndpointStatus] = []
        for endpoint in endpoints where endpoint.state != .removed {
            let (name, record) = (endpoint.name, node.catalog.endpoints[endpoint.name])
            func add(
                _ code: Condition.Code, _ severity: Condition.Severity, _ cause: String, _ remedy: String,
                causes: [NodeID] = []
            ) {
                list.add(
                    code, severity, cause: cause, remedy: remedy, affected: [.endpoint(name)],
                    causedBy: causes.map(AffectedItem.node))
            }
            let ownership = node.ownershipProblem(of: name)
            if let ownership {
                add(.endpointReadOnly, .warning, "\(name): \(ownership.cause)", ownership.remedy)
            }
            if let fault = record?.fault {
                add(
                    .endpointFaulty, .critical, "endpoint \(name) computed wrong results: \(fault.summary)",
                    "have the HSM repaired, then run 'hsmcluster endpoints enable \(name)'")
            } else if let record, record.handOver != nil {
                add(
                    .endpointDrained, .info, "\(name) is being handed over to an application",
                    "finish with 'hsmcluster endpoints hand-over', or abandon it with "
                        + "'hsmcluster endpoints \(record.wasInService ? "enable" : "remove") \(name)'")
            } else if endpoint.state == .drained {
                add(
                    .endpointDrained, .info, "\(name) is drained",
                    "run 'hsmcluster endpoints enable \(name)' when it is ready")
            } else if endpoint.nodes?.isEmpty == true {
                add(
                    .endpointUnavailable, .warning, "no member is configured to open endpoint \(name)",
                    "correct its 'nodes', or remove it")
            } else if node.catalog.undeclaredTwin(of: name) != nil, let reason = record?.reason {
                add(
                    .endpointUnavailable, .warning, "endpoint \(name) is not used: \(reason)",
                    "see 'hsmcluster endpoints share --help'")
            } else if endpoint.state == .unknown {
                add(
                    .endpointUnavailable, .warning,
                    "the state of \(name) is unknown, because no reachable node opens it",
                    "bring back node \((endpoint.nodes ?? []).listed(with: "or"))",
                    causes: (endpoint.nodes ?? []) + (haltReason == nil ? [] : [node.settings.id]))
            } else if endpoint.state == .receivingKeys {
                add(
                    .endpointUnavailable, .info, "\(name) is receiving keys",
                    "it enters service when it has them all")
            } else if !endpoint.state.receivesCalls {
                if ownership == nil { lost.append(endpoint) }
            } else {
                addRouteConditions(of: endpoint, to: &list)
            }
        }
        addCallConditions(endpoints.filter(\.state.receivesCalls), to: &list)
        guard !lost.isEmpty else { return }
        // One condition for all, because their consequences follow from losing them together.
        let causes = Dictionary(grouping: lost) { $0.error ?? $0.state.rawValue }.map {
            "\($1.map(\.name).listed()) cannot be used (\($0))"
        }
        list.add(
            .endpointUnavailable, cause: causes.sorted().joined(separator: "; "),
            remedy: "run 'hsmcluster endpoints check\(lost.count == 1 ? " \(lost[0].name)" : "")'",
            affected: lost.map { .endpoint($0.name) })
    }

    private func addRouteConditions(of endpoint: EndpointStatus, to list: inout ConditionList) {
        let (name, own) = (endpoint.name, node.settings.id)
        for seen in endpoint.observedBy ?? [] {
            guard let error = seen.error else { continue }
            list.add(
                .routeDown, cause: "node \(seen.node) cannot use endpoint \(name): \(error)",
                remedy: "run 'hsmcluster endpoints check \(name)'",
                affected: [.node(seen.node), .endpoint(name)])
        }
        guard !node.isReachable(name) else { return }
        list.add(
            .routeDown,
            cause: "node \(own) has no route to endpoint \(name), directly or through another node",
            remedy: "check its links to \((endpoint.nodes ?? []).named)",
            affected: [.node(own), .endpoint(name)], causedBy: [.node(own)])
    }
}
