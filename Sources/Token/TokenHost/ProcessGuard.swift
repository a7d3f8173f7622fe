import CProcess
import Glibc
import TokenHostLink

// What a process that holds a PIN owes its user: no core dump and no backtrace with secrets in it, no file that others
// may read, no death by a closed log pipe (core(5), prctl(2), umask(2)).

/// Hardening of the whole process.
package enum ProcessGuard {
    /// Call first, before any thread starts. False when the kernel refuses to forbid dumps.
    package static func harden() -> Bool {
        umask(0o077)
        signal(SIGPIPE, SIG_IGN)
        // Swift's runtime would write registers and memory to the log, and keep clients waiting for seconds while it
        // does: a module that crashes is to take its process with it at once.
        for number in [SIGQUIT, SIGILL, SIGTRAP, SIGABRT, SIGFPE, SIGBUS, SIGSEGV] { signal(number, SIG_DFL) }
        return CProcess_forbid_dumps() == 0
    }

    /// Blocks SIGTERM and SIGINT for all threads started from now on, and starts one that waits for them
    /// and calls `handler`.
    /// - Throws: when no thread can be started.
    package static func onTermination(_ handler: @escaping @Sendable () -> Void) throws {
        var signals = sigset_t()
        sigemptyset(&signals)
        sigaddset(&signals, SIGTERM)
        sigaddset(&signals, SIGINT)
        pthread_sigmask(SIG_BLOCK, &signals, nil)
        let awaited = signals
        try OwnedThread.start {
            var signals = awaited
            var received: Int32 = 0
            while sigwait(&signals, &received) != 0 {}
            handler()
        }
    }
}

package enum ProcessMemory {
    /// Call before any thread starts. By default, glibc gives threads up to eight arenas per processor. Each keeps the
    /// most that its threads have ever needed, so memory would grow until every worker has met its largest requests.
    package static func limitArenas() { mallopt(M_ARENA_MAX, Int32(sysconf(Int32(_SC_NPROCESSORS_ONLN)))) }

    /// Resident memory in kibibytes by /proc/self/statm (proc(5)); 0 when it can't be read.
    static func residentKibibytes() -> UInt64 {
        guard let text = try? SystemFile.read("/proc/self/statm", bound: 256) else { return 0 }
        let fields = text.split(separator: UInt8(ascii: " "))
        guard fields.count > 1, let pages = UInt64(String(decoding: fields[1], as: UTF8.self)) else {
            return 0
        }
        return pages * UInt64(sysconf(Int32(_SC_PAGESIZE))) / 1_024
    }
}
