import ClusterModel

// Who may use the cluster, as the catalog keeps it. Of tokens it knows hashes only: 256 random bits cannot be guessed,
// so one round of SHA-256 is as good as a slow hash.

/// Accounts, the policy for two people, and what waits for a second one.
package struct AccessRegistry: Hashable, Sendable {
    /// Accounts by name.
    package internal(set) var accounts: [String: Account] = [:]
    /// What waits for a second person, or did, by the request's id.
    package internal(set) var approvals: [RequestID: Approval] = [:]
    /// What there is one of.
    package internal(set) var rules = AccessRules()
    /// Accounts by the hash of each token.
    var owners: [[UInt8]: String] = [:]

    /// Nobody.
    package init() {}

    /// The account that a token opens, and the token; nil when nobody has it. Whether it has ended, the caller looks.
    package func owner(ofToken hash: [UInt8]) -> (account: Account, token: AccountToken)? {
        guard let account = owners[hash].flatMap({ accounts[$0] }),
            let token = account.tokens.first(where: { $0.hash == hash })
        else { return nil }
        return (account, token)
    }

    /// Whether anybody is an administrator by an account.
    package var hasAdministrator: Bool { accounts.values.contains { $0.roles.contains(.administrator) } }

    mutating func store(_ account: Account) {
        for token in accounts[account.name]?.tokens ?? [] { owners[token.hash] = nil }
        accounts[account.name] = account
        for token in account.tokens { owners[token.hash] = account.name }
    }

    mutating func remove(_ name: String) {
        for token in accounts.removeValue(forKey: name)?.tokens ?? [] { owners[token.hash] = nil }
    }
}

/// A person or program.
package struct Account: Hashable, Sendable, Codable {
    /// The name, as in a client certificate.
    package var name: String
    /// What it may do; in order.
    package var roles: [AccessRole]
    /// Seconds since 1970.
    package var createdAt: Int64
    /// Its tokens, oldest first.
    package var tokens: [AccountToken]
    /// Who suspended the account; nil while it is active.
    package var suspendedBy: String?
    /// Nil in an account from an earlier version that has not used a certificate since.
    package var binding: CertificateBinding?

    /// Whether the account has this role and is not suspended.
    package func acts(as role: AccessRole) -> Bool { suspendedBy == nil && roles.contains(role) }
}

package struct AccountToken: Hashable, Sendable, Codable {
    /// Names the token; no secret.
    package var id: String
    /// SHA-256 of its 32 random bytes.
    package var hash: [UInt8]
    package var comment: String
    /// Seconds since 1970.
    package var createdAt: Int64
    /// Seconds since 1970.
    package var expiresAt: Int64

    package init(id: String, hash: [UInt8], comment: String, createdAt: Int64, expiresAt: Int64) {
        self.id = id
        self.hash = hash
        self.comment = comment
        self.createdAt = createdAt
        self.expiresAt = expiresAt
    }
}

/// One row: how the first administrator gets in, and what needs two people.
package struct AccessRules: Hashable, Sendable, Codable {
    /// False in a cluster that is older than accounts and has none: then every client certificate has every role, as
    /// before.
    package var isClosed = false
    /// What needs two people, in order.
    package var approvals: [ApprovalAction] = []
    /// What the first administrator comes with; nil before, and once it was used.
    package var enrolment: Enrolment?
    /// How many accounts besides the requester must approve; nil for one.
    package var requiredApprovals: Int?
    package var revocations: [Revocation]?
    package var ceremonies: [Ceremony]?
    /// The last audit record that an export has confirmed.
    package var exportedUpTo: UInt64?
    /// The latest batch of audit events from each node, so that a repeated batch is recorded once.
    package var eventBatches: [String: Identifier128]?

    /// A revoked certificate.
    package struct Revocation: Hashable, Sendable, Codable {
        package var certificate: CertificateID
        package var revokedBy: String
        package var revokedAt: Int64
    }

    /// A token that makes the first administrator.
    package struct Enrolment: Hashable, Sendable, Codable {
        /// SHA-256 of its 32 random bytes.
        package var hash: [UInt8]
        /// The node in whose state directory it lies.
        package var node: NodeID
        /// Seconds since 1970.
        package var expiresAt: Int64
        /// The request that used it: repeated, it does so again.
        package var usedBy: RequestID?
    }
}

/// Something that needs a second person.
package struct Approval: Hashable, Sendable, Codable {
    /// The request that waits.
    package var id: RequestID
    /// What kind of thing.
    package var action: ApprovalAction
    /// What exactly, for whoever approves.
    package var subject: String
    /// SHA-256 over all that the request asks for.
    package var digest: [UInt8]
    /// Who asked.
    package var requestedBy: String
    /// Seconds since 1970.
    package var requestedAt: Int64
    /// Seconds since 1970; also for using it.
    package var expiresAt: Int64
    /// The first approver.
    var approvedBy: String?
    var furtherApprovers: [String]?
    /// How many approvals it needs; nil for one.
    package var required: Int?
    /// The application's request that used it, whose ID differs from `id`.
    var usedBy: RequestID?
    /// Who refused.
    package var refusedBy: String?
    /// When it was used first, in seconds since 1970.
    package var usedAt: Int64?
    /// The request itself, if it held no secret. Rows of before lack it.
    package var asked: AskedRequest?
    /// The end of the delay of a request that recovers from a shortage of approvers, in seconds since 1970.
    package var notBefore: Int64?
    /// The result of an executed change of cards, for a repeated request.
    var tally: RegistrationTally?
    /// The key, account or user that the request returns to use. Its suspension rejects the request.
    var grants: String?

    /// Who has approved, in order.
    package internal(set) var approvers: [String] {
        get { (approvedBy.map { [$0] } ?? []) + (furtherApprovers ?? []) }
        set {
            approvedBy = newValue.first
            furtherApprovers = newValue.count > 1 ? Array(newValue.dropFirst()) : nil
        }
    }

    /// What has become of it.
    package enum State: String, Hashable, Sendable, Codable {
        /// Nobody has decided.
        case waiting
        /// The request may be repeated.
        case approved
        /// Somebody said no.
        case refused
        /// The request was carried out.
        case used
        /// Too late.
        case expired
    }

    /// The state at a time, in seconds since 1970.
    package func state(at now: Int64) -> State {
        if usedAt != nil { return .used }
        if refusedBy != nil { return .refused }
        if now >= expiresAt { return .expired }
        return approvers.count < (required ?? 1) || now < notBefore ?? now ? .waiting : .approved
    }
}

/// Why access was not changed, or something not done.
package enum AccessRefusal: Error, Hashable, Sendable, Codable {
    /// No account has this name.
    case accountUnknown(String)
    /// An account of this name exists, with other roles.
    case accountExists(String)
    /// The account has no such token.
    case tokenUnknown(String)
    /// The enrolment token is not the one, has ended, or was used.
    case enrolmentRefused
    /// Nobody would be an administrator any more.
    case lastAdministrator(String)
    /// A second person has to agree first.
    case approvalNeeded(RequestID, ApprovalAction)
    /// The second person has said no.
    case approvalRefused(RequestID)
    /// Nothing of this id waits.
    case approvalUnknown(RequestID)
    /// Nobody approves what they asked for.
    case approvalOwn(RequestID)
    /// Who approves needs another role.
    case roleNeeded(AccessRole)
    /// No account could be the second person.
    case nobodyToApprove(ApprovalAction)
    /// The request has been answered with a secret, which nobody has kept.
    case secretShown(RequestID)
    /// The token to be exchanged has expired or was already used.
    case tokenSpent
    /// The request is not possible, for this reason.
    case invalid(String)
}
