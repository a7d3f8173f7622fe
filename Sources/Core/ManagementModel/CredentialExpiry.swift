// The expiry of a certificate, token or password, for the status and the metrics.

import ClusterModel

package struct CredentialExpiry: Hashable, Sendable, Codable {
    /// Newer nodes may report other kinds.
    package struct Kind: RawRepresentable, Hashable, Sendable, Codable {
        package var rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        package static let node = Kind(rawValue: "node")
        package static let authority = Kind(rawValue: "authority")
        package static let client = Kind(rawValue: "client")
        package static let etcd = Kind(rawValue: "etcd")
        package static let token = Kind(rawValue: "token")
        package static let password = Kind(rawValue: "password")
    }

    /// How long before an expiry the warnings begin.
    package static let noticeSeconds: Int64 = 30 * 86_400
    /// How long an expired credential is still reported, because it may explain an outage.
    package static let retentionSeconds: Int64 = 7 * 86_400
    /// The most that a status lists.
    package static let statusLimit = 100

    package var kind: Kind
    package var name: String
    package var id: String?
    package var expiresAt: Int64
    package var usedFrom: [String]?

    package init(_ kind: Kind, _ name: String, id: String? = nil, expiresAt: Int64) {
        self.kind = kind
        self.name = name
        self.id = id
        self.expiresAt = expiresAt
    }

    package func isDue(at now: Int64) -> Bool { expiresAt < now + Self.noticeSeconds }

    /// Names the credential, the date and the remedy.
    package func warning(at now: Int64) -> String { condition(at: now).text }

    package func condition(at now: Int64) -> Condition {
        let id = id ?? ""
        let hosts = usedFrom.map { ", used from " + $0.joined(separator: ", ") } ?? ""
        let renewal = "renew it with 'hsmcluster renew' and install it"
        let (subject, remedy): (String, String) =
            switch kind {
            case .node: ("the certificate of node \(name)", renewal)
            case .authority: ("the CA certificate of node \(name)", "rotate the cluster's CA")
            case .client:
                (
                    "the certificate of client \(name) (serial \(id)\(hosts))",
                    renewal + ", or revoke it if it is no longer used"
                )
            case .etcd: ("the etcd certificate of \(name)", "have etcd's CA renew it")
            case .token:
                (
                    "token \(id) of account \(name)",
                    renewal + ", then run 'hsmcluster accounts revoke \(name) \(id)'"
                )
            case .password:
                ("the previous password of application user \(name)", "give its applications the new PIN")
            default: ("the \(kind.rawValue) credential of \(name)", "renew it")
            }
        let date = Timestamp.text(secondsSince1970: expiresAt).prefix(10)
        return Condition(
            .credentialExpires, .warning, "\(subject) \(expiresAt <= now ? "expired" : "expires") on \(date)",
            remedy: remedy, affected: [.credential("\(kind.rawValue) \(name)")])
    }
}
