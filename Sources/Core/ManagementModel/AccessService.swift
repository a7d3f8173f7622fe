// What a node offers about who may do what, and who did what.

import ClusterModel
import Synchronization

/// What a caller shows.
package enum CallerProof: Hashable, Sendable {
    /// A client certificate with this name.
    case certificate(String)
    /// A bearer token, by its hash.
    case token(hash: [UInt8])
}

/// What somebody may do.
package struct CallerRights: Hashable, Sendable {
    /// The account's name.
    package var name: String
    /// What it may do.
    package var roles: [AccessRole]
    /// When the token ends, in seconds since 1970.
    package var expiresAt: Int64?
    package var isSuspended = false
    /// The token is that of a sign-in link, and can only be exchanged.
    package var isSignInLink = false
    package init(name: String, roles: [AccessRole], expiresAt: Int64? = nil) {
        self.name = name
        self.roles = roles
        self.expiresAt = expiresAt
    }
}

/// Who is behind what the current task asks of a `ClusterService`.
package enum CallContext {
    /// Set by the interface around each call; nil in the node's own tasks.
    @TaskLocal package static var origin: RequestOrigin?
    /// The trace to which it belongs (W3C Trace Context), 32 hexadecimal digits, for logs; nil in the node's own tasks.
    @TaskLocal package static var trace: String?
    /// The body of the request, for what a second person may have to agree to; nil in the node's own tasks.
    @TaskLocal package static var body: KeptBody?
}

/// A request's body, as long as the request lasts. Safe to use from any thread.
package final class KeptBody: Sendable {
    private let kept = Mutex<[UInt8]?>([])
    package init() {}

    /// The bytes; none for a request without a body, nil for a body that holds a secret.
    package var bytes: [UInt8]? {
        get { kept.withLock { $0 } }
        set { kept.withLock { $0 = newValue } }
    }
}

/// A body that holds a secret, and is kept nowhere.
package protocol SecretBody {}

extension ImportMasterKey: SecretBody {}
extension Enrol: SecretBody {}

/// The part of `ClusterService` about access and audit; same rules.
package protocol AccessService: Sendable {
    /// What somebody may do who shows this; nil for nobody that is known. Answers from this node's own catalog, and
    /// only where that knows nothing asks the leader: whoever was added just now may come to any node. Throws where
    /// nothing can be said about anybody yet.
    func rights(of proof: CallerProof) async throws(ManagementError) -> CallerRights?

    /// The accounts by name.
    func accounts() async throws(ManagementError) -> [AccountInfo]

    /// Makes an account. `account-exists` when the name is taken by one with other roles.
    func createAccount(
        _ request: CreateAccount, requestID: RequestID
    ) async throws(ManagementError) -> AccountInfo

    /// Gives an account other roles. `last-administrator` when nobody would be one.
    func changeAccount(
        _ name: String, _ request: ChangeAccount, requestID: RequestID
    ) async throws(ManagementError) -> AccountInfo

    /// Forgets an account with its tokens; answers with those that are left.
    func removeAccount(_ name: String, requestID: RequestID) async throws(ManagementError) -> [AccountInfo]

    /// Makes a token. Repeated with the same id, it replaces the one that was made first.
    func issueToken(
        _ name: String, _ request: IssueToken, requestID: RequestID
    ) async throws(ManagementError) -> IssuedToken

    /// Puts a fresh token into the place of the one with this hash, which ends at once. `unauthorized` when nobody has
    /// it.
    func renewToken(
        hash: [UInt8], _ request: IssueToken, requestID: RequestID
    ) async throws(ManagementError) -> IssuedToken

    /// Takes a token back.
    func revokeToken(
        _ name: String, id: String, requestID: RequestID
    ) async throws(ManagementError) -> AccountInfo

    /// Makes the first administrator. `enrolment-refused` when the token is not the one.
    func enrol(_ request: Enrol, requestID: RequestID) async throws(ManagementError) -> IssuedToken

    /// What needs or needed a second person, oldest first.
    func approvals() async throws(ManagementError) -> [ApprovalInfo]

    /// Agrees to a request of somebody else, or refuses it.
    func decide(
        _ id: RequestID, approves: Bool, requestID: RequestID
    ) async throws(ManagementError) -> ApprovalInfo

    /// What needs two people.
    func policy() async throws(ManagementError) -> AccessPolicy

    /// Says what needs two people.
    func setPolicy(_ policy: AccessPolicy, requestID: RequestID) async throws(ManagementError) -> AccessPolicy

    /// A part of the audit.
    func audit(_ question: AuditQuestion) async throws(ManagementError) -> AuditList

    /// Adds an event to the audit log. The node stores it until the cluster has a quorum.
    func record(_ event: AuditEvent) async

    /// Notes that the audit log is archived up to a record.
    func confirmExport(_ mark: AuditMark, requestID: RequestID) async throws(ManagementError)

    /// Throws `unauthorized` if the certificate is revoked or its account is suspended. Needs no quorum.
    func admit(_ certificate: CertificateID, expiresAt: Int64) async throws(ManagementError)

    func setSuspended(_ name: String, _ isSuspended: Bool, requestID: RequestID) async throws(ManagementError)
        -> AccountInfo

    func revocations() async throws(ManagementError) -> [RevocationInfo]

    func revoke(_ certificate: CertificateID, requestID: RequestID) async throws(ManagementError)

    /// This node's own view. Needs no quorum.
    func review() async -> SecurityReview

    func ceremonies() async throws(ManagementError) -> [CeremonyInfo]

    /// The request ID becomes the ID of the ceremony.
    func startCeremony(_ request: StartCeremony, requestID: RequestID) async throws(ManagementError)
        -> CeremonyInfo

    /// Takes the caller's component, and imports the key if it is the last one.
    func enter(_ component: KeyComponent, in ceremony: RequestID, requestID: RequestID)
        async throws(ManagementError) -> CeremonyInfo

    func cancelCeremony(_ id: RequestID, requestID: RequestID) async throws(ManagementError) -> CeremonyInfo
}
