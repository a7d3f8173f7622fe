// One HSM of known speed: a SoftHSM token in a real hsmtokend that is supervised as a node supervises it, behind the
// fault module unless it is to be as fast as it can.

import ChildProcess
import ClusterModel
import Dispatch
import Foundation
import Glibc
import Synchronization
import TokenHostLink

/// Where the programs are.
struct BenchPrograms {
    var tokenHost: String
    var faultyModule: String
    var provider: String
    var softHSM: String

    /// Finds them.
    /// - Parameters:
    ///   - bin: The folder with them; nil for this program's.
    ///   - provider: The provider, if it is elsewhere.
    static func find(bin: String?, provider: String?) throws -> BenchPrograms {
        let folder = try bin ?? URL(filePath: own()).deletingLastPathComponent().path
        let places = ["/usr/lib/softhsm/libsofthsm2.so", "/usr/lib/x86_64-linux-gnu/softhsm/libsofthsm2.so"]
        guard let softHSM = places.first(where: { access($0, R_OK) == 0 }) else {
            throw BenchError(description: "SoftHSM 2 is missing: install the package softhsm2")
        }
        let found = BenchPrograms(
            tokenHost: folder + "/hsmtokend", faultyModule: folder + "/libFaultyModule.so",
            provider: provider ?? folder + "/libhsmcluster-pkcs11.so", softHSM: softHSM)
        for path in [found.tokenHost, found.faultyModule, found.provider] where access(path, R_OK) != 0 {
            throw BenchError(
                description: "\(path) does not exist; build it, or specify its directory with --bin")
        }
        return found
    }

    /// This very program.
    static func own() throws -> String {
        try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
    }
}

/// One HSM with its token host.
final class ModelledHSM: Sendable {
    let name: String
    let folder: String
    private let programs: BenchPrograms
    private let supervisor = Mutex<TokenHostSupervisor?>(nil)
    private let isLoggedIn = Atomic<Bool>(false)
    private let queue: DispatchQueue

    private static let pin = "1234-bench"
    static let keyIdentifier: [UInt8] = [0x44, 0x93]
    static let keyLabel = "bench"
    static let tokenLabel = "bench"
    private let isModelled: Bool

    /// Makes a token with the key.
    /// - Parameters:
    ///   - original: Its token is copied, keys and all: replicas as a cluster has them.
    ///   - isModelled: Behind the fault module, which takes orders.
    init(
        _ name: String, in parent: String, _ programs: BenchPrograms, copying original: ModelledHSM? = nil,
        isModelled: Bool = true
    ) throws {
        self.name = name
        self.programs = programs
        self.isModelled = isModelled
        folder = parent + "/" + name
        queue = DispatchQueue(label: "bench.\(name)")
        try FileManager.default.createDirectory(
            atPath: folder + "/tokens", withIntermediateDirectories: true)
        let settings =
            "directories.tokendir = \(folder)/tokens\nobjectstore.backend = file\nlog.level = ERROR\n"
        try Data(settings.utf8).write(to: URL(filePath: folder + "/softhsm2.conf"))
        try Data((Self.pin + "\n").utf8).write(to: URL(filePath: folder + "/pin"))
        chmod(folder + "/pin", 0o600)
        try order("")
        if let original {
            try run("/bin/cp", "-a", original.folder + "/tokens/.", folder + "/tokens/")
            return
        }
        try run(
            "/usr/bin/softhsm2-util", "--init-token", "--free", "--label", Self.tokenLabel, "--so-pin",
            Self.pin, "--pin", Self.pin)
        try run(
            try BenchPrograms.own(), "make-key", "--module", programs.softHSM, "--pin-file", folder + "/pin",
            "--token-label", Self.tokenLabel, "--label", Self.keyLabel)
    }

    /// Puts the keys of these operations on the token.
    func makeKeys(for operations: [KeyOperation]) throws {
        for operation in operations {
            try run(
                try BenchPrograms.own(), "make-keys", "--module", programs.softHSM, "--token",
                "pkcs11:token=\(Self.tokenLabel)", "--pin-file", pinFile, "--operation", operation.rawValue)
        }
    }

    /// The environment in which SoftHSM shows this token.
    var environment: [String: String] { ["SOFTHSM2_CONF": folder + "/softhsm2.conf"] }
    var pinFile: String { folder + "/pin" }

    private func run(_ program: String, _ arguments: String...) throws {
        let (status, output) = try ChildProcess.run(
            program, arguments, environment: environment.merging(["PATH": "/usr/bin:/bin"]) { $1 })
        guard status == 0 else {
            throw BenchError(description: "\(program) failed: \(output)")
        }
    }

    /// Orders to the fault module (Tests/Support/FaultyModule/README.md); none when empty.
    func order(_ orders: String) throws {
        let path = folder + "/control"
        try Data((orders + "\n").utf8).write(to: URL(filePath: path + ".new"))
        guard rename(path + ".new", path) == 0 else {
            throw BenchError(description: "\(path) cannot be replaced")
        }
    }

    var socketPath: String { folder + "/s" }
    private var configuration: TokenHostConfiguration {
        TokenHostConfiguration(
            endpoint: EndpointName(name),
            modulePath: isModelled ? programs.faultyModule : programs.softHSM,
            tokenURI: "pkcs11:token=\(Self.tokenLabel)", pinSource: .file(path: folder + "/pin"),
            environment: [
                "SOFTHSM2_CONF": folder + "/softhsm2.conf", "FAULTY_MODULE_TARGET": programs.softHSM,
                "FAULTY_MODULE_CONTROL": folder + "/control", "FAULTY_MODULE_SHARED": folder + "/units",
            ],
            sessionThreads: 8, socketPath: socketPath, credentialRecordPath: folder + "/credential")
    }
    var dataSocketPath: String { configuration.dataSocketPath }

    /// Starts the token host and waits until it is logged in.
    func start() async throws {
        let made = TokenHostSupervisor(
            configuration: configuration, configurationPath: folder + "/configuration",
            executablePath: programs.tokenHost, log: .file(path: folder + "/log"), queue: queue,
            onState: { [weak self] in self?.note($0) })
        supervisor.withLock { $0 = made }
        made.start()
        try await ready()
    }

    private func note(_ state: TokenHostState) {
        guard case .serving(let token, _) = state else { return isLoggedIn.store(false, ordering: .relaxed) }
        isLoggedIn.store(token.isLoggedIn, ordering: .relaxed)
        guard !token.isLoggedIn else { return }
        supervisor.withLock { $0 }?.call(.logIn, deadline: .seconds(20)) { _ in }
    }

    /// Waits until it serves.
    func ready() async throws {
        for _ in 0..<3_000 {
            if isLoggedIn.load(ordering: .relaxed), process != nil { return }
            try await Task.sleep(for: .milliseconds(10))
        }
        throw BenchError(description: "\(name) did not start; see \(folder)/log")
    }

    /// The process that serves; nil for none.
    var process: pid_t? { ServingLock.holder(configuration.lockPath) }

    /// Sends a signal to the token host.
    func signal(_ number: Int32) {
        if number == SIGKILL { isLoggedIn.store(false, ordering: .relaxed) }
        if let process { kill(process, number) }
    }

    /// Ends the token host, for good until `start`.
    func stop() async {
        guard let running = supervisor.withLock({ $0.take() }) else { return }
        await withCheckedContinuation { done in running.stop(killHost: true) { done.resume() } }
        isLoggedIn.store(false, ordering: .relaxed)
    }
}
