import ClusterModel

// What an auditor reads of a command. The leader says it when it proposes the command, and it goes into the log with
// it. Serial numbers of cards are named where one card is concerned, since nothing else tells which; holders never are.

extension Catalog {
    /// The log entry for a command: with its audit note, unless it is routine work of the cluster itself.
    /// - Parameter supports: Whether all members can apply commands of a version.
    package func entry(
        for command: CatalogCommand, origin: RequestOrigin?, at: Int64,
        supports: (UInt64) -> Bool = { _ in true }
    ) -> CatalogCommand {
        guard command.isPlain, !command.writesItself, origin != nil || isNotable(command) else {
            return command
        }
        let (action, described) = description(of: command)
        let demand = demand(for: command, origin)
        let isGuarded = demand?.action.isRequired(by: access.rules.approvals) == true
        var note = AuditNote(origin: origin, at: at, action: action, subject: "", approval: demand)
        // The state may have changed since, so the record must not read like another change.
        let isRepeated = isRepetition(command, origin) || usedApproval(for: note) != nil
        let subject = (isRepeated ? "repeated request, nothing changed: " : "") + described
        let subjects = AuditRecord.subjects(subject, source: origin?.source)
        note.subject = subjects[0]
        if origin != nil, supports(CatalogCommand.revocationVersion) { note.checksAdmission = true }
        // Only a request that waits for approval has to be stored.
        if !isGuarded { note.origin?.asked = nil }
        note.origin?.digest = nil
        note.origin?.source = nil
        var inner = command
        if let digest = origin?.digest, command.needsName {
            let named = CatalogCommand.named(command, digest: digest)
            if supports(named.version) { inner = named }
        }
        let needsControl =
            isGuarded || subjects.count > 1 || !access.rules.approvals.isEmpty && command.affectsApprovals
        if needsControl, supports(AccessCommand.controlVersion) {
            note.continuation =
                subjects.count > 1
                ? Array(subjects.dropFirst().prefix(CatalogLimits.auditContinuations)) : nil
            return .controlled(inner, note)
        }
        // Older members know only the parent rules, and show approvers the subject.
        if let demand {
            let isListed = access.rules.approvals.contains(demand.action)
            note.approval = .init(
                action: isListed ? demand.action : demand.action.parent ?? demand.action,
                digest: demand.digest)
            if isGuarded {
                note.subject = (demand.summary ?? subject) + (origin?.source.map { ", from \($0)" } ?? "")
            }
        }
        return .audited(inner, note)
    }

    /// Whether the request has been applied before and will not be applied again.
    private func isRepetition(_ command: CatalogCommand, _ origin: RequestOrigin?) -> Bool {
        switch command {
        case .partitions(_, let id): return partitions.requests.contains { $0.id == id }
        case .access, .hsm(.mechanism):
            if case .access(let order) = command, case .enrol = order.command { return false }
            guard command.needsName, origin?.digest != nil, let id = origin?.requestID else { return false }
            return requests.note(of: id, isOfCards: false) != nil
        default: return false
        }
    }

    private func demand(for command: CatalogCommand, _ origin: RequestOrigin?) -> AuditNote.Demand? {
        guard let origin, origin.actor != Ceremony.actor,
            case .approval(let rule, let request, let context) = dualControl(of: command)
        else { return nil }
        // An upgrade must not make C_DestroyObject fail, so the parent rule does not apply to applications.
        if rule == .destruction, origin.isApplication, !access.rules.approvals.contains(rule) { return nil }
        var demand = AuditNote.Demand(action: rule, digest: SHA256.hash(Array(request.utf8)))
        demand.summary = context.isEmpty ? request : "\(request) (\(context))"
        demand.grants = command.reversibleAccess.flatMap { $0.isGranted ? $0.subject : nil }
        return demand
    }

    private func isNotable(_ command: CatalogCommand) -> Bool {
        switch command {
        case .enrolEndpoint, .switchKeyStore, .abandonKeyStore, .destroyOrphan, .removeDuplicates, .access,
            .hsm(.recordFault):
            true
        case .activateKey(let operation, _, _), .failKey(let operation, _), .dropReplica(let operation, _, _):
            keys[operation].map { $0.application == nil } ?? false
        case .recovery(let command, _): command.isNotable
        case .hsm(.sealing(let command, _)): command.isNotable
        case .reportLogin(_, _, let outcome): outcome == .rejected || outcome == .revoked
        default: false
        }
    }
}

extension CatalogCommand {
    /// Commands that write their own records.
    fileprivate var writesItself: Bool {
        guard case .access(let order) = self else { return false }
        switch order.command {
        case .noteAttempts, .noteSignature, .noteEvents, .noteExport, .noteCredential: return true
        default: return false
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
