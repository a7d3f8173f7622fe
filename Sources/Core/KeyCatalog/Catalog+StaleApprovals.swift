import ClusterModel

// An approval is a decision about the situation in which it was given. It must not outlast a later suspension of the
// same key, account or user, or the revocation of the certificate with which it may have been given.

extension CatalogCommand {
    /// What the command returns to use, or takes out of use.
    var reversibleAccess: (subject: String, isGranted: Bool)? {
        switch plain {
        case .recovery(.transition(let operation, let transition, _, let isForced), _):
            // A forced suspension or deactivation can lift a compromise.
            let lifts = isForced && [.suspend, .deactivate].contains(transition)
            return ("key \(operation)", lifts || [.activate, .undelete].contains(transition))
        case .partitions(.enableUser(let name, _), _): return ("user \(name)", true)
        case .partitions(.disableUser(let name, _), _): return ("user \(name)", false)
        case .access(let order):
            switch order.command {
            case .resumeAccount(let name): return ("account \(name)", true)
            case .suspendAccount(let name): return ("account \(name)", false)
            default: return nil
            }
        default: return nil
        }
    }

    /// The account whose certificates the command revokes or replaces.
    fileprivate var distrustedAccount: String? {
        guard case .access(let order) = plain else { return nil }
        switch order.command {
        case .bindAccount(let name, _): return name
        case .revokeCertificate(let id):
            let prefix = CertificateName.Holder.client("").description
            return id.holder.hasPrefix(prefix) ? String(id.holder.dropFirst(prefix.count)) : nil
        default: return nil
        }
    }
}

extension Catalog {
    /// Call after the command has been applied successfully.
    mutating func voidApprovals(
        after command: CatalogCommand, _ note: AuditNote, _ changes: inout [RowChange]
    ) {
        let withdrawn = command.reversibleAccess.flatMap { $0.isGranted ? nil : $0.subject }
        let account = command.distrustedAccount
        guard withdrawn != nil || account != nil, let origin = note.origin else { return }
        for former in openApprovals(at: note.at) where former.id != origin.requestID {
            var approval = former
            if withdrawn != nil, approval.grants == withdrawn { approval.refusedBy = origin.actor }
            approval.approvers.removeAll { $0 == account }
            if approval != former { store(approval, &changes) }
        }
    }
}
