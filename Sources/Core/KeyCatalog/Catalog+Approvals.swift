import ClusterModel

// The dual control policy and the life of approval requests.

extension Catalog {
    mutating func setPolicy(
        _ actions: [ApprovalAction], required: Int?, _ order: AccessOrder, _ changes: inout [RowChange]
    ) throws(AccessRefusal) {
        let (actions, before) = (Set(actions).sorted(), access.rules.requiredApprovals ?? 1)
        let required = required ?? before
        guard required >= 1 else { throw .invalid("at least one approval is required") }
        // Without enough approvers, nothing under the rule could happen again, including a change of the policy.
        for action in actions where required > before || !access.rules.approvals.contains(action) {
            let others = access.accounts.values.count {
                $0.name != order.origin?.actor && $0.acts(as: action.approvers)
            }
            guard others >= required else { throw .nobodyToApprove(action) }
        }
        access.rules.approvals = actions
        access.rules.requiredApprovals = required == 1 ? nil : required
        guard required > before else { return }
        for var approval in openApprovals(at: order.at) where approval.id != order.origin?.requestID {
            approval.required = required
            store(approval, &changes)
        }
    }

    mutating func decide(
        _ id: RequestID, _ order: AccessOrder, approves: Bool, _ changes: inout [RowChange]
    ) throws(AccessRefusal) {
        guard var approval = access.approvals[id], let origin = order.origin else {
            throw .approvalUnknown(id)
        }
        let isOwn = approval.requestedBy == origin.actor
        guard !isOwn || !approves else { throw .approvalOwn(id) }
        // The requester may withdraw the request.
        guard isOwn || origin.roles.contains(approval.action.approvers),
            access.accounts[origin.actor]?.suspendedBy == nil
        else { throw .roleNeeded(approval.action.approvers) }
        let hasApproved = approval.approvers.contains(origin.actor)
        switch approval.state(at: order.at) {
        case .waiting: break
        case .approved where !approves || hasApproved: break
        case .refused where !approves: return
        default: throw .approvalUnknown(id)
        }
        if !approves {
            approval.refusedBy = origin.actor
        } else if !hasApproved {
            approval.approvers.append(origin.actor)
        }
        store(approval, &changes)
    }

    /// Removes the votes that an account may no longer cast, and rejects its requests if it is suspended or removed.
    mutating func voidApprovals(
        of name: String, by actor: String, at now: Int64, _ changes: inout [RowChange]
    ) {
        let account = access.accounts[name]
        for former in openApprovals(at: now) {
            var approval = former
            if account?.acts(as: approval.action.approvers) != true {
                approval.approvers.removeAll { $0 == name }
            }
            if approval.requestedBy == name, account == nil || account?.suspendedBy != nil {
                approval.refusedBy = actor
            }
            if approval != former { store(approval, &changes) }
        }
    }

    /// The approval that a request refers to. No request ID survives a PKCS#11 call or the import of a card list, so
    /// these requests are recognized by their content.
    func approval(for note: AuditNote) -> Approval? {
        guard let demand = note.approval, let origin = note.origin, let id = origin.requestID else {
            return nil
        }
        if let known = access.approvals[id] { return known }
        guard demand.summary != nil, origin.isApplication || demand.action == .cards else { return nil }
        let alike = access.approvals.values.filter {
            $0.digest == demand.digest && $0.requestedBy == origin.actor
        }
        .sorted { $0.id < $1.id }
        return alike.first { $0.usedBy == id } ?? alike.first { $0.state(at: note.at) == .approved }
            ?? alike.first { $0.isOpen(at: note.at) }
    }

    /// The approval of a request that was executed a short time ago and is now repeated.
    func usedApproval(for note: AuditNote) -> Approval? {
        guard let known = approval(for: note), let usedAt = known.usedAt,
            known.digest == note.approval?.digest, known.requestedBy == note.origin?.actor,
            note.at &- usedAt < CatalogLimits.approvalRepeatSeconds
        else { return nil }
        return known
    }

