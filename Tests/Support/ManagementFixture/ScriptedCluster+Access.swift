// Access of the scripted cluster: accounts and tokens in dictionaries, and an audit that really is a chain.

import ClusterModel
import ManagementModel

/// What the scripted cluster knows of people.
package struct ScriptedAccess: Sendable {
    var accounts: [String: AccountInfo] = [:]
    var tokens: [[UInt8]: CallerRights] = [:]
    var policy = AccessPolicy(approvals: [])
    var approvals: [RequestID: ApprovalInfo] = [:]
    var records: [AuditList.Record] = []
    var last = AuditRecord.origin
    var attempts: [AuditEvent] = []
    var origins: [RequestOrigin?] = []
    var hasNoCatalog = false
}

extension ScriptedCluster {
    package static let enrolmentToken = TokenValue(bytes: [UInt8](repeating: 7, count: 32))

    /// Gives somebody a token that ends at a time, in seconds since 1970.
    package func giveToken(_ name: String, _ roles: [AccessRole], expiresAt: Int64) -> TokenValue {
        let token = TokenValue(bytes: (0..<32).map { _ in UInt8.random(in: 0 ... .max) })
        access.tokens[token.hash] = CallerRights(name: name, roles: roles, expiresAt: expiresAt)
        return token
    }

    /// Lets something wait for a second person.
    package func ask(_ approval: ApprovalInfo) { access.approvals[approval.id] = approval }

    /// Writes a record.
    package func write(_ actor: String, _ action: String, _ subject: String) {
        let number = UInt64(access.records.count + 1)
        let record = AuditRecord(
            number: number, at: 1_795_572_669, actor: actor, action: action, subject: subject, outcome: "done"
        )
        access.last = record.hash(after: access.last)
        access.records.append(AuditList.Record(record, hash: access.last))
    }

    /// Changes a record behind the chain's back.
    package func tamper(_ number: Int) { access.records[number - 1].subject += "!" }

    /// The refused attempts that were noted.
    package var attempts: [AuditEvent] { access.attempts }

    /// Who was behind the changes of accounts.
    package var origins: [RequestOrigin?] { access.origins }

    /// From now on it is a node that has not heard of anybody yet.
    package func loseCatalog() { access.hasNoCatalog = true }

    /// Those of an account's certificate, or of a token.
    package func rights(of proof: CallerProof) async throws(ManagementError) -> CallerRights? {
        if access.hasNoCatalog { throw ManagementError(.noLeader, detail: "There is no catalog yet.") }
        return switch proof {
        case .certificate(let name, _):
            access.accounts[name].map { CallerRights(name: name, roles: $0.roles) }
        case .token(let hash): access.tokens[hash]
        }
    }

    /// The accounts made so far.
    package func accounts() async throws(ManagementError) -> [AccountInfo] {
        try await act()
        return access.accounts.values.sorted { $0.name < $1.name }
    }

    /// Makes one, and remembers who asked.
    package func createAccount(
        _ request: CreateAccount, requestID: RequestID
    ) async throws(ManagementError) -> AccountInfo {
        try await note(requestID)
        access.origins.append(CallContext.origin)
        let account = AccountInfo(name: request.name, roles: request.roles, createdAt: 0)
        access.accounts[request.name] = account
        return account
    }

    /// Lets the fresh token do what the former one did.
    package func renewToken(
        hash: [UInt8], _ request: IssueToken, requestID: RequestID
    ) async throws(ManagementError) -> IssuedToken {
        try await note(requestID)
        guard let rights = access.tokens.removeValue(forKey: hash) else {
            throw ManagementError(.unauthorized, detail: "Nobody has this token.")
        }
        let token = giveToken(rights.name, rights.roles, expiresAt: rights.expiresAt ?? 0)
        return IssuedToken(
            name: rights.name, id: "1", token: token.text, expiresAt: rights.expiresAt ?? 0)
    }

    package func changeAccount(
        _ name: String, _ request: ChangeAccount, requestID: RequestID
    ) async throws(ManagementError) -> AccountInfo {
        try await note(requestID)
        access.accounts[name]?.roles = request.roles
        return try known(account: name)
    }

    package func bindAccount(_ name: String, _ request: BindAccount, requestID: RequestID)
        async throws(ManagementError) -> AccountInfo
    {
        try await note(requestID)
        access.accounts[name]?.keys = request.keys
        return try known(account: name)
    }

    /// Forgets one.
    package func removeAccount(
        _ name: String, requestID: RequestID
    ) async throws(ManagementError) -> [AccountInfo] {
        try await note(requestID)
        _ = try known(account: name)
        access.accounts[name] = nil
        return try await accounts()
    }

