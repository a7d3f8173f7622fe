import ClusterModel

// What an auditor reads of a command. The leader says it when it proposes the command, and it goes into the log with
// it. Serial numbers of cards are named where one card is concerned, since nothing else tells which; holders never are.

extension Catalog {
    /// The log entry for a command: with its audit note, unless it is routine work of the cluster itself.
    package func entry(for command: CatalogCommand, origin: RequestOrigin?, at: Int64) -> CatalogCommand {
        let description = command.description
        guard command.isPlain, needsNote(description.auditing, isRequested: origin != nil) else {
            return command
        }
        let demand = demand(for: command, description, origin)
        let isGuarded = demand?.action.isRequired(by: access.rules.approvals) == true
        var note = AuditNote(
            origin: origin, at: at, action: description.action, subject: "", approval: demand)
        // The state may have changed since, so the record must not read like another change.
        let isRepeated = isRepetition(command, description, origin) || usedApproval(for: note) != nil
        let subject = (isRepeated ? "repeated request, nothing changed: " : "") + description.subject(self)
        let subjects = AuditRecord.subjects(subject, source: origin?.source)
        note.subject = subjects[0]
        if origin != nil { note.checksAdmission = true }
        // Only a request that waits for approval has to be stored.
        if !isGuarded { note.origin?.asked = nil }
        note.origin?.digest = nil
        note.origin?.source = nil
        var inner = command
        if let digest = origin?.digest, description.idempotency.needsName {
            inner = .named(command, digest: digest)
        }
        let needsControl =
            isGuarded || subjects.count > 1 || !access.rules.approvals.isEmpty && command.affectsApprovals
        if needsControl {
            note.continuation =
                subjects.count > 1
                ? Array(subjects.dropFirst().prefix(CatalogLimits.auditContinuations)) : nil
            return .controlled(inner, note)
        }
        // The policy can change before the entry is applied. An `audited` entry names the parent of an unlisted rule.
        if let demand {
            let isListed = access.rules.approvals.contains(demand.action)
            note.approval = .init(
                action: isListed ? demand.action : demand.action.parent ?? demand.action,
                digest: demand.digest)
        }
        return .audited(inner, note)
    }

    /// Whether the request has been applied before and will not be applied again.
    private func isRepetition(
        _ command: CatalogCommand, _ description: CommandDescription, _ origin: RequestOrigin?
    ) -> Bool {
        switch description.idempotency {
        case .byPartitions(let id): return partitions.requests.contains { $0.id == id }
        case .recorded, .secret:
            guard !command.isOfCards, origin?.digest != nil, let id = origin?.requestID else { return false }
            return requests.note(of: id, isOfCards: false) != nil
        case .byState, .byKey, .byKeyStore, .external, .reapplied: return false
        }
    }

    private func demand(
        for command: CatalogCommand, _ description: CommandDescription, _ origin: RequestOrigin?
    ) -> AuditNote.Demand? {
        guard let origin, origin.actor != Ceremony.actor,
            case .approval(let rule, let request, let context) = description.dualControl(in: self)
        else { return nil }
        // An upgrade must not make C_DestroyObject fail, so the parent rule does not apply to applications.
        if rule == .destruction, origin.isApplication, !access.rules.approvals.contains(rule) { return nil }
        var demand = AuditNote.Demand(action: rule, digest: SHA256.hash(Array(request.utf8)))
        demand.summary = context.isEmpty ? request : "\(request) (\(context))"
        demand.grants = command.reversibleAccess.flatMap { $0.isGranted ? $0.subject : nil }
        return demand
    }

    private func needsNote(_ auditing: CommandDescription.Auditing, isRequested: Bool) -> Bool {
        switch auditing {
        case .onRequest: isRequested
        case .always: true
        case .forMasterKey(let key): isRequested || keys[key].map { $0.application == nil } == true
        case .never: false
        }
    }
}

extension CatalogCommand {
    /// The version that all members need for this log entry. It also covers the flags that the leader sets, which an
    /// older member would ignore.
    package var entryVersion: UInt64 {
        var needed = version
        if case .access(let order) = plain, order.keepsExpiredTokens == true { needed = max(needed, 13) }
        switch self {
        case .audited(_, let note), .controlled(_, let note):
            return note.checksAdmission == true ? max(needed, Self.revocationVersion) : needed
        default: return needed
        }
    }

    /// Commands for which `controlled` makes a difference even if they need no approval.
    fileprivate var affectsApprovals: Bool {
        switch self {
        case .access, .enableEndpoint: true
        default: false
        }
    }
}