    /// Throws unless the request needs no approval or has it. The first attempt files the approval request.
    mutating func demandApproval(_ note: AuditNote, _ changes: inout [RowChange]) throws(CatalogRefusal) {
        guard let demand = note.approval, let origin = note.origin,
            demand.action.isRequired(by: access.rules.approvals)
        else { return }
        guard let id = origin.requestID else { throw .outOfBounds("the request has no id") }
        if let known = approval(for: note) {
            guard known.action == demand.action || known.action == demand.action.parent,
                known.digest == demand.digest,
                known.requestedBy == origin.actor
            else { throw .requestConflict(id) }
            switch known.state(at: note.at) {
            case .approved: return
            // Only entries without `checksAdmission` get here.
            case .used where note.at &- (known.usedAt ?? 0) < CatalogLimits.approvalRepeatSeconds: return
            case .waiting: throw .access(.approvalNeeded(known.id, demand.action))
            case .refused: throw .access(.approvalRefused(id))
            case .used, .expired: break
            }
        }
        makeRoom(for: demand.summary == nil ? nil : origin.actor, note.at, &changes)
        var approval = Approval(
            id: id, action: demand.action, subject: demand.summary ?? note.subject, digest: demand.digest,
            requestedBy: origin.actor, requestedAt: note.at,
            expiresAt: note.at &+ CatalogLimits.approvalSeconds,
            required: access.rules.requiredApprovals, asked: origin.asked)
        if note.checksAdmission == true {
            approval.grants = demand.grants
            allowRecovery(&approval)
        }
        store(approval, &changes)
        throw .access(.approvalNeeded(id, demand.action))
    }

    /// Lets a bootstrap identity repair accounts with the approvals of the administrators who remain. One person can
    /// cause a shortage by suspending the others, so a delay gives everyone time to notice and intervene.
    private func allowRecovery(_ approval: inout Approval) {
        guard approval.action == .accounts, access.accounts[approval.requestedBy] == nil else { return }
        let remaining = access.accounts.values.count {
            $0.canApprove(as: .administrator, at: approval.requestedAt)
        }
        guard remaining < approval.required ?? 1 else { return }
        approval.required = remaining
        approval.notBefore = approval.requestedAt &+ CatalogLimits.approverRecoverySeconds
        approval.expiresAt &+= CatalogLimits.approverRecoverySeconds
    }

    /// Marks the approval of an executed request as used.
    mutating func useApproval(_ note: AuditNote, _ outcome: CatalogOutcome, _ changes: inout [RowChange]) {
        guard var approval = approval(for: note), approval.state(at: note.at) == .approved else { return }
        approval.usedAt = note.at
        if case .credentials(.registered(let tally)) = outcome { approval.tally = tally }
        if approval.id != note.origin?.requestID { approval.usedBy = note.origin?.requestID }
        store(approval, &changes)
    }

    func openApprovals(at now: Int64) -> [Approval] {
        access.approvals.values.filter { $0.isOpen(at: now) }.sorted { $0.id < $1.id }
    }

    mutating func store(_ approval: Approval, _ changes: inout [RowChange]) {
        access.approvals[approval.id] = approval
        changes.append(Table.approvals.row(approval))
    }

    /// Drops the oldest closed request, or else the requester's own, so that a flood does not displace other people's.
    private mutating func makeRoom(for requester: String?, _ now: Int64, _ changes: inout [RowChange]) {
        guard access.approvals.count >= CatalogLimits.approvals else { return }
        func rank(_ approval: Approval) -> (Int, Int64, RequestID) {
            (
                !approval.isOpen(at: now) ? 0 : approval.requestedBy == requester ? 1 : 2,
                approval.requestedAt, approval.id
            )
        }
        guard let oldest = access.approvals.values.min(by: { rank($0) < rank($1) }) else { return }
        access.approvals[oldest.id] = nil
        changes.append(Table.approvals.deletion(of: "\(oldest.id)"))
    }
}

extension Approval {
    /// Whether it can still be approved or used.
    func isOpen(at now: Int64) -> Bool { [.waiting, .approved].contains(state(at: now)) }
}
