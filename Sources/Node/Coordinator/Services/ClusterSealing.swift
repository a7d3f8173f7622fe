import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// The operations on sealed replication. A security officer's work does not pass through here: it uses the HSM directly.

struct ClusterSealing: ServicePart {
    let handle: NodeHandle

    /// The trials and a new transport key each need an RSA key.
    private static let checkLimit = Duration.seconds(20)

    func register(in service: inout ClusterService) {
        service.handle(API.getSealing) { _ in try await status() }
        service.handle(API.setSealing) {
            try await submit($0.body.enabled ? .enable : .disable, $0.id)
            return try await status()
        }
        service.handle(API.checkSealing) {
            try await check(Set($0.body.endpoints).sorted(), $0.id)
            return try await status()
        }
    }

    private func status() async throws(ManagementError) -> SealingStatus {
        SealingReport(catalog: try await currentNode().catalog).status
    }

    private func submit(_ command: SealingCommand, _ id: RequestID) async throws(ManagementError) {
        _ = try await ask(.change(.hsm(.sealing(command, at: Clock.wallClockSeconds))), requestID: id)
    }

    private func check(_ names: [EndpointName], _ id: RequestID) async throws(ManagementError) {
        try await submit(.check(names), id)
        let end = ContinuousClock.now + Self.checkLimit
        var node = try await currentNode()
        while true {
            let due = names.filter { node.catalog.endpoints[$0]?.isSealingCheckDue == true }
            guard !due.isEmpty else { return }
            guard due.contains(where: node.isReachable), ContinuousClock.now < end,
                (try? await Task.sleep(for: .milliseconds(50))) != nil
            else {
                throw ManagementError(
                    .recoveryConflict,
                    detail: "These HSMs have not responded: \(due.map(\.rawValue).joined(separator: ", ")).",
                    whatToDo: "They are checked as soon as they do; see 'hsmcluster endpoints list'.")
            }
            node = await onLoop { $0.snapshot }
        }
    }
}
