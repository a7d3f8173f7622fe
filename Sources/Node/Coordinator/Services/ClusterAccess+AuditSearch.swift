import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Filters the audit log in this node's copy, so that a search does not occupy the leader.

extension ClusterAccess {
    /// Bounds the work for a label that many keys share. Most records also quote the label.
    private static let keysOfLabel = 32
    /// The groups of actions in which a quoted name can be a key's label. Others quote partitions, users and the like.
    private static let keyActions: Set<Substring> = [
        "key", "master-key", "object", "approval", "sealing", "audit",
    ]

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
        let identifiers = purged + keys.map { $0.application == nil ? $0.label : "\($0.number)" }
        // The request for a key is recorded before the key has a number.
        let origins = keys.compactMap { key in
            catalog.history(of: key).first?.cause.map { (key: key, cause: $0) }
        }
        let quoted = text.quoted
        return { record in
            if identifiers.contains(where: record.subject.contains(name:)) { return true }
            let group = record.action.prefix { $0 != "." }
            if keyActions.contains(group), record.subject.contains(name: quoted) { return true }
            return origins.contains { key, cause in
                guard cause.at == record.at, cause.actor == record.actor else { return false }
                guard key.application == nil else {
                    return group == "object" && record.subject.contains(name: key.displayName.quoted)
                }
                return group == "master-key" && !record.subject.contains(KeyLabel.prefix)
            }
        }
    }
}
