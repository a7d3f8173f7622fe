// Who is calling: credentials, their rights, and the context of the current request.

import ClusterModel
import Synchronization

/// What a caller shows.
package enum CallerProof: Hashable, Sendable {
    /// A client certificate with this name. If the fingerprint of its key is given, the account must accept it.
    case certificate(String, key: String? = nil)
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
