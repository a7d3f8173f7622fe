// Sources/Links/RingLink/DetachedThread.swift for Windows, which has no signals to block.

internal import Glibc

package enum DetachedThread {
    private final class Body {
        let run: @Sendable () -> Void
        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }

    /// Starts a thread that runs `body` and ends. Returns 0, or why it cannot be started.
    package static func start(blockingSignals: Bool = false, _ body: @escaping @Sendable () -> Void) -> Int32
    {
        let box = Unmanaged.passRetained(Body(body))
        let result = HSMCluster_start_thread(
            { argument in
                if let argument { Unmanaged<Body>.fromOpaque(argument).takeRetainedValue().run() }
                return 0
            }, box.toOpaque())
        if result != 0 { box.release() }
        return result
    }
}
