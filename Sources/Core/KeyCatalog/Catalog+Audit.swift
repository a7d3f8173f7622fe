import ClusterModel
import WireFormat

// A change and its record in the audit are one entry of the log, so neither exists without the other.

extension Catalog {
    /// Carries a command out and writes down who asked and what came of it.
    mutating func applyAudited(
        _ command: CatalogCommand, _ note: AuditNote, term: Term, index: LogIndex,
        _ changes: inout [RowChange]
    ) -> CatalogOutcome {
        var outcome: CatalogOutcome
        do throws(CatalogRefusal) {
            guard command.isPlain else { throw .outOfBounds("commands are nested too deeply") }
            let isChecked = note.checksAdmission == true
            if isChecked, let origin = note.origin, let credential = origin.credential {
                bind(origin.actor, to: credential, at: note.at, &changes)
            }
            if let known = try answer(again: command, note) {
                outcome = known
            } else if isChecked, let decided = outcomeWithoutEffect(of: command, note) {
                outcome = decided
            } else {
                // A resumed import sends the batches again that are complete.
                if note.approval?.action != .cards || !addsNoCard(command) {
                    try demandApproval(note, &changes)
                }
                outcome =
                    isChecked
                    ? applyAdmitted(command, note, term: term, index: index, &changes)
                    : apply(command, term: term, index: index, changes: &changes)
            }
        } catch {
            outcome = .refused(error)
        }
        var result = "done"
        if case .refused(let refusal) = outcome {
            result = "refused: \(refusal.code)"
        } else {
            useApproval(note, outcome, &changes)
            remember(command, note, index, &changes)
        }
        record(note.origin?.actor ?? "cluster", note.at, note.action, note.subject, result, &changes)
        return outcome
    }

    mutating func applyControlled(
        _ command: CatalogCommand, _ note: AuditNote, term: Term, index: LogIndex,
        _ changes: inout [RowChange]
    ) -> CatalogOutcome {
        let (actor, accounts) = (note.origin?.actor ?? "cluster", access.accounts)
        // A removal can commit after the leader has classified this command as exempt.
        if case .enableEndpoint(let name) = command, note.approval == nil,
            endpoints[name]?.withdrawal == .removed || endpoints[name]?.handOver != nil
        {
            let refusal = CatalogRefusal.endpointWithdrawn(name)
            record(actor, note.at, note.action, note.subject, "refused: \(refusal.code)", &changes)
            return .refused(refusal)
        }
        let outcome = applyAudited(command, note, term: term, index: index, &changes)
        for text in note.continuation ?? [] {
            record(actor, note.at, "audit.continued", text, "done", &changes)
        }
        if case .access = command.plain {
            for name in accounts.keys.sorted() where accounts[name]?.roles != access.accounts[name]?.roles {
                voidApprovals(of: name, by: actor, at: note.at, &changes)
            }
        }
        return outcome
    }

    mutating func note(
        _ events: [AuditEvent], of node: NodeID, batch: Identifier128, _ changes: inout [RowChange]
    ) {
        var batches = access.rules.eventBatches ?? [:]
        guard batches.updateValue(batch, forKey: "\(node)") != batch else { return }
        access.rules.eventBatches = batches
        for event in events.prefix(CatalogLimits.refusedAttempts) {
            let subject = AuditRecord.subjects(event.subject, source: event.source ?? "node \(node)")[0]
            let times = event.count > 1 ? " (\(event.count) times)" : ""
            record(event.actor, event.at, event.action, subject, event.outcome + times, &changes)
        }
    }

    /// How many of the retained audit records no export has confirmed.
    package var unexportedAuditRecords: Int {
        min(
            audit.count, Int(clamping: (audit.next - 1) - min(audit.next - 1, access.rules.exportedUpTo ?? 0))
        )
    }

    mutating func record(
        _ actor: String, _ at: Int64, _ action: String, _ subject: String, _ outcome: String,
        _ changes: inout [RowChange]
    ) {
        let entry = audit.append(
            at: at, actor: actor, action: action, subject: subject, outcome: outcome,
            limit: CatalogLimits.auditRecords)
        changes.append(Table.audit.row("\(entry.number)", bytes: entry.row))
        if let pruned = entry.pruned {
            changes.append(Table.audit.deletion(of: "\(pruned)"))
        }
    }

    mutating func note(_ attempts: [RefusedAttempt], _ at: Int64, _ changes: inout [RowChange]) {
        for attempt in attempts.prefix(CatalogLimits.refusedAttempts) {
            let times = attempt.count > 1 ? " (\(attempt.count) times)" : ""
            record(attempt.actor, at, attempt.action, "", attempt.reason + times, &changes)
        }
    }

    mutating func completeAudit() throws(CatalogRowError) {
        do {
            try audit.finishLoading()
        } catch {
            throw CatalogRowError(table: Table.audit.name, key: "", detail: "a record is missing")
        }
    }
}

extension CatalogCommand {
    /// The command without who asked for it.
    package var plain: CatalogCommand {
        switch self {
        case .audited(let command, _), .controlled(let command, _), .named(let command, _): command.plain
        default: self
        }
    }

    var isPlain: Bool {
        switch self {
        case .audited, .controlled: false
        default: true
        }
    }
}
