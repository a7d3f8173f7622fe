import PKCS11
import TokenOperations

// Removes the keys of interrupted trials, and the session objects that a token has stored and whose session or process
// has ended. That takes several calls for each object, so it has its own thread and never delays a health check.

/// Runs one cleanup at a time.
final class LeftoverCleanup: Sendable {
    private let task: SingleTask = SingleTask()

    /// Makes no call to a token without leftovers. After an error, the next cleanup continues.
    func start(on token: Token) {
        guard token.hasLeftovers || TrialObjects.mayBeAbandoned else { return }
        task.start {
            if token.hasLeftovers, var session = try? token.openSession(readWrite: true) {
                try? session.destroyLeftovers()
            }
            if TrialObjects.mayBeAbandoned { try? TrialObjects.removeAbandoned(on: token) }
            return true
        }
    }
}
