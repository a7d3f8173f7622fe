import ClusterConfiguration
import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// The nodes as people see and move them.

/// The nodes, and what this one tells of itself.
struct ClusterNodes: LocalNode, ServicePart {
    let handle: NodeHandle
    let elections: ElectionCount
    let rings: OwnRings
    let auditReader: AuditReader

    func register(in service: inout ClusterService) {
        service.handle(API.listNodes) { _ in await nodes() }
        service.handle(API.getStatus) { _ in await status() }
        service.handle(API.getUsage) { call in
            await Self.onOwnThread { loop.monitor.usage(after: call.parameters) }
        }
        service.handle(API.listApplications) { call in
            if let name = call.parameters.partition {
                _ = try await onLoop { $0.catalog }.partition(named: name)
            }
            return await Self.onOwnThread { loop.monitor.applications(call.parameters) }
        }
        service.handle(API.listSites) { _ in await status().sites ?? [] }
        service.handle(API.completeBackup) { _ in try await completeBackup() }
        service.handle(API.addNode) { try await addNode($0.body, requestID: $0.id) }
        service.handle(API.declareSiteDown) {
            try await declareSite($0.parameters, isDown: true, requestID: $0.id)
        }
        service.handle(API.declareSiteUp) {
            try await declareSite($0.parameters, isDown: false, requestID: $0.id)
        }
        service.handle(API.promoteNode) { try await promoteNode($0.parameters, requestID: $0.id) }
        service.handle(API.removeNode) { try await removeNode($0.parameters, requestID: $0.id) }
        service.handle(API.convertWitness) { try await convertWitness($0.parameters, requestID: $0.id) }
        service.handle(API.transferLeadership) { try await transferLeadership($0.body, requestID: $0.id) }
        service.handle(API.migrateControlPlane) { try await migrate($0.body, requestID: $0.id) }
    }

    /// This node's own view; needs neither leader nor quorum.
    package func status(showsInventory: Bool) async -> ClusterStatus {
        var report = await report()
        (report.showsInventory, report.audit) = (
            showsInventory, auditReader.measures(report.node.catalog.audit)
        )
        return report.status
    }

    package func load() async -> LoadReport { loop.monitor.load }

    /// The nodes as this node sees them.
    package func nodes() async -> [NodeStatus] { await status().nodes }

    /// Lets another node lead.
    package func transferLeadership(
        _ request: TransferLeadership, requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus] {
        try await changed(by: .transferLeadership(to: request.to, requestID: requestID), requestID)
    }

    /// Lets a node take part as a learner.
    package func addNode(
        _ request: AddNode, requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus] {
        guard let address = NetworkAddress(request.address), let api = APIAddress(request.api) else {
            throw .invalid(
                "address or api is invalid",
                "Use an address such as 10.0.0.4:7100 and an api such as https://10.0.0.4:7200.")
        }
        let record = NodeRecord(id: request.id, peerAddress: "\(address)", apiAddress: "\(api)")
        let isNeeded = try await demandApproval(
            for: .admitNode, "node \(record.id) at \(record.peerAddress), API \(record.apiAddress)"
        ) { $0.catalog.nodes[record.id] == record && $0.catalog.membership?.contains(record.id) == true }
        guard isNeeded else { return await nodes() }
        return try await changed(by: .addNode(record), requestID)
    }

    /// Lets a learner vote.
    package func promoteNode(
        _ id: NodeID, requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus] {
        try await changed(by: .promoteNode(id), requestID)
    }

    /// Lets a node take part no more.
    package func removeNode(
        _ id: NodeID, requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus] {
        let isNeeded = try await demandApproval(for: .removeNode, "node \(id) from the cluster") {
            $0.catalog.membership?.former?.contains(id) == true
        }
        RequestWrites.current?.note(removing: id)
        guard isNeeded else { return await nodes() }
        return try await changed(by: .removeNode(id), requestID)
    }

    /// Declares a site down, or withdraws that.
    package func declareSite(_ name: String, isDown: Bool, requestID: RequestID) async throws(ManagementError)
        -> [SiteStatus]
    {
        _ = try await changed(by: .change(.topology(.declareSite(name, isDown: isDown))), requestID)
        return await report().sites
    }

    func changed(
        by request: ClientRequest, _ requestID: RequestID
    ) async throws(ManagementError) -> [NodeStatus] {
        _ = try await ask(request, requestID: requestID)
        // A read is answered by this node once it has applied what was committed before: the change is in its view
        // then.
        _ = try? await readBarrier()
        return await nodes()
    }
}
