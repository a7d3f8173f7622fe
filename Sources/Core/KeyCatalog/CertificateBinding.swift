import ClusterModel

// Ties an account to the keys of its certificates, because the CA can issue the account's name again for any key.

package struct CertificateBinding: Hashable, Sendable, Codable {
    /// Fingerprints as in `CallerCredential`, oldest first.
    package var keys: [String] = []
    /// Whether an administrator has set the keys. Otherwise they are those that the account has used.
    package var isExplicit = false
    /// Whether the account used a token before any certificate.
    package var usesTokens = false

    /// The maximum number of keys.
    static let limit = 8

    /// Whether the first certificate that is used will be accepted.
    package var isOpen: Bool { keys.isEmpty && !isExplicit && !usesTokens }

    static func text(_ keys: [String]) -> String {
        keys.isEmpty ? "no certificate" : "certificate key " + keys.joined(separator: " and ")
    }

    static func suffix(_ keys: [String]?) -> String { keys.map { ", bound to the \(text($0))" } ?? "" }
}

extension Account {
    package var hasApproverRole: Bool { roles.contains(.administrator) || roles.contains(.custodian) }

    /// Whether any certificate with the account's name is accepted.
    package var isUnbound: Bool { binding?.isOpen ?? true }

    /// Whether the account has the role and may still have a valid credential.
    package func canApprove(as role: AccessRole, at now: Int64) -> Bool {
        acts(as: role)
            && (isUnbound || binding?.keys.isEmpty == false || tokens.contains { now < $0.expiresAt })
    }
}

extension AccessRegistry {
    /// Keys that were recorded by use restrict an account only under dual control. They then restrict every call:
    /// whoever could file a request as another approver could approve it with their own account.
    package func accepts(_ credential: CallerCredential, for name: String) -> Bool {
        guard case .certificate(let key) = credential, let account = accounts[name],
            let binding = account.binding, !binding.keys.contains(key)
        else { return true }
        return !binding.isExplicit && (binding.isOpen || rules.approvals.isEmpty || !account.hasApproverRole)
    }

    /// The binding that records this use of a credential; nil if there is nothing to record.
    package func binding(after credential: CallerCredential, for name: String) -> CertificateBinding? {
        guard let account = accounts[name], account.hasApproverRole, accepts(credential, for: name) else {
            return nil
        }
        var binding = account.binding ?? CertificateBinding()
        switch credential {
        case .certificate(let key):
            guard !binding.keys.contains(key) else { return nil }
            binding.keys = Array((binding.keys + [key]).suffix(CertificateBinding.limit))
        case .token:
            // An account from an earlier version may rely on a certificate that is not recorded yet.
            guard account.binding?.isOpen == true else { return nil }
            binding.usesTokens = true
        }
        return binding
    }
}

extension Catalog {
    mutating func bind(
        _ name: String, to credential: CallerCredential, at now: Int64, _ changes: inout [RowChange]
    ) {
        guard let binding = access.binding(after: credential, for: name), var account = access.accounts[name]
        else { return }
        account.binding = binding
        store(account, &changes)
        record(
            name, now, "account.bind",
            "\(name): \(CertificateBinding.text(Array(binding.keys.suffix(1)))), at first use",
            "done", &changes)
    }
}
