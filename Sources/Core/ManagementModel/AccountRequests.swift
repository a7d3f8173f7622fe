// Bodies of requests about accounts; as strict as the others (see CheckedBody.swift).

import ClusterModel

/// Bounds on accounts and their tokens.
package enum AccessLimits {
    /// The longest life of a token, in seconds: a year.
    package static let tokenSeconds: Int64 = 366 * 86_400
    /// The usual life of a token, in seconds: 90 days.
    package static let usualTokenSeconds: Int64 = 90 * 86_400

    /// The longest session that a sign-in link can start, in seconds.
    package static let sessionSeconds: Int64 = 12 * 3_600
    /// The comment that makes a token a sign-in link. Released clients mark their links in this way.
    package static let signInLinkComment = "sign-in link"
    /// How many approvals a policy can require.
    package static let approvals = 1...8

    /// Reads roles by their names; throws `invalid-request`.
    package static func roles(named names: [String]) throws(ManagementError) -> [AccessRole] {
        var roles: Set<AccessRole> = []
        for name in names {
            guard let role = AccessRole(rawValue: name) else {
                let known = AccessRole.allCases.map(\.rawValue).joined(separator: ", ")
                throw .invalid("'\(name.quotable)' is not a role", "Valid values: \(known).")
            }
            roles.insert(role)
        }
        guard !roles.isEmpty else { throw .invalid("roles is empty", "Give the account at least one role.") }
        return roles.sorted()
    }

    /// How many certificate keys an account can be bound to.
    package static let keys = 8

    /// Throws `invalid-request` unless these are fingerprints of certificate keys.
    static func validate(keys: [String]) throws(ManagementError) {
        guard keys.count <= Self.keys,
            keys.allSatisfy({ $0.utf8.count == 64 && Hex.decode($0) != nil && $0 == $0.lowercased() })
        else {
            throw .invalid(
                "keys is not a list of key fingerprints",
                "Give at most \(Self.keys) SHA-256 digests, each as 64 lower-case hexadecimal digits.")
        }
    }

    /// Throws `invalid-request` for what cannot stand in a certificate.
    package static func validate(name: String) throws(ManagementError) {
        guard AccountName.isFit(name) else {
            throw .invalid(
                "'\(name.quotable)' is not a valid account name",
                "Use 1 to \(AccountName.bytes) letters, digits, '.', '_', '-' and '@'.")
        }
    }
}

/// The body of POST /v1/accounts.
package struct CreateAccount: CheckedBody {
    /// The name, as in a client certificate.
    package var name: String
    /// What it may do.
    @JSONMember<AccessRole.List> package var roles: [AccessRole]
    /// As in `BindAccount`. If absent, the account is bound at its first use.
    package var keys: [String]?

    package enum CodingKeys: String, CodingKey, CaseIterable { case name, roles, keys }

    package init(name: String, roles: [AccessRole], keys: [String]? = nil) {
        self.name = name
        self.roles = roles
        self.keys = keys
    }

    package func validate() throws(ManagementError) {
        try AccessLimits.validate(name: name)
        try AccessLimits.validate(keys: keys ?? [])
    }
}

/// The body of POST /v1/accounts/:name/bind.
package struct BindAccount: CheckedBody {
    /// The fingerprints of the only certificate keys that the account accepts.
    package var keys: [String]

    package enum CodingKeys: String, CodingKey, CaseIterable { case keys }

    package init(keys: [String]) { self.keys = keys }

    package func validate() throws(ManagementError) { try AccessLimits.validate(keys: keys) }
}

/// The body of POST /v1/accounts/:name/change.
package struct ChangeAccount: CheckedBody {
    /// What it may do from now on.
    @JSONMember<AccessRole.List> package var roles: [AccessRole]

    package enum CodingKeys: String, CodingKey, CaseIterable { case roles }

    package init(roles: [AccessRole]) { self.roles = roles }
}

/// The body of POST /v1/accounts/:name/tokens.
package struct IssueToken: CheckedBody {
    /// What it is for; no control characters, at most 256 bytes.
    @JSONMember<Format.Text> package var comment: String
    /// How long it lives, in seconds.
    @JSONMember<Lifetime> package var seconds: Int64

    package enum CodingKeys: String, CodingKey, CaseIterable { case comment, seconds }

    package init(comment: String = "", seconds: Int64 = AccessLimits.usualTokenSeconds) {
        self.comment = comment
        self.seconds = seconds
    }

    /// Throws `invalid-request` when a value is out of bounds.
    package func validate() throws(ManagementError) {
        guard (60...AccessLimits.tokenSeconds).contains(seconds) else {
            throw .invalid("seconds is \(seconds)", "Use a value from 60 to \(AccessLimits.tokenSeconds).")
        }
        guard comment.utf8.count <= ManagementLimits.commentBytes,
            comment.unicodeScalars.allSatisfy({ !$0.isControl })
        else {
            throw .invalid(
                "comment must be one short line", "Use at most \(ManagementLimits.commentBytes) bytes.")
        }
    }

    package enum Lifetime: VerbatimFormat {
        package typealias Parsed = Int64
        package static let absent: Int64? = AccessLimits.usualTokenSeconds
    }
}

/// The body of POST /v1/enrolments.
package struct Enrol: CheckedBody {
    /// The enrolment token.
    package var token: String
    /// What the first administrator is called.
    package var name: String

    package enum CodingKeys: String, CodingKey, CaseIterable { case token, name }

    package init(token: String, name: String) {
        self.token = token
        self.name = name
    }

    package func validate() throws(ManagementError) {
        try AccessLimits.validate(name: name)
    }
}

/// A bearer or enrolment token: 32 random bytes. Never written anywhere but to whoever it is for.
package struct TokenValue: Hashable, Sendable {
    /// What begins the text, so that tools that look for leaked secrets know it.
    package static let prefix = "hsmc_"
    package let bytes: [UInt8]

    /// Makes a token of 32 fresh random bytes.
    package init(bytes: [UInt8]) { self.bytes = bytes }

    /// Reads a token; nil for anything else.
    package init?(_ text: some StringProtocol) {
        guard text.hasPrefix(Self.prefix), let bytes = Hex.decode(String(text.dropFirst(Self.prefix.count))),
            bytes.count == 32
        else { return nil }
        self.bytes = bytes
    }

    /// As it is shown once.
    package var text: String { Self.prefix + Hex.encode(bytes) }
    /// What the cluster keeps of it.
    package var hash: [UInt8] { SHA256.hash(bytes) }
}
