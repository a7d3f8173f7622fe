// Calls about who may do what, and who did what.

import ClusterModel
import ManagementModel

extension ManagementClient {
    /// Who this client is to the cluster.
    package func me() async throws(ManagementClientError) -> CallerInfo { try await ask("/v1/me") }

    /// The accounts by name.
    package func accounts() async throws(ManagementClientError) -> [AccountInfo] {
        try await ask("/v1/accounts")
    }

    package func createAccount(
        _ request: CreateAccount, requestID: RequestID
    ) async throws(ManagementClientError) -> AccountInfo {
        try await change("/v1/accounts", body: request, requestID)
    }

    /// Gives an account other roles.
    package func changeAccount(
        _ name: String, _ request: ChangeAccount, requestID: RequestID
    ) async throws(ManagementClientError) -> AccountInfo {
        try await change("/v1/accounts/\(name)/change", body: request, requestID)
    }

    /// Forgets an account with its tokens.
    package func removeAccount(
        _ name: String, requestID: RequestID
    ) async throws(ManagementClientError) -> [AccountInfo] {
        try await change("/v1/accounts/\(name)/remove", body: String?.none, requestID)
    }

    /// Makes a token for an account.
    package func issueToken(
        _ name: String, _ request: IssueToken, requestID: RequestID
    ) async throws(ManagementClientError) -> IssuedToken {
        try await change("/v1/accounts/\(name)/tokens", body: request, requestID)
    }

    /// Takes a token back.
    package func revokeToken(
        _ name: String, id: String, requestID: RequestID
    ) async throws(ManagementClientError) -> AccountInfo {
        try await change("/v1/accounts/\(name)/tokens/\(id)/revoke", body: String?.none, requestID)
    }

    /// Makes the first administrator.
    package func enrol(
        _ request: Enrol, requestID: RequestID
    ) async throws(ManagementClientError) -> IssuedToken {
        try await change("/v1/enrolments", body: request, requestID)
    }

    /// What needs or needed a second person, oldest first.
    package func approvals() async throws(ManagementClientError) -> [ApprovalInfo] {
        try await ask("/v1/approvals")
    }

    /// Agrees to what somebody else has asked for, or refuses it.
    package func decide(
        _ id: RequestID, approves: Bool, requestID: RequestID
    ) async throws(ManagementClientError) -> ApprovalInfo {
        let verb = approves ? "approve" : "refuse"
        return try await change("/v1/approvals/\(id)/\(verb)", body: String?.none, requestID)
    }

    /// What needs two people.
    package func policy() async throws(ManagementClientError) -> AccessPolicy {
        try await ask("/v1/policy?details=true")
    }

    /// Says what needs two people.
    package func setPolicy(
        _ policy: AccessPolicy, requestID: RequestID
    ) async throws(ManagementClientError) -> AccessPolicy {
        try await change("/v1/policy?details=true", body: policy, requestID)
    }

    /// A part of the audit.
    package func audit(_ question: AuditQuestion) async throws(ManagementClientError) -> AuditList {
        try await ask(
            "/v1/audit?after=\(question.after)&limit=\(question.limit)&newest=\(question.isNewest)")
    }

    /// Waits until somebody has agreed; throws when somebody has refused, or nobody did in time.
    func awaitApproval(_ id: RequestID) async throws(ManagementClientError) {
        while true {
            try? await Task.sleep(for: Self.approvalPause)
            // Nodes may come and go in the hours that this can take.
            guard let approval = try? await approvals().first(where: { $0.id == id }) else {
                if Task.isCancelled { return }
                continue
            }
            switch approval.state {
            case "waiting": continue
            case "approved", "used": return
            default:
                throw ManagementClientError(
                    ManagementError(.approvalRefused, detail: "\(id) is \(approval.state).", requestID: id),
                    requestID: id)
            }
        }
    }
}
