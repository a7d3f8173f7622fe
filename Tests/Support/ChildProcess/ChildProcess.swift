// Starts child processes for all tests and benchmarks, with posix_spawn(3).
//
// Foundation's Process is unsafe in Swift 6.3: it lists /proc/self/fd and copies 256 bytes from every directory entry,
// which reads past readdir's buffer once some 1,300 descriptors are open (swift-corelibs-foundation, pull request
// 5472). It also passes the signal mask of the calling thread on to the child.

import CProcess
import Foundation
import Synchronization

/// A started program. It inherits no blocked or ignored signals, and no descriptors but the standard three.
package final class ChildProcess: Sendable {
    /// Where a standard stream is written.
    package enum Output: Equatable, Sendable {
        case inherited
        case file(String)

        package static let discarded = Output.file("/dev/null")
    }

    package struct StartError: Error, CustomStringConvertible {
        package let description: String
    }

    package let identifier: pid_t
    private let hasOwnGroup: Bool
    /// Set when the process is reaped. The lock keeps signals from reaching a reused process ID.
    private let status = Mutex<Int32?>(nil)

    /// Starts `program`, which is searched in PATH unless it contains a slash.
    ///
    /// `input` is the path of standard input. With `ownGroup`, signals also reach the program's descendants.
    package init(
        _ program: String, _ arguments: [String], environment: [String: String] = environment(),
        input: String = "/dev/null", output: Output = .inherited, errorOutput: Output = .inherited,
        ownGroup: Bool = false
    ) throws(StartError) {
        func check(_ code: Int32) throws(StartError) {
            if code == 0 { return }
            throw StartError(description: "cannot start \(program): \(String(cString: strerror(code)))")
        }
        var actions = posix_spawn_file_actions_t()
        try check(posix_spawn_file_actions_init(&actions))
        defer { posix_spawn_file_actions_destroy(&actions) }
        try check(posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, input, O_RDONLY, 0))
        for case (let descriptor, .file(let path)) in [(STDOUT_FILENO, output), (STDERR_FILENO, errorOutput)]
        {
            // Appending lets both streams share one file.
            let flags = O_WRONLY | O_CREAT | O_TRUNC | O_APPEND
            try check(posix_spawn_file_actions_addopen(&actions, descriptor, path, flags, 0o600))
        }
        try check(posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1))

        var attributes = posix_spawnattr_t()
        try check(posix_spawnattr_init(&attributes))
        defer { posix_spawnattr_destroy(&attributes) }
        var signals = sigset_t()
        sigemptyset(&signals)
        try check(posix_spawnattr_setsigmask(&attributes, &signals))
        sigfillset(&signals)
        try check(posix_spawnattr_setsigdefault(&attributes, &signals))
        let flags = POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | (ownGroup ? POSIX_SPAWN_SETPGROUP : 0)
        try check(posix_spawnattr_setflags(&attributes, Int16(flags)))

        let words: [UnsafeMutablePointer<CChar>?] = ([program] + arguments).map { strdup($0) }
        let variables: [UnsafeMutablePointer<CChar>?] = environment.map { strdup("\($0.key)=\($0.value)") }
        defer { for text in words + variables { free(text) } }
        var child = pid_t()
        try check(posix_spawnp(&child, program, &actions, &attributes, words + [nil], variables + [nil]))
        identifier = child
        hasOwnGroup = ownGroup
    }

    /// The environment of this process, with further variables.
    package static func environment(adding variables: [String: String] = [:]) -> [String: String] {
        ProcessInfo.processInfo.environment.merging(variables) { $1 }
    }

    /// Sends a signal, unless the process has been reaped.
    package func send(_ signal: Int32) {
        status.withLock { if $0 == nil { kill(hasOwnGroup ? -identifier : identifier, signal) } }
    }

    /// The process has not exited.
    package var isRunning: Bool {
        var information = siginfo_t()
        return status.withLock { status in
            status == nil && waitid(P_PID, id_t(identifier), &information, WEXITED | WNOWAIT | WNOHANG) == 0
                && information.si_signo == 0
        }
    }

    /// Blocks until the process exits. Returns its exit code, or 128 plus the signal that ended it.
    @discardableResult
    package func wait() -> Int32 {
        if let known = status.withLock({ $0 }) { return known }
        var information = siginfo_t()
        while waitid(P_PID, id_t(identifier), &information, WEXITED | WNOWAIT) < 0, errno == EINTR {}
        return status.withLock { status in
            if let status { return status }
            var raw: Int32 = -1
            waitpid(identifier, &raw, 0)
            let code = raw & 0x7F == 0 ? (raw >> 8) & 0xFF : 128 + (raw & 0x7F)
            status = code
            return code
        }
    }

    /// Waits on a thread of its own, and kills the process when `limit` has passed.
    package func wait(limit: Duration) async -> Int32 {
        let killer = Task.detached {
            try await Task.sleep(for: limit)
            self.send(SIGKILL)
        }
        defer { killer.cancel() }
        return await withCheckedContinuation { continuation in
            Thread.detachNewThread { continuation.resume(returning: self.wait()) }
        }
    }
}
