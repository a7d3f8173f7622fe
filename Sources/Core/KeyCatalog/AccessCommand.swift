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
    /// Nil in older entries, which must replay with their original result.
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
    package var version: UInt64 { description.version }

    var description: CommandDescription {
        switch self {
        case .close:
            .init("access.close", version: 6, .recorded, .automatic, audit: .always) { _ in "" }
        case .openEnrolment(_, let node, _):
            .init("access.enrolment", version: 6, .recorded, .automatic, audit: .always) { _ in "node \(node)"
            }
        // Nobody else could let the first administrator in, whose token may have been lost with the response.
        case .enrol(_, let name, _, _):
            .init(
                "access.enrol", version: 6, .reapplied, .exempt("no administrator exists yet"), audit: .always
            ) { _ in name }
        case .createAccount(let name, let roles, let keys):
            .init(
                "account.create", version: keys != nil ? 15 : roles.contains(.helpDesk) ? 11 : 6, .recorded,
                .computed { _ in
                    .approval(
                        .accounts,
                        "Create account \(name) with the roles \(roles.text)"
                            + CertificateBinding.suffix(keys))
                }, audit: .always
            ) { _ in "\(name): \(roles.text)" + CertificateBinding.suffix(keys) }
        case .bindAccount(let name, let keys):
            .init(
                "account.bind", version: 15, .recorded,
                .computed {
                    keys.isEmpty
                        ? .exempt("only removes access")
                        : .approval(
                            .accounts, "Bind account \(name) to the \(CertificateBinding.text(keys))",
                            context: $0.currentRoles(name))
                }, audit: .always
            ) { _ in "\(name): \(CertificateBinding.text(keys))" }
        case .changeAccount(let name, let roles):
            .init(
                "account.change", version: roles.contains(.helpDesk) ? 11 : 6, .recorded,
                .computed {
                    .approval(
                        .accounts, "Change the roles of account \(name) to \(roles.text)",
                        context: $0.currentRoles(name))
                }, audit: .always
            ) { "\(name): \(roles.text)\($0.formerRoles(name))" }
        case .removeAccount(let name):
            .init(
                "account.remove", version: 6, .recorded,
                .computed {
                    .approval(
                        .accounts, "Remove account \(name) and its tokens", context: $0.currentRoles(name))
                }, audit: .always
            ) { name + $0.formerRoles(name) }
        case .suspendAccount(let name):
            .init("account.suspend", version: 11, .recorded, .exempt("only removes access"), audit: .always) {
                _ in name
            }
        case .resumeAccount(let name):
            .init(
                "account.resume", version: 11, .recorded,
                .computed {
                    .approval(
                        .accounts, "Resume the suspended account \(name)", context: $0.currentRoles(name))
                }, audit: .always
            ) { _ in name }
        case .addToken(let name, let token):
            .init(
                "token.create", version: 6, .secret,
                .computed {
                    .approval(
                        .accounts,
                        "Give the requester a token that acts as account \(name): \(token.summary)",
                        context: $0.currentRoles(name))
                }, audit: .always
            ) { _ in "\(name), \(token.summary)" }
        case .exchangeToken(_, let token):
            .init(
                "token.exchange", version: 11, .recorded,
                .exempt("grants no more than the token that it replaces"), audit: .always
            ) { _ in token.summary }
        case .revokeToken(let name, let id):
            .init("token.revoke", version: 6, .recorded, .exempt("only removes access"), audit: .always) {
                _ in "\(name), \(id)"
            }
        case .revokeCertificate(let certificate):
            .init(
                "certificate.revoke", version: 11, .recorded, .exempt("only removes access"), audit: .always
            ) { _ in "\(certificate)" }
        case .setPolicy(let rules):
            .init(
                "policy.change", version: 6, .recorded, .computed { $0.policyChange(rules, required: nil) },
                audit: .always
            ) { _ in rules.policyText(required: nil) }
        case .setApprovalPolicy(let rules, let required):
            .init(
                "policy.change", version: rules.contains(.mechanisms) ? 16 : rules.contains(.cards) ? 15 : 11,
                .recorded, .computed { $0.policyChange(rules, required: required) }, audit: .always
            ) { _ in rules.policyText(required: required) }
        case .approve(let id):
            .init(
                "approval.approve", version: 6, .recorded, .exempt("is the approval itself"), audit: .always
            ) { $0.approvalRequest(id) }
        case .refuse(let id):
            .init("approval.refuse", version: 6, .recorded, .exempt("is the approval itself"), audit: .always)
            { $0.approvalRequest(id) }
        case .ceremony(let id, .start(let plan)):
            .init(
                "ceremony.start", version: 11, .recorded,
                .computed { _ in .approval(.import, "Start a key ceremony for \(plan.summary)") },
                audit: .always
            ) { _ in "\(id), \(plan.summary)" }
        case .ceremony(let id, .enter(_, let check)):
            .init(
                "ceremony.component", version: 11, .recorded,
                .exempt("the ceremony was approved when it started"), audit: .always
            ) { _ in "\(id), component KCV \(Hex.encode(check).uppercased())" }
        case .ceremony(let id, .finish(let label, let check)):
            .init("ceremony.complete", version: 11, .recorded, .automatic, audit: .always) { _ in
                "\(id), \(label), KCV \(check)"
            }
        case .ceremony(let id, .cancel):
            .init("ceremony.cancel", version: 11, .recorded, .exempt("only removes access"), audit: .always) {
                _ in "\(id)"
            }
        case .noteRequest(let action, let subject):
            .init(
                action, version: 6, .external,
                .computed { catalog in
                    ExternalAction(rawValue: action).map {
                        .approval($0.rule(catalog.access.rules), "\($0.title) \(subject)")
                    } ?? .exempt("affects only availability")
                }, audit: .always
            ) { _ in subject }
        case .noteAttempts, .noteSignature:
            .init("audit.note", version: 6, .recorded, .automatic, audit: .never) { _ in "" }
        case .noteEvents:
            .init("audit.note", version: 11, .recorded, .automatic, audit: .never) { _ in "" }
        case .noteExport:
            .init(
                "audit.note", version: 11, .recorded, .exempt("changes no key and no access"), audit: .never
            ) { _ in "" }
        case .noteCredential:
            .init("audit.note", version: 15, .recorded, .automatic, audit: .never) { _ in "" }
        }
    }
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
    /// Whether `Catalog+Admission` applies. Nil in older entries, which must replay unchanged.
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
    fileprivate func formerRoles(_ name: String) -> String {
        access.accounts[name].map { " (was \($0.roles.text))" } ?? ""
    }

    fileprivate func approvalRequest(_ id: RequestID) -> String {
        "\(id)" + (access.approvals[id].map { ", requested by \($0.requestedBy): \($0.subject)" } ?? "")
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
