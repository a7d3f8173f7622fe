// Enforces the permission of an operation.

import ClusterModel
import ManagementModel

extension Permission {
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

extension ManagementContext {
    /// Whether the status and the metrics may name the keys and users of every partition.
    var showsInventory: Bool { (try? Permission.inventory.demand(of: caller, hasTicket: false)) != nil }
}
