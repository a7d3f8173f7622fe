import ClusterConfiguration
import ClusterModel
import KeyCatalog
import ManagementModel
import Synchronization

// Who may do what, as this node has applied it, for every request of the API: looking there waits for nothing, not even
// for the node's own queue, so an operator gets in just when everything else hangs.

/// The accounts as of the last applied entry. Safe to use from any thread.
final class AccessBoard: Sendable {
    private struct State {
        var registry = AccessRegistry()
        var isOlder = false
        var revoked: Set<CertificateID> = []
        /// When this node last asked the leader about somebody it does not know, and how often in that second.
        var second: Int64 = 0
        var questions = 0
        /// The accounts whose credential this node is recording.
        var recording: Set<String> = []
    }

    /// The most questions to the leader a second about callers that this node does not know: it may lag, but whoever
    /// guesses must not keep the leader busy.
    private static let questionsPerSecond = 10

    private let state = Mutex(State())
    private let trustsCertificates: Bool

    init(_ configuration: NodeConfiguration) { trustsCertificates = configuration.bootstrap == nil }

    var revoked: Set<CertificateID> { state.withLock { $0.revoked } }

    /// The catalog has changed, or may have. Returns true if the revoked certificates have changed.
    @discardableResult
    func publish(_ catalog: Catalog) -> Bool {
        state.withLock { state in
            let revocations = catalog.access.rules.revocations
            let isNew = revocations != state.registry.rules.revocations
            if isNew { state.revoked = Set((revocations ?? []).map(\.certificate)) }
            state.registry = catalog.access
            state.isOlder = !catalog.access.rules.isClosed && !catalog.keyStores.isEmpty
            return isNew
        }
    }

    /// What somebody may do, as far as this node knows; nil when it knows nobody.
    func rights(of proof: CallerProof) -> CallerRights? {
        state.withLock { state in
            switch proof {
            case .certificate(let name, _):
                // A cluster from before accounts: as long as it has no administrator, certificates are good for
                // everything.
                if trustsCertificates, state.isOlder {
                    return CallerRights(name: name, roles: AccessRole.fullAccess)
                }
                return state.registry.accounts[name].map { CallerRights(account: $0) }
            case .token(let hash): return state.registry.owner(ofToken: hash).map(CallerRights.init)
            }
        }
    }

    func accepts(_ credential: CallerCredential, for name: String) -> Bool {
        state.withLock { $0.registry.accepts(credential, for: name) }
    }

    /// True if the account's binding lacks this credential. The caller then records it and calls `endRecording`.
    func beginRecording(_ credential: CallerCredential, for name: String) -> Bool {
        state.withLock {
            $0.registry.binding(after: credential, for: name) != nil && $0.recording.insert(name).inserted
        }
    }

    func endRecording(for name: String) { state.withLock { _ = $0.recording.remove(name) } }

    /// False on a node that has not received the catalog yet, and in a cluster without accounts.
    var knowsAnybody: Bool { state.withLock { !$0.registry.accounts.isEmpty } }

    /// Whether this is the token for the first administrator, as far as this node knows.
    func isEnrolment(_ hash: [UInt8]) -> Bool {
        state.withLock { $0.registry.rules.enrolment?.hash == hash }
    }

    /// True when the leader may be asked now.
    func mayAsk(at second: Int64) -> Bool {
        state.withLock { state in
            if state.second != second { (state.second, state.questions) = (second, 0) }
            state.questions += 1
            return state.questions <= Self.questionsPerSecond
        }
    }
}

extension CallerRights {
    init(account: Account) {
        self.init(name: account.name, roles: account.suspendedBy == nil ? account.roles : [])
        isSuspended = account.suspendedBy != nil
    }

    init(_ owner: (account: Account, token: AccountToken)) {
        self.init(account: owner.account)
        expiresAt = owner.token.expiresAt
        isSignInLink = owner.token.comment == AccessLimits.signInLinkComment
    }
}
