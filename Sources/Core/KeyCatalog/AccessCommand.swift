import ClusterModel

// Changes of accounts, tokens, policy and approvals, and what is written into the audit, as they stand in the log.

/// A change of who may do what.
package struct AccessOrder: Hashable, Sendable, Codable {
    /// What is to be done.
    package var command: AccessCommand
    /// Who asks; nil for the cluster itself.
    package var origin: RequestOrigin?
    /// Seconds since 1970, by the clock of the node that took the request.
    package var at: Int64
    /// Set once all members support it; older entries must replay with their original result.
    package var keepsExpiredTokens: Bool?
    package init(_ command: AccessCommand, origin: RequestOrigin?, at: Int64) {
        self.command = command
        self.origin = origin
        self.at = at
    }
}

/// A change of who may do what.
package enum AccessCommand: Hashable, Sendable, Codable {
    /// From now on, only accounts and the certificates that a configuration names have rights.
    case close
    /// A node has made a token for the first administrator.
    case openEnrolment(hash: [UInt8], node: NodeID, expiresAt: Int64)
    /// The first administrator comes with it and gets a token.
    case enrol(hash: [UInt8], name: String, AccountToken, requestID: RequestID)
    /// With `keys`, the account is bound to these certificate keys.
    case createAccount(name: String, roles: [AccessRole], keys: [String]? = nil)
    /// Give an account other roles.
    case changeAccount(name: String, roles: [AccessRole])
    /// Forget an account with its tokens.
    case removeAccount(name: String)
    /// Give an account a token; one with the same id is replaced.
    case addToken(name: String, AccountToken)
    /// Take a token back.
    case revokeToken(name: String, id: String)
    /// Say what needs two people.
    case setPolicy([ApprovalAction])
    /// Agree to what somebody else has asked for.
    case approve(RequestID)
    /// Say no to it.
    case refuse(RequestID)
    /// Only write down what somebody asks for that is no command: a change of the members.
    case noteRequest(action: String, subject: String)
    /// Attempts that nodes have refused since the last time.
    case noteAttempts([RefusedAttempt])
    /// A key in the HSMs has signed the hash of a record.
    case noteSignature(record: UInt64, hash: [UInt8], signature: [UInt8])
    /// `setPolicy` with the rules of version 11 and the number of approvals; nil keeps that number.
    case setApprovalPolicy([ApprovalAction], required: Int?)
    /// Block an account, and void its open requests and approvals.
    case suspendAccount(name: String)
    case resumeAccount(name: String)
    /// Replace the token with this hash. Only the first of several such requests succeeds.
    case exchangeToken(hash: [UInt8], AccountToken)
    case revokeCertificate(CertificateID)
    case ceremony(RequestID, Ceremony.Step)
    /// Add events that a node has stored.
    case noteEvents(node: NodeID, batch: Identifier128, [AuditEvent])
    /// An export has archived the audit log up to this record.
    case noteExport(record: UInt64, hash: [UInt8])
    /// Accept only certificates with these keys for an account.
    case bindAccount(name: String, keys: [String])
    /// An account has used a credential that its binding does not record yet.
    case noteCredential(name: String, CallerCredential)
}

extension AccessCommand {
    /// The first command version that can apply it.
    package var version: UInt64 {
        switch self {
        case .setApprovalPolicy(let rules, _) where rules.contains(.mechanisms):
            CatalogCommand.mechanismVersion
        case .createAccount(_, _, .some), .bindAccount, .noteCredential: CatalogCommand.revocationVersion
        case .setApprovalPolicy(let rules, _) where rules.contains(.cards): CatalogCommand.revocationVersion
        case .createAccount(_, let roles, _), .changeAccount(_, let roles): roles.contains(.helpDesk) ? 11 : 6
        case .setApprovalPolicy, .suspendAccount, .resumeAccount, .exchangeToken, .revokeCertificate,
            .ceremony, .noteEvents, .noteExport:
            Self.controlVersion
        default: 6
        }
    }

    /// The version that introduced `CatalogCommand.controlled` and the commands after `noteSignature`.
    package static let controlVersion: UInt64 = 11
}

