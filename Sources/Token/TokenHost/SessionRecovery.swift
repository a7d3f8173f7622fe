import ClusterModel
import PKCS11

// Sessions and logins are lost now and then: a token was reset, a module closes what is idle, a network HSM changed
// over. Whoever has a session asks here what a failure leaves of it, and gets the login back where that is what was
// lost.

/// What a failure leaves of the session that it came from.
enum Aftermath {
    /// All of it: the failure is about the request.
    case sound
    /// A new one will do. The request was not carried out.
    case stale
    /// A new one will do. The session was closed under the request, which may have been carried out.
    case interrupted
    /// Nothing: the token or its module has broken down, and may have carried the request out.
    case broken
    /// Nothing: the login could not be restored.
    case loggedOut
}

extension Custodian {
    /// Blocks while a lost login is restored, at most until `end`.
    /// - Parameter login: the number of the login that the session had.
    func aftermath(of failure: EndpointFailure, login: Int, until end: HostInstant) -> Aftermath {
        if meaning.isDeviceTrouble(failure) {
            lookSoon()
            return .broken
        }
        let isInterrupted = meaning.isInterrupted(failure)
        guard isInterrupted || meaning.isStaleSession(failure) else { return .sound }
        do throws(EndpointFailure) {
            try restoreLogin(newerThan: login, until: end)
            return isInterrupted ? .interrupted : .stale
        } catch {
            return .loggedOut
        }
    }
}
