import ClusterModel
import Foundation
import KeyCatalog
import ManagementModel
import NodeCore

// Taking access away, and reviewing whether enough of it is left.

extension ClusterAccess {
    package func admit(_ certificate: CertificateID, expiresAt: Int64, from host: String, isNew: Bool)
        async throws(ManagementError)
    {
        guard !loop.access.revoked.contains(certificate) else {
            throw ManagementError(
                .unauthorized, detail: "The certificate (\(certificate)) is revoked.",
                whatToDo: "Have a new certificate issued for a new key.")
        }
        guard certificate.holder.hasPrefix("client ") else { return }
        let name = String(certificate.holder.dropFirst("client ".count))
        let rights = loop.access.rights(of: .certificate(name))
        if rights?.isSuspended == true { throw .suspended(name) }
        handle.clientCertificates.record(certificate, expiresAt: expiresAt, from: host, isNew: isNew)
    }

    package func setSuspended(_ name: String, _ isSuspended: Bool, requestID: RequestID)
        async throws(ManagementError) -> AccountInfo
    {
        try await change(isSuspended ? .suspendAccount(name: name) : .resumeAccount(name: name), requestID)
        return try await account(name)
    }

    package func revocations() async throws(ManagementError) -> [RevocationInfo] {
        try await (rules().revocations ?? []).map {
            RevocationInfo($0.certificate, revokedBy: $0.revokedBy, revokedAt: $0.revokedAt)
        }
    }

    package func revoke(_ certificate: CertificateID, requestID: RequestID) async throws(ManagementError) {
        try await change(.revokeCertificate(certificate), requestID)
    }

    package func review() async -> SecurityReview {
        let (registry, unexported) = await onLoop { ($0.catalog.access, $0.catalog.unexportedAuditRecords) }
        let accounts = Array(registry.accounts.values)
        let known = handle.clientCertificates.expiries(except: loop.access.revoked)
        var review = SecurityReview()
        review.bootstrap = configuration.bootstrap
        review.settings = configuration.sharedSettings
        for name in people(.administrator, accounts) {
            let certificates = known.filter { $0.name == name }.map(\.expiresAt)
            let ends = certificates + (registry.accounts[name]?.tokens ?? []).map(\.expiresAt)
            review.administrators[name] = ends.max().map { Timestamp.text(secondsSince1970: $0) }
        }
        review.warnings = policy(registry.rules, accounts).shortages().map {
            $0 + "; add an approver, if necessary by a request of an access.bootstrap identity"
        }
        review.warnings += approverWarnings(registry)
        if unexported >= AuditSpool.nearlyFull {
            review.warnings.append(
                "\(unexported) audit records are not exported, and the cluster keeps only \(CatalogLimits.auditRecords): "
                    + "run 'hsmcluster audit export --to FILE'")
        }
        return review
    }

    /// Who can act in a role, including the bootstrap certificates.
    func people(_ role: AccessRole, _ accounts: [Account]) -> Set<String> {
        Set(accounts.filter { $0.roles.contains(role) }.map(\.name) + (configuration.bootstrap ?? []))
            .subtracting(accounts.filter { $0.suspendedBy != nil }.map(\.name))
    }

    func policy(_ rules: AccessRules, _ accounts: [Account]) -> AccessPolicy {
        var policy = AccessPolicy(approvals: rules.approvals, requiredApprovals: rules.requiredApprovals ?? 1)
        let roles = Set(ApprovalAction.allCases.map(\.approvers))
        let now = Clock.wallClockSeconds
        policy.approvers = Dictionary(
            uniqueKeysWithValues: roles.map { role in
                (role.rawValue, accounts.count { $0.canApprove(as: role, at: now) })
            })
        return policy
    }

    /// Warnings for the approvers of a request that takes roles from an account.
    func shortages(after request: AskedRequest, _ view: AccessView) -> [String] {
        let parts = request.path.split(separator: "/")
        guard parts.count == 4, parts[1] == "accounts", ["change", "remove"].contains(parts[3]),
            let account = view.accounts.first(where: { $0.name == parts[2].removingPercentEncoding }),
            account.suspendedBy == nil
        else { return [] }
        let change = try? JSONDecoder().decode(Strict<ChangeAccount>.self, from: Data(request.body.utf8))
        let kept = change?.body.roles ?? []
        return policy(view.rules, view.accounts).shortages(
            losing: account.roles.filter { !kept.contains($0) })
    }
}

extension ServicePart {
    /// Throws unless the policy allows an action that is not a catalog command.
    /// - Parameter isDone: Whether the action's effect exists. An approval is used once, so a request that is repeated
    ///   after a lost response gets its result only in this way.
    /// - Returns: False if the action must be skipped because it is done.
    @discardableResult
    func demandApproval(
        for action: ExternalAction, _ subject: String, isDone: (Node) -> Bool = { _ in false }
    )
        async throws(ManagementError) -> Bool
    {
        let access = ClusterAccess(handle: handle)
        let rules = try await access.rules()
        guard action.rule(rules).isRequired(by: rules.approvals) else { return true }
        guard !isDone(try await currentNode()) else { return false }
        try await access.change(
            .noteRequest(action: action.rawValue, subject: subject), CallContext.origin?.requestID ?? .fresh()
        )
        return true
    }
}
