// Runs another program. Its output goes to standard error, because standard output holds this command's result.

import CProcess
import Glibc

enum ExternalProgram {
    /// Returns nil on success, and otherwise what went wrong.
    static func run(_ command: [String], within limit: Duration) -> String? {
        let name = command.first ?? ""
        // timeout(1) also ends the program's children.
        guard let child = spawn(["timeout", "--kill-after=10", "\(limit / .seconds(1))"] + command) else {
            return "\(name) cannot be started, because timeout(1) cannot"
        }
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0 {
            guard errno == EINTR else { return "the result of \(name) is unknown" }
        }
        guard status & 0x7F == 0 else { return "\(name) was ended by signal \(status & 0x7F)" }
        return switch status >> 8 {
        case 0: nil
        case 124: "\(name) did not finish within \(limit)"
        case let code: "\(name) failed with exit status \(code)"
        }
    }

    private static func spawn(_ command: [String]) -> pid_t? {
        var (actions, attributes, signals) = (posix_spawn_file_actions_t(), posix_spawnattr_t(), sigset_t())
        let arguments: [UnsafeMutablePointer<CChar>?] = command.map { strdup($0) } + [nil]
        posix_spawn_file_actions_init(&actions)
        posix_spawnattr_init(&attributes)
        defer {
            posix_spawn_file_actions_destroy(&actions)
            posix_spawnattr_destroy(&attributes)
            for argument in arguments { free(argument) }
        }
        posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_adddup2(&actions, STDERR_FILENO, STDOUT_FILENO)
        posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1)
        // The child must not inherit the signals that this thread blocks or the program ignores.
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        sigfillset(&signals)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        var child: pid_t = 0
        return posix_spawnp(&child, command[0], &actions, &attributes, arguments, environ) == 0 ? child : nil
    }
}
