import CProcess
import ClusterModel
import Glibc
import WireFormat

// What a PKCS#11 module shows before anybody logs in: its slots and tokens. The module runs in a child process
// (`hsmtokend --list-slots MODULE`), since vendors' modules crash and hang; the child writes one CBOR item and ends, or
// it is killed.

/// What a module says of itself and its slots.
package struct ModuleListing: Hashable, Sendable, Codable {
    /// What the library calls itself.
    package var library: String
    /// Who made it.
    package var manufacturer: String
    package var version: String
    /// The slots in the module's order, at most `ModuleProbe.slots`.
    package var slots: [SlotListing]

    package init(library: String, manufacturer: String, version: String, slots: [SlotListing]) {
        self.library = library
        self.manufacturer = manufacturer
        self.version = version
        self.slots = slots
    }
}

/// One slot of a module.
package struct SlotListing: Hashable, Sendable, Codable {
    /// The module's number for it.
    package var id: UInt64
    /// What the module calls it.
    package var slotDescription: String
    /// The token in it; nil when there is none.
    package var token: TokenListing?
    /// Why slot or token could not be asked.
    package var error: String?

    package init(id: UInt64, slotDescription: String, token: TokenListing? = nil, error: String? = nil) {
        self.id = id
        self.slotDescription = slotDescription
        self.token = token
        self.error = error
    }
}

/// One token as it describes itself without a login.
package struct TokenListing: Hashable, Sendable, Codable {
    package var label: String
    package var serialNumber: String
    /// Who made it.
    package var manufacturer: String
    package var model: String
    /// Its flags in words, such as `login required`.
    package var flags: [String]
    /// The CKM_ numbers of its mechanisms.
    package var mechanisms: [UInt64]
    /// What its list of mechanisms promises; some tokens do more once somebody is logged in.
    package var profile: EndpointProfile?

    package init(
        label: String, serialNumber: String, manufacturer: String, model: String, flags: [String],
        mechanisms: [UInt64], profile: EndpointProfile? = nil
    ) {
        self.profile = profile
        self.label = label
        self.serialNumber = serialNumber
        self.manufacturer = manufacturer
        self.model = model
        self.flags = flags
        self.mechanisms = mechanisms
    }
}

/// What the child writes.
package enum ModuleProbeAnswer: Hashable, Sendable, Codable {
    case listing(ModuleListing)
    case failure(String)
}

/// Why a module gave no listing; one sentence for people.
package struct ModuleProbeFailure: Error, Hashable, Sendable, CustomStringConvertible {
    package var description: String
    init(_ description: String) { self.description = description }
}

/// Asks a module for its slots, in a process that may die.
package enum ModuleProbe {
    /// The argument that makes hsmtokend list the slots of the module that follows.
    package static let argument = "--list-slots"
    /// Follows the module to leave out the mechanisms, each of which may cost a request to a distant HSM.
    package static let briefArgument = "--brief"
    /// The time after which such a child ends by itself, in case its parent has been killed.
    package static let briefSeconds: UInt32 = 30
    /// The most slots of a listing.
    package static let slots = 256
    /// The most bytes of an answer.
    static let answerBytes = 1 << 20
    private static let poll: Int32 = 20
    private static let inherited = ["PATH", "HOME", "LANG", "TZ", "LD_LIBRARY_PATH"]

    /// Blocks until the child has answered or died, at most `deadline`; then it is killed.
    ///
    /// - Parameters:
    ///   - executable: the program hsmtokend.
    ///   - environment: variables for the module, beside a few of this process's own.
    package static func list(
        _ module: String, executable: String, environment: [String: String] = [:], isBrief: Bool = false,
        deadline: Duration
    ) throws(ModuleProbeFailure) -> ModuleListing {
        let (child, output) = try start(
            [argument, module] + (isBrief ? [briefArgument] : []), executable, environment)
        defer { close(output) }
        let end = SuspendingClock.now + deadline
        var bytes: [UInt8] = []
        var isComplete = false
        while SuspendingClock.now < end, bytes.count <= answerBytes, !isComplete {
            var waiting = pollfd(fd: output, events: Int16(POLLIN), revents: 0)
            guard Glibc.poll(&waiting, 1, poll) > 0 else { continue }
            var part = [UInt8](repeating: 0, count: 65_536)
            let count = read(output, &part, part.count)
            if count > 0 { bytes += part[..<count] }
            isComplete = count == 0 || (count < 0 && errno != EINTR)
        }
        if !isComplete { kill(child, SIGKILL) }
        let ending = reap(child, until: end)
        guard isComplete else {
            throw ModuleProbeFailure(
                bytes.count > answerBytes
                    ? "the module's slot list is too large"
                    : "the module did not respond within \(deadline)")
        }
        guard let answer = try? CBORDecoder.decode(ModuleProbeAnswer.self, from: bytes) else {
            throw ModuleProbeFailure("the module terminated the process that loaded it: \(ending)")
        }
        switch answer {
        case .listing(let listing): return listing
        case .failure(let reason): throw ModuleProbeFailure(reason)
        }
    }

    private static func start(
        _ arguments: [String], _ executable: String, _ environment: [String: String]
    ) throws(ModuleProbeFailure) -> (child: pid_t, output: Int32) {
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw ModuleProbeFailure("cannot create a pipe") }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_adddup2(&actions, ends[1], 1)
        // What the module itself has to say is of no interest to whoever wants a list.
        posix_spawn_file_actions_addopen(&actions, 2, "/dev/null", O_WRONLY, 0)
        posix_spawn_file_actions_addclosefrom_np(&actions, 3)
        let kept = inherited.filter { environment[$0] == nil }.compactMap { name in
            getenv(name).map { "\(name)=\(String(cString: $0))" }
        }
        let variables = kept + environment.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
        var child: pid_t = 0
        let result = withCStrings([executable] + arguments) { arguments in
            withCStrings(variables) { posix_spawn(&child, executable, &actions, nil, arguments, $0) }
        }
        close(ends[1])
        guard result == 0 else {
            close(ends[0])
            throw ModuleProbeFailure("\(executable) cannot be started: \(String(cString: strerror(result)))")
        }
        return (child, ends[0])
    }

    /// The child has closed its output, or was killed: it is about to end. One that does not is killed.
    private static func reap(_ child: pid_t, until end: SuspendingClock.Instant) -> String {
        while true {
            switch ProcessLauncher.reap(child) {
            case .ended(let ending): return "\(ending)"
            case .notAChild: return "it exited"
            case .running:
                if SuspendingClock.now >= end { kill(child, SIGKILL) }
                usleep(2_000)
            }
        }
    }

    private static func withCStrings<Result>(
        _ strings: [String], _ body: ([UnsafeMutablePointer<CChar>?]) -> Result
    ) -> Result {
        let copies = strings.map { strdup($0) }
        defer { for copy in copies { free(copy) } }
        return body(copies + [nil])
    }
}
