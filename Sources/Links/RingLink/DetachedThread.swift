internal import Glibc

// A thread of one's own, for what may block: it takes none of the few threads that everything else shares.

/// Threads that nobody joins.
package enum DetachedThread {
    private final class Body {
        let run: @Sendable () -> Void
        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }

    /// Starts a thread that runs `body` and ends. Returns 0, or why it cannot be started, as an errno.
    /// - Parameter blockingSignals: For a thread in an application's process, whose signals are not meant for it.
    package static func start(blockingSignals: Bool = false, _ body: @escaping @Sendable () -> Void) -> Int32
    {
        // A new thread inherits the mask of its creator.
        var (blocked, previous) = (sigset_t(), sigset_t())
        if blockingSignals { sigfillset(&blocked) }
        pthread_sigmask(SIG_BLOCK, &blocked, &previous)
        defer { pthread_sigmask(SIG_SETMASK, &previous, nil) }
        let box = Unmanaged.passRetained(Body(body))
        var thread = pthread_t()
        let result = pthread_create(
            &thread, nil,
            { argument in
                guard let argument else { return nil }
                Unmanaged<Body>.fromOpaque(argument).takeRetainedValue().run()
                return nil
            }, box.toOpaque())
        guard result == 0 else {
            box.release()
            return result
        }
        pthread_detach(thread)
        return 0
    }
}