/// What goes into the audit with a command.
package struct AuditNote: Hashable, Sendable, Codable {
    /// Who asked; nil for the cluster itself.
    package var origin: RequestOrigin?
    /// Seconds since 1970.
    package var at: Int64
    /// What is done, such as `endpoint.remove`. Says the leader, so that nodes of several versions write the same.
    package var action: String
    package var subject: String
    /// What the policy may ask two people for, and SHA-256 over all that the request asks for.
    package var approval: Demand?
    /// The rest of a long subject. Only in `controlled` entries.
    var continuation: [String]?
    /// Whether `Catalog+Admission` applies. Set once all members support it, so that older entries replay unchanged.
    var checksAdmission: Bool?

    /// What may need a second person.
    package struct Demand: Hashable, Sendable, Codable {
        /// What kind of thing.
        package var action: ApprovalAction
        /// SHA-256 over all that the request asks for.
        package var digest: [UInt8]
        /// What approvers see. Only in `controlled` entries; otherwise they see the note's subject.
        var summary: String?
        /// See `Approval.grants`.
        var grants: String?
        package init(action: ApprovalAction, digest: [UInt8]) {
            self.action = action
            self.digest = digest
        }
    }

    package init(
        origin: RequestOrigin?, at: Int64, action: String, subject: String, approval: Demand? = nil
    ) {
        self.origin = origin
        self.at = at
        self.action = action
        self.subject = subject
        self.approval = approval
    }
}

extension Catalog {
    func description(of command: AccessCommand) -> (action: String, subject: String) {
        func former(_ name: String) -> String {
            access.accounts[name].map { " (was \($0.roles.text))" } ?? ""
        }
        func request(_ id: RequestID) -> String {
            "\(id)" + (access.approvals[id].map { ", requested by \($0.requestedBy): \($0.subject)" } ?? "")
        }
        return switch command {
        case .close: ("access.close", "")
        case .openEnrolment(_, let node, _): ("access.enrolment", "node \(node)")
        case .enrol(_, let name, _, _): ("access.enrol", name)
        case .createAccount(let name, let roles, let keys):
            ("account.create", "\(name): \(roles.text)" + CertificateBinding.suffix(keys))
        case .bindAccount(let name, let keys): ("account.bind", "\(name): \(CertificateBinding.text(keys))")
        case .changeAccount(let name, let roles): ("account.change", "\(name): \(roles.text)\(former(name))")
        case .removeAccount(let name): ("account.remove", name + former(name))
        case .suspendAccount(let name): ("account.suspend", name)
        case .resumeAccount(let name): ("account.resume", name)
        case .addToken(let name, let token): ("token.create", "\(name), \(token.summary)")
        case .exchangeToken(_, let token): ("token.exchange", token.summary)
        case .revokeToken(let name, let id): ("token.revoke", "\(name), \(id)")
        case .revokeCertificate(let certificate): ("certificate.revoke", "\(certificate)")
        case .setPolicy(let rules): ("policy.change", rules.policyText(required: nil))
        case .setApprovalPolicy(let rules, let required):
            ("policy.change", rules.policyText(required: required))
        case .approve(let id): ("approval.approve", request(id))
        case .refuse(let id): ("approval.refuse", request(id))
        case .ceremony(let id, let step): step.auditEntry(id)
        case .noteRequest(let action, let subject): (action, subject)
        case .noteAttempts, .noteSignature, .noteEvents, .noteExport, .noteCredential: ("audit.note", "")
        }
    }
}

extension CatalogLimits {
    /// The maximum number of revoked certificates.
    package static let revocations = 2_000
    /// The maximum number of records that continue a long subject.
    static let auditContinuations = 8
    /// The most accounts.
    package static let accounts = 1_000
    /// The most tokens of one account.
    package static let accountTokens = 16
    /// The most approvals that are remembered.
    package static let approvals = 256
    /// How long something waits for a second person, and may be carried out then, in seconds.
    package static let approvalSeconds: Int64 = 86_400
    /// How long the repetition of an executed request gets its result, in seconds.
    package static let approvalRepeatSeconds: Int64 = 600
    /// How long a request that recovers from a shortage of approvers is delayed, in seconds. It spans a weekend.
    package static let approverRecoverySeconds: Int64 = 3 * 86_400
    /// The most kinds of refused attempts in one entry.
    package static let refusedAttempts = 64
    /// The most records of the audit that are kept.
    package static let auditRecords = 50_000
}
