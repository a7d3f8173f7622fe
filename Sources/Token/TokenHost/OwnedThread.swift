// A token host uses threads of its own, and neither Dispatch nor Swift concurrency. A thread inside a vendor's module
// may never return, which would starve a shared pool.

import RingLink
import TokenHostLink

/// Threads that belong to the token host alone.
enum OwnedThread {
    /// Starts a thread that runs `body` and ends; nobody joins it.
    static func start(_ body: @escaping @Sendable () -> Void) throws(SystemCallError) {
        let result: Int32 = DetachedThread.start(body)
        guard result == 0 else { throw SystemCallError("pthread_create", code: result) }
    }
}
