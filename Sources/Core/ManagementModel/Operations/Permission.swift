// Who may call an operation. Every operation must name a permission, so none is open by mistake.

import ClusterModel

package enum Permission: Hashable, Sendable {
    /// Everybody, without authentication.
    case everybody
    /// Every caller with a certificate or token of this cluster.
    case everyCaller
    /// Every account that has a role, and the nodes.
    case everyRole
    /// Accounts with one of these roles.
    case roles(Set<AccessRole>)
    /// The same, and the nodes.
    case rolesOrNode(Set<AccessRole>)
    /// Accounts with one of these roles, and callers with an update ticket. The handler must check the ticket.
    case rolesOrTicket(Set<AccessRole>)

    /// Changing the cluster itself.
    package static let administrator = Permission.roles([.administrator])
    /// Changing key stores and master keys.
    package static let custodian = Permission.roles([.custodian])
    /// Using keys and registering cards.
    package static let frontEnd = Permission.roles([.frontEnd])
    /// Help-desk actions on a card.
    package static let helpDesk = Permission.roles([.frontEnd, .helpDesk])
    /// Reading cards and their types.
    package static let cardReading = Permission.reading(.frontEnd, .helpDesk)
    /// Authenticating to a card, for an update or to unblock its PIN.
    package static let cardAuthentication = Permission.rolesOrTicket([.frontEnd, .helpDesk])
    /// Reading the key inventory. Front ends are applications, so they may not see other applications' keys.
    package static let inventory = Permission.reading(.administrator, .custodian)

    /// Reading what these roles work with. Auditors can read everything.
    package static func reading(_ roles: AccessRole...) -> Permission { .roles(Set(roles).union([.auditor])) }

    package var acceptsTicket: Bool { if case .rolesOrTicket = self { true } else { false } }
}
