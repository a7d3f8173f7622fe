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
            let concernsKey = filter.key.map { Self.matcher(ofKey: $0, in: catalog) } ?? { _ in true }
            let end = max(trail.first, min(trail.next, filter.before ?? .max))
            var numbers = max(trail.first, min(question.after, end - 1) + 1)..<end
            var lines: [AuditTrail.Line] = []
            while lines.count < question.limit,
                let number = question.isNewest ? numbers.popLast() : numbers.popFirst()
            {
                if let line = trail.line(number), filter.matches(line.record, concernsKey: concernsKey) {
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
    private static func matcher(ofKey text: String, in catalog: Catalog) -> (AuditRecord) -> Bool {
        let number = UInt64(text)
        let keys = catalog.keysInOrder.filter { $0.number == number || $0.displayName == text }.suffix(
            keysOfLabel)
        let purged = number ?? 0 >= ApplicationObjectLimits.firstNumber ? [text] : []
        let names = [text.quoted] + purged + keys.map { $0.application == nil ? $0.label : "\($0.number)" }
        // The request for a master key is recorded before the key has a label.
        let origins = keys.filter { $0.application == nil }.compactMap {
            catalog.history(of: $0).first?.cause
        }
        return { record in
            names.contains(where: record.subject.contains(name:))
                || record.action.hasPrefix("master-key.") && !record.subject.contains(KeyLabel.prefix)
                    && origins.contains { $0.at == record.at && $0.actor == record.actor }
        }
    }
}
