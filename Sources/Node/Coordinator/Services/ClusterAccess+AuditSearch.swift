import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Filters the audit log in this node's copy, so that a search does not occupy the leader.

extension ClusterAccess {
    /// Bounds the work for a label that many keys share. Most records also quote the label.
    private static let keysOfLabel = 32

    func searchAudit(_ question: AuditQuestion) async throws(ManagementError) -> AuditList {
        let catalog = try await currentNode().catalog
        return await Self.onOwnThread {
            let (trail, filter) = (catalog.audit, question.filter)
            let names = filter.key.map { Self.auditNames(ofKey: $0, in: catalog) } ?? []
            let end = max(trail.first, min(trail.next, filter.before ?? .max))
            var numbers = max(trail.first, min(question.after, end - 1) + 1)..<end
            var lines: [AuditTrail.Line] = []
            while lines.count < question.limit,
                let number = question.isNewest ? numbers.popLast() : numbers.popFirst()
            {
                if let line = trail.line(number), filter.matches(line.record, keyNames: names) {
                    lines.append(line)
                }
            }
            if question.isNewest { lines.reverse() }
            var list = AuditList(
                records: lines.map { AuditList.Record($0.record, hash: $0.hash) },
                previousHash: lines.first?.previous ?? AuditRecord.origin,
                next: question.isNewest || numbers.isEmpty ? nil : lines.last?.record.number,
                oldest: trail.first,
                publicKey: nil)
            list.filtered = true
            return list
        }
    }

    /// Records name a master key by its label, and another key by its quoted label, its number or both.
    private static func auditNames(ofKey text: String, in catalog: Catalog) -> [String] {
        let number = UInt64(text)
        let keys = catalog.keysInOrder.filter { $0.number == number || $0.displayName == text }.suffix(
            keysOfLabel)
        let purged = number ?? 0 >= ApplicationObjectLimits.firstNumber ? [text] : []
        return [text.quoted] + purged + keys.map { $0.application == nil ? $0.label : "\($0.number)" }
    }
}
