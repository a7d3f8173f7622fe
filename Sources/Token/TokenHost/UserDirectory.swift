import ClusterModel
import Glibc

// Users come from node.yaml and from the key policy file, so a login needs neither the node nor a quorum.

/// What a client presents besides its password.
struct LoginClaim {
    var name: String
    var slot: SlotNumber
    var peer: ApplicationPeer
    var isOlderProvider: Bool
}

/// An accepted login. It lasts for as long as its password would be accepted again.
struct UserLogin {
    var claim: LoginClaim
    var role: ApplicationUser.Role
    /// Empty if no login was required.
    var passwordHash: String
    /// `ApplicationAccess.revision` when the login was last checked.
    var revision: UInt64 = 0
}

struct UserDirectory {
    let configured: [ApplicationUser]
    let policy: KeyPolicyFile?

    var requiresLogin: Bool { !configured.isEmpty || policy?.access.requiresLogin == true }

    /// A hash to check when no password can match, so that the time does not reveal that.
    var decoyHash: String? { (policy?.access.users.first ?? configured.first)?.passwordHash }

    func user(named name: String) -> ApplicationUser? {
        let access = policy?.access
        if let user = access?.users.first(where: { $0.name == name }) { return user }
        return access?.removedUsers.contains(name) == true ? nil : configured.first { $0.name == name }
    }

    /// The logins that the claim can result in now, one for each valid password.
    func candidates(for claim: LoginClaim) -> [UserLogin] {
        // Read first, so that it is not newer than the user.
        let revision = policy?.access.revision ?? 0
        guard let user = user(named: claim.name) else { return [] }
        return user.acceptedHashes(slot: claim.slot, from: claim.peer, at: Int64(time(nil))).map {
            UserLogin(claim: claim, role: user.role, passwordHash: $0, revision: revision)
        }
    }

    /// For the audit log. It never quotes the claim, whose name may be a mistyped password.
    func causeOfRejecting(_ claim: LoginClaim) -> String {
        guard let user = user(named: claim.name) else { return "unknown user" }
        if user.isDisabled == true { return "user is disabled" }
        if user.partition != claim.slot { return "user belongs to slot \(user.partition), not \(claim.slot)" }
        return candidates(for: claim).isEmpty ? "user is bound to another client" : "wrong password"
    }

    /// The user's current role; nil if the user has left the partition, or was disabled or removed since the grant.
    func role(of grant: UserGrant, in slot: SlotNumber) -> ApplicationUser.Role? {
        guard let user = user(named: grant.name), user.isDisabled != true, user.partition == slot,
            user.validSince ?? 0 <= grant.revision
        else { return nil }
        return user.role
    }
}

extension UserLogin {
    /// Nil if no login was required.
    var grant: UserGrant? { passwordHash.isEmpty ? nil : UserGrant(name: claim.name, revision: revision) }
}
