// Who may do what, as far as everybody has to know it: the roles, what two people have to agree on, and who is behind a
// request. Which role a resource needs stands in the table of routes of `ManagementAPI`.

/// A role of an account.
package enum AccessRole: String, Hashable, Sendable, Codable, CaseIterable, Comparable {
    /// Nodes, endpoints, connections, accounts, policy.
    case administrator
    /// Key stores and master keys.
    case custodian
    /// Credentials and their updates, diversification, and operations with keys.
    case frontEnd = "front-end"
    /// Reads everything, the audit included; changes nothing.
    case auditor
    /// Finds cards, unblocks PINs and issues update tickets: a subset of `frontEnd`.
    case helpDesk = "help-desk"

    /// The roles that together grant every permission. A caller's roles are written to the log, so this omits
    /// `helpDesk`, which nodes before command version 11 cannot decode.
    package static let fullAccess: [AccessRole] = [.administrator, .custodian, .frontEnd, .auditor]

    /// In the order of their names.
    package static func < (left: AccessRole, right: AccessRole) -> Bool { left.rawValue < right.rawValue }
}

/// What an account may be called.
package enum AccountName {
    /// The most bytes.
    package static let bytes = 64

    /// True for what the name in a client certificate can carry: letters, digits, '.', '_', '-' and '@'.
    package static func isFit(_ name: String) -> Bool {
        (1...bytes).contains(name.utf8.count)
            && name.utf8.allSatisfy { NameAlphabet.contains($0) || $0 == UInt8(ascii: "@") }
    }
}

/// What the cluster's policy can ask two people for.
package enum ApprovalAction: String, Hashable, Sendable, Codable, CaseIterable, Comparable {
    /// Generating a master key.
    case generate
    /// Bringing a master key in, from components, wrapped, or from another program.
    case `import`
    /// Making, activating and removing key stores, and the numbering of labels.
    case keyStores = "key-stores"
    /// Taking an endpoint or a node out of the cluster.
    case endpointRemoval = "endpoint-removal"
    /// Changing accounts, tokens and the policy itself, so that nobody makes a second person up.
    case accounts

    /// Adding, trying or re-enrolling an HSM, and adding a node.
    case endpointAddition = "endpoint-addition"
    /// Enrolling and removing recovery keys.
    case recoveryKeys = "recovery-keys"
    /// Adding application users and changing their passwords or rights.
    case applicationUsers = "application-users"
    /// Moving keys to another partition, or otherwise widening access to them.
    case keyAccess = "key-access"
    /// Destroying keys.
    case destruction

    /// Registering, correcting and removing cards. No other rule includes it.
    case cards

    /// Declaring, changing and removing the parameter layouts of vendor mechanisms.
    case mechanisms

    /// The role of those who may approve.
    package var approvers: AccessRole {
        switch self {
        case .generate, .import, .keyStores, .recoveryKeys, .destruction, .cards: .custodian
        case .endpointRemoval, .endpointAddition, .accounts, .applicationUsers, .keyAccess, .mechanisms:
            .administrator
        }
    }

    /// The rule that includes this one, so that policies from before command version 11 leave no gaps.
    package var parent: ApprovalAction? {
        switch self {
        case .generate, .import, .keyStores, .endpointRemoval, .accounts, .cards: nil
        case .endpointAddition: .endpointRemoval
        case .recoveryKeys, .destruction: .keyStores
        case .applicationUsers, .keyAccess, .mechanisms: .accounts
        }
    }

    /// Whether a policy names this rule or the one that includes it. Every rule includes `recoveryKeys`, because
    /// whoever enrols a recovery key can read all keys from the next backup. It also includes `mechanisms`, because a
    /// false layout can hide a key handle from the key checks.
    package func isRequired(by policy: [ApprovalAction]) -> Bool {
        policy.contains { $0 == self || $0 == parent || self == .recoveryKeys || self == .mechanisms }
    }

    /// In the order of their names.
    package static func < (left: ApprovalAction, right: ApprovalAction) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// How the caller of the API authenticated.
package enum CallerCredential: Hashable, Sendable, Codable {
    /// `key` is the SHA-256 of the certificate's SubjectPublicKeyInfo, in lower-case hexadecimal.
    case certificate(key: String)
    case token
}

/// Who is behind a request. Nodes trust each other with this: the node that was asked has checked it.
package struct RequestOrigin: Hashable, Sendable, Codable {
    /// The account, `node N`, or `ticket` for somebody who has only an update ticket.
    package var actor: String
    /// What it may do.
    package var roles: [AccessRole]
    /// The client's request, to which an approval is bound.
    package var requestID: Identifier128?
    /// What it asked the API for; only where a second person may be needed. Nodes of before do not say.
    package var asked: AskedRequest?
    /// Tells requests apart that bear one name; only where the client has given the name. Nodes of before do not say.
    package var digest: UInt64?
    /// The partition in which a request for an object is made.
    package var partition: SlotNumber?
    /// The caller's address and certificate, for the audit log.
    package var source: String?
    /// Nil for nodes, applications and tickets, and in requests from earlier versions.
    package var credential: CallerCredential?

    /// True for a PKCS#11 application.
    package var isApplication: Bool { roles.isEmpty && actor.hasPrefix("application") }

    /// The actor that has only an update ticket.
    package static let ticket = "ticket"

    package init(actor: String, roles: [AccessRole], requestID: Identifier128? = nil) {
        self.actor = actor
        self.roles = roles
        self.requestID = requestID
    }
}

/// A request to the API that holds no secret, kept so that it can be carried out when a second person has agreed.
package struct AskedRequest: Hashable, Sendable, Codable {
    /// Such as `/v1/master-keys`.
    package var path: String
    /// JSON.
    package var body: String

    /// The longest body that is kept, in bytes.
    package static let bodyBytes = 4_096

    /// Nil for a longer one.
    package init?(path: String, body: [UInt8]) {
        guard body.count <= Self.bodyBytes, let text = String(validating: body, as: UTF8.self) else {
            return nil
        }
        self.path = path
        self.body = text
    }
}
