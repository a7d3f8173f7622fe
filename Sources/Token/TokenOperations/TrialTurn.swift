import PKCS11

// The first requests of a token host arrive together, and each would run the same trial of some dozen HSM requests.

/// Lets one thread at a time run a trial, so that the others find its result in the cache.
final class TrialTurn: Sendable {
    private let patienceSeconds: Int64
    private let running: Monitor<Int> = Monitor(0)

    /// - Parameter patienceSeconds: The longest wait, because a trial that hangs must not stop the other threads.
    init(patienceSeconds: Int = 2) { self.patienceSeconds = Int64(patienceSeconds) }

    /// Returns the cached result, or else runs the trial, which must store its result in that cache.
    func result<Value>(cached: () -> Value?, trial: () throws -> Value) rethrows -> Value {
        if let known = cached() { return known }
        let turn: Void? = running.wait(until: HostInstant.now.adding(milliseconds: patienceSeconds * 1_000)) {
            $0 == 0 ? $0 += 1 : nil
        }
        if turn == nil { running.change { $0 += 1 } }
        defer { running.change { $0 -= 1 } }
        return try cached() ?? trial()
    }
}
