import ClusterModel
import ManagementModel
import NodeCore

// What the latest calls say about HSMs that pass their health checks.

extension StatusReport {
    private var allOutcomes: [CallOutcomes] {
        ([node.settings.id] + peers.keys.sorted()).filter(isRunning).compactMap(outcomes(on:))
    }

    /// The HSMs on which calls fail through some node and succeed through none, with the error.
    var failingEndpoints: [EndpointName: String] {
        let succeeding = Set(allOutcomes.flatMap(\.succeeding))
        return allOutcomes.reduce(into: [:]) { $0.merge($1.failing) { first, _ in first } }
            .filter { !succeeding.contains($0.key) }
    }

    var creationFailures: [EndpointName: CreationFailure] {
        allOutcomes.reduce(into: [:]) { $0.merge($1.creationFailures) { first, _ in first } }
    }

    var fullEndpoints: [EndpointName] { creationFailures.filter { $0.value == .full }.keys.sorted() }

    func addCallConditions(_ endpoints: [EndpointStatus], to list: inout ConditionList) {
        let failing: [(name: EndpointName, text: String)] = endpoints.compactMap { endpoint in
            let routes = (endpoint.observedBy ?? []).filter { $0.callError != nil }
            return routes.first?.callError.map {
                (endpoint.name, "\(endpoint.name) through \(routes.map(\.node).named) (\($0))")
            }
        }
        if !failing.isEmpty {
            list.add(
                .callsFailing, cause: "all recent calls have failed on \(failing.map(\.text).listed())",
                remedy: "see the HSM's own log; 'hsmcluster applications list' shows the calls",
                affected: failing.map { .endpoint($0.name) })
        }
        let full = fullEndpoints.filter(endpoints.map(\.name).contains)
        guard !full.isEmpty else { return }
        list.add(
            .hsmFull, cause: "\(full.listed()) had no room for the latest key",
            remedy: "destroy and purge keys that are no longer needed, or raise the HSM's storage limit",
            affected: full.map(AffectedItem.endpoint))
    }
}

extension EndpointState {
    /// The leader keeps a failing HSM in service, because only further calls can show that it has recovered.
    var receivesCalls: Bool { self == .inService || self == .failing }
}
