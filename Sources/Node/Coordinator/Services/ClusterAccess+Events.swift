import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Moves audit events from the node's spool into the audit log, and records from there to the journal.

extension ClusterAccess {
    /// What decides whether and how events are submitted.
    struct EventTerms: Sendable {
        let hasLeader: Bool
        let isNearlyFull: Bool

        init(_ node: Node) {
            hasLeader = node.log.leader != nil
            isNearlyFull = node.catalog.unexportedAuditRecords >= AuditSpool.nearlyFull
        }
    }

    private static let period = Duration.seconds(1)

    package func record(_ event: AuditEvent) async {
        loop.audit.record(event)
        if event.kind == .action { await loop.audit.save() }
    }

    package func confirmExport(_ mark: AuditMark, requestID: RequestID) async throws(ManagementError) {
        let found = try await audit(AuditQuestion(after: max(mark.number, 1) - 1, limit: 1)).records.first
        guard let hash = Hex.decode(mark.hash), found?.hash == mark.hash.lowercased() else {
            throw ManagementError(
                .auditTampered, detail: "The audit log has no record \(mark.number) with this hash.")
        }
        try await change(.noteExport(record: mark.number, hash: hash), requestID)
    }

    func streamAudit(_ trail: AuditTrail) async {
        await loop.audit.save(streaming: trail)
        try? await Task.sleep(for: Self.period)
    }

    func submitEvents(_ terms: EventTerms) async {
        while terms.hasLeader, let batch = await loop.audit.nextBatch(isNearlyFull: terms.isNearlyFull) {
            let command = AccessCommand.noteEvents(node: configuration.node, batch: batch.id, batch.events)
            guard (try? await change(command, batch.id)) != nil else { break }
            loop.audit.confirmBatch()
            if batch.events.count < CatalogLimits.refusedAttempts { break }
        }
        try? await Task.sleep(for: Self.period)
    }
}
