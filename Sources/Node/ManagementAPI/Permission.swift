// Who may use a resource: the column of the table of routes. A resource without a line there does not exist, so nothing
// is open by mistake.

import ClusterModel
import ManagementModel

/// Who may use one method of one resource.
enum Permission: Hashable, Sendable {
    /// Everybody, without authentication.
    case everybody
    /// Everybody who shows a certificate or token of this cluster, whatever it is good for.
    case everyCaller
    /// Every account that has any role, and the nodes.
    case everyRole
    /// Accounts with one of these roles.
    case roles(Set<AccessRole>)
    /// The same, and the nodes, which know it anyway.
    case rolesOrNode(Set<AccessRole>)
    /// Accounts with one of these roles, and whoever shows an update ticket: the cluster checks what it is for.
    case rolesOrTicket(Set<AccessRole>)

    /// What changes the cluster itself.
    static let administrator = Permission.roles([.administrator])
    /// What changes key stores and master keys.
    static let custodian = Permission.roles([.custodian])
    /// What cards and applications need.
    static let frontEnd = Permission.roles([.frontEnd])
    /// Help-desk actions on a card.
    static let helpDesk = Permission.roles([.frontEnd, .helpDesk])
    /// Reading cards and their types.
    static let cardReading = Permission.reading(.frontEnd, .helpDesk)
    /// Authenticating to a card, for an update or to unblock its PIN.
    static let cardAuthentication = Permission.rolesOrTicket([.frontEnd, .helpDesk])

    /// Reading what these roles work with; auditors read everything.
    static func reading(_ roles: AccessRole...) -> Permission { .roles(Set(roles).union([.auditor])) }

    /// Throws `unauthorized` when nobody is known to call, and `not-allowed` when `caller` lacks the role.
    func demand(of caller: Caller?, hasTicket: Bool) throws(ManagementError) {
        if case .everybody = self { return }
        if case .rolesOrTicket = self, hasTicket { return }
        guard let caller else {
            throw ManagementError(.unauthorized, detail: "The request has neither certificate nor token.")
        }
        if case .rolesOrNode = self, case .node = caller.identity { return }
        switch self {
        case .everybody, .everyCaller: return
        case .everyRole:
            if case .node = caller.identity { return }
            guard caller.roles.isEmpty else { return }
            throw ManagementError(.notAllowed, detail: "\(caller.identity) has no role.")
        case .roles(let roles), .rolesOrTicket(let roles), .rolesOrNode(let roles):
            guard caller.roles.isDisjoint(with: roles) else { return }
            let names = roles.sorted().map(\.rawValue).joined(separator: " or ")
            throw ManagementError(.notAllowed, detail: "\(caller.identity) needs the role \(names).")
        }
    }
}
