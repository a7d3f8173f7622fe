import Synchronization

// Health checks start work that takes many HSM calls, and must neither wait for it nor start it twice.

/// Background work on a thread of its own, of which at most one runs at a time.
final class SingleTask: Sendable {
    private let isRunning: Atomic<Bool> = Atomic(false)

    /// Does nothing while earlier work is running, or if no thread can be started.
    /// - Parameter work: Returns whether later work may start.
    func start(_ work: @escaping @Sendable () -> Bool) {
        guard !isRunning.exchange(true, ordering: .acquiring) else { return }
        do {
            try OwnedThread.start { [self] in
                if work() { isRunning.store(false, ordering: .releasing) }
            }
        } catch {
            isRunning.store(false, ordering: .releasing)
        }
    }
}