    /// A real token.
    package func issueToken(
        _ name: String, _ request: IssueToken, requestID: RequestID
    ) async throws(ManagementError) -> IssuedToken {
        try await note(requestID)
        let account = try known(account: name)
        let end: Int64 = 4_000_000_000
        let token = giveToken(name, account.roles, expiresAt: end)
        access.accounts[name]?.tokens.append(
            .init(id: "1f0c2a9b", comment: request.comment, createdAt: 0, expiresAt: end))
        return IssuedToken(name: name, id: "1f0c2a9b", token: token.text, expiresAt: end)
    }

    /// Takes all tokens back.
    package func revokeToken(
        _ name: String, id: String, requestID: RequestID
    ) async throws(ManagementError) -> AccountInfo {
        try await note(requestID)
        access.tokens = access.tokens.filter { $0.value.name != name }
        access.accounts[name]?.tokens = []
        return try known(account: name)
    }

    /// Takes the one enrolment token.
    package func enrol(_ request: Enrol, requestID: RequestID) async throws(ManagementError) -> IssuedToken {
        try await note(requestID)
        guard TokenValue(request.token) == Self.enrolmentToken else {
            throw ManagementError(.enrolmentRefused, detail: "It is another one.")
        }
        let token = giveToken(request.name, [.administrator], expiresAt: 4_000_000_000)
        return IssuedToken(name: request.name, id: "00000001", token: token.text, expiresAt: 4_000_000_000)
    }

    package func approvals() async throws(ManagementError) -> [ApprovalInfo] {
        try await act()
        return access.approvals.values.sorted { $0.requestedAt < $1.requestedAt }
    }

    /// Remembers it.
    package func decide(
        _ id: RequestID, approves: Bool, requestID: RequestID
    ) async throws(ManagementError) -> ApprovalInfo {
        try await note(requestID)
        access.approvals[id]?.state = approves ? "approved" : "refused"
        guard let approval = access.approvals[id] else {
            throw ManagementError(.approvalUnknown, detail: "\(id) does not wait.")
        }
        return approval
    }

    /// What was set.
    package func policy() async throws(ManagementError) -> AccessPolicy {
        try await act()
        return access.policy
    }

    /// Remembers it.
    package func setPolicy(
        _ policy: AccessPolicy, requestID: RequestID
    ) async throws(ManagementError) -> AccessPolicy {
        try await note(requestID)
        access.policy = policy
        return policy
    }

    /// The records written so far.
    package func audit(_ question: AuditQuestion) async throws(ManagementError) -> AuditList {
        try await act()
        let all = access.records.filter { $0.number > question.after }
        let part = question.isNewest ? all.suffix(question.limit) : all.prefix(question.limit)
        let before = part.first.flatMap { first in access.records.last { $0.number < first.number } }
        return AuditList(
            records: Array(part), previousHash: before.flatMap { Hex.decode($0.hash) } ?? AuditRecord.origin,
            next: part.last.flatMap { $0.number < access.records.count ? $0.number : nil }, oldest: 1)
    }

    /// Remembers them.
    package func record(_ event: AuditEvent) async { access.attempts.append(event) }

    package func confirmExport(_ mark: AuditMark, requestID: RequestID) async throws(ManagementError) {}

    package func admit(_ certificate: CertificateID, expiresAt: Int64, from host: String, isNew: Bool)
        async throws(ManagementError)
    {}

    package func setSuspended(_ name: String, _ isSuspended: Bool, requestID: RequestID)
        async throws(ManagementError) -> AccountInfo
    {
        access.accounts[name]?.suspendedBy = isSuspended ? CallContext.origin?.actor : nil
        return try known(account: name)
    }

    package func revocations() async throws(ManagementError) -> [RevocationInfo] { [] }

    package func revoke(_ certificate: CertificateID, requestID: RequestID) async throws(ManagementError) {
        try await note(requestID)
    }

    package func review() async -> SecurityReview { SecurityReview() }

    package func ceremonies() async throws(ManagementError) -> [CeremonyInfo] { [] }

    package func startCeremony(_ request: StartCeremony, requestID: RequestID) async throws(ManagementError)
        -> CeremonyInfo
    {
        CeremonyInfo(id: requestID, request: request, state: "open", startedBy: "admin", expiresAt: 0)
    }

    package func enter(_ component: KeyComponent, in ceremony: RequestID, requestID: RequestID)
        async throws(ManagementError) -> CeremonyInfo
    {
        throw ManagementError(.notFound, detail: "No ceremony has this ID.")
    }

    package func cancelCeremony(_ id: RequestID, requestID: RequestID) async throws(ManagementError)
        -> CeremonyInfo
    {
        throw ManagementError(.notFound, detail: "No ceremony has this ID.")
    }

    private func known(account name: String) throws(ManagementError) -> AccountInfo {
        guard let account = access.accounts[name] else {
            throw ManagementError(.accountUnknown, detail: "No account is called '\(name)'.")
        }
        return account
    }
}
