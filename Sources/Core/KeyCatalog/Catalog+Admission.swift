import ClusterModel

// The checks that decide a request before its command is applied: who may approve, whether its approval has been used,
// and whose card key it concerns.

extension Catalog {
    /// The outcome of a request whose command must not be applied; nil if it may proceed.
    func outcomeWithoutEffect(of command: CatalogCommand, _ note: AuditNote) -> CatalogOutcome? {
        guard let origin = note.origin else { return nil }
        if let credential = origin.credential, !access.accepts(credential, for: origin.actor) {
            return .refused(.access(.invalid("the account is bound to another certificate key")))
        }
        if let approval = usedApproval(for: note) {
            let reason = "request \(approval.id) has already been executed; submit a new request"
            return earlierOutcome(of: command, approval) ?? .refused(.access(.invalid(reason)))
        }
        switch command.plain {
        case .access(let order):
            // The roles of the origin do not count, because `access.bootstrap` grants them without an account.
            guard case .approve(let id) = order.command, let approval = access.approvals[id],
                approval.requestedBy != origin.actor,
                access.accounts[origin.actor]?.acts(as: approval.action.approvers) != true
            else { return nil }
            return .refused(.access(.roleNeeded(approval.action.approvers)))
        case .credentials(let order): return serialRejection(of: order).map { .refused(.credential($0)) }
        default: return nil
        }
    }

    /// Applies an admitted command, and records what later checks depend on.
    mutating func applyAdmitted(
        _ command: CatalogCommand, _ note: AuditNote, term: Term, index: LogIndex,
        _ changes: inout [RowChange]
    ) -> CatalogOutcome {
        let (accounts, types) = (access.accounts, credentials.types)
        let formerMethods = command.plain.selectedMethod.flatMap { credentials.type(named: $0.type) }
            .map { methods(of: $0) }
        let outcome = apply(command, term: term, index: index, changes: &changes)
        if case .refused = outcome {} else { voidApprovals(after: command, note, &changes) }
        if case .access = command.plain {
            for name in access.accounts.keys.filter({ accounts[$0] == nil }).sorted() {
                guard var account = access.accounts[name], account.binding == nil else { continue }
                account.binding = CertificateBinding()
                store(account, &changes)
            }
        }
        if case .credentials = outcome, let selected = command.plain.selectedMethod,
            var type = credentials.type(named: selected.type), selected.method.encryptsLongInputs
        {
            let isNewType = Int(type.number) >= types.count
            if note.origin?.roles.contains(.custodian) == true {
                type.rejectsBlockSerials = nil
            } else if isNewType || formerMethods?.contains(selected.method) != true {
                type.rejectsBlockSerials = true
            }
            if type != credentials.type(type.number) { store(type, &changes) }
        }
        return outcome
    }

    /// The result of an executed request, as far as the catalog still has it.
    private func earlierOutcome(of command: CatalogCommand, _ approval: Approval) -> CatalogOutcome? {
        if command.plain.isOfCards { return approval.tally.map { .credentials(.registered($0)) } }
        switch command.description.idempotency {
        case .byKey(let request): return key(ofRequest: request).map { .key($0) }
        case .byKeyStore(let name):
            // The filling of a key store may have been abandoned since.
            return keyStores[name].flatMap {
                $0.isActive || $0.isSoftware || $0.isWanted == true ? .keyStore($0) : nil
            }
        case .external: return nil
        case .secret: return .refused(.access(.secretShown(approval.id)))
        case .byState, .byPartitions, .recorded, .reapplied: return .done
        }
    }
}
