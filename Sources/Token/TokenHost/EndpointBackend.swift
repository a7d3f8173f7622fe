import ClusterModel
import PKCS11

// The seam between the machinery of a token host (threads, queues, deadlines, the record of PINs) and the
// vendor's module. The machinery is tested with scripted backends that hang, fail and answer; the real one
// is PKCS11Backend.

/// One module and one token in it. The custodian's thread calls everything but `makePerformer`, which
/// session threads call, also at the same time as anything else.
package protocol EndpointBackend: Sendable {
    /// Loads and initializes the module, finds the token and opens the session that keeps a login alive.
    /// Called again after a failure, or after `close()`.
    func open() throws(EndpointFailure) -> TokenDescription
    /// Asks the token to describe itself; fails when it is gone. `isLoggedIn` is the token's own word.
    func inspect() throws(EndpointFailure) -> TokenDescription
    /// Whether this token is still present. Cheaper than `inspect()`, which follows if it returns false.
    func isPresent(_ token: TokenDescription) -> Bool
    /// Calls `replace` later, on another thread, if the module has a fault that it would not have in a new process.
    /// Costs nothing unless the latest health check has met such a fault.
    func checkForStaleModule(_ token: TokenDescription, replace: @escaping @Sendable () -> Bool)
    /// The age of the oldest call into the module; nil if the backend does not track calls. Called by any thread.
    var longestCallMilliseconds: Int64? { get }
    /// The PKCS#11 function of that call.
    var oldestFunction: String? { get }
    /// C_Login with exactly this PIN, once.
    func logIn(_ pin: borrowing SecretBytes) throws(EndpointFailure)
    /// Opens a session for one thread.
    func makePerformer() throws(EndpointFailure) -> any EndpointPerformer
    /// The token for the sessions of applications; nil when it isn't open. Called by any thread.
    func dataToken() -> Token?
    /// Lets go of token and module. Performers made before may still be in use; the module is finalized
    /// when the last of them is gone.
    func close()
}

extension EndpointBackend {
    /// Backends without a module have no token for applications.
    package func dataToken() -> Token? { nil }

    /// Whether the token has counted a wrong PIN since the last right one. Some tokens never report that.
    func hasFailedLogins() throws(EndpointFailure) -> Bool {
        do throws(PKCS11Error) {
            let flags = try dataToken()?.info().flags ?? []
            return !flags.isDisjoint(with: [.isUserPINCountLow, .isUserPINFinalTry, .isUserPINLocked])
        } catch { throw EndpointFailure(error, during: "read the token's flags") }
    }
    package func isPresent(_ token: TokenDescription) -> Bool { false }
    package func checkForStaleModule(_ token: TokenDescription, replace: @escaping @Sendable () -> Bool) {}
    package var longestCallMilliseconds: Int64? { nil }
    package var oldestFunction: String? { nil }
}

/// Carries requests out on one session. Made, used and dropped by one session thread.
package protocol EndpointPerformer: AnyObject {
    /// Whether the token counts this session as logged in. Asked before every request: without a login a
    /// token hides its keys instead of failing, and an empty answer would look like lost keys.
    func isLoggedIn() throws(EndpointFailure) -> Bool
    /// Carries one request out.
    func perform(_ request: EndpointRequest) throws(EndpointFailure) -> EndpointReply
    /// Derives cards' keys from one master key, in the order of the requests.
    func diversify(
        identity: [UInt8], algorithm: KeyAlgorithm, _ requests: [DiversificationRequest], reveals: Bool
    ) throws(EndpointFailure) -> [DerivedKey]
}

extension EndpointPerformer {
    package func diversify(
        identity: [UInt8], algorithm: KeyAlgorithm, _ requests: [DiversificationRequest], reveals: Bool
    ) throws(EndpointFailure) -> [DerivedKey] {
        var keys: [DerivedKey] = []
        for request in requests {
            let reply = try perform(
                .diversify(identity: identity, algorithm: algorithm, request, reveals: reveals))
            guard case .derived(let key) = reply else {
                throw EndpointFailure(.invalidRequest, detail: "diversify")
            }
            keys.append(key)
        }
        return keys
    }
}
