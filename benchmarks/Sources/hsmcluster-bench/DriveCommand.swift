// Drives any PKCS#11 module: a vendor's, SoftHSM, or the cluster's provider. In a closed loop each thread calls again
// as soon as it has its result; in an open loop calls are due at given times, whether the module keeps up or not, and a
// call that had to wait for its thread counts from when it was due (so a stall is not hidden by the calls that it held
// up).

import ArgumentParser
import ChildProcess
import Foundation
import Glibc
import PKCS11
import Synchronization

/// Which token, and as whom.
struct ModuleOptions: ParsableArguments {
    @Option(help: "The PKCS#11 module, with its full path.")
    var module: String
    @Option(
        help: "A PKCS#11 URI that chooses the token, where there are several, such as 'pkcs11:token=hsm-a'.")
    var token: String?
    @Option(help: "A file whose first line is the PIN; for the cluster's provider 'user:password'.")
    var pinFile: String?
    @Option(help: "Text that precedes the labels of the benchmark's keys.")
    var labelPrefix: String = ""

    func openToken() throws -> Token {
        let loaded = try Module(path: module)
        if let token { return try loaded.token(matching: try TokenSelector(uri: token)) }
        let tokens = try loaded.slots(withToken: true).map(\.token).filter {
            try $0.info().flags.contains(.isInitialized)
        }
        guard let first = tokens.first else {
            throw BenchError(
                description: "the module has no token; check that the HSM or cluster is reachable")
        }
        guard tokens.count == 1 else {
            throw BenchError(description: "the module has \(tokens.count) tokens; choose one with --token")
        }
        return first
    }

    /// A misread PIN would cost one of the HSM's login attempts.
    private static func readPIN(_ path: String) throws -> [UInt8] {
        guard let file = FileHandle(forReadingAtPath: path), let data = try? file.read(upToCount: 4_096)
        else {
            throw BenchError(
                description: "cannot read a PIN from \(path): it is missing, unreadable or empty")
        }
        guard !data.contains(0) else {
            throw BenchError(description: "\(path) is not UTF-8 text; save it as UTF-8")
        }
        return Array(data.trimmingPrefix([0xEF, 0xBB, 0xBF]).prefix { $0 != 0x0A && $0 != 0x0D })
    }

    /// Logs in when there is a PIN. The session keeps the login up.
    func logIn(_ token: Token, readWrite: Bool = false) throws -> Session {
        var session = try token.openSession(readWrite: readWrite)
        guard let pinFile else { return session }
        var bytes = try Self.readPIN(pinFile)
        guard let pin = SecretBytes(moving: &bytes) else {
            throw BenchError(description: "\(pinFile) contains no PIN")
        }
        try token.logIn(as: .user, pin: pin, through: &session)
        return session
    }
}

struct DriveCommand: AsyncParsableCommand {
    enum Output: String, ExpressibleByArgument { case table, json }

    static let configuration = CommandConfiguration(
        commandName: "drive", abstract: "Generate load on a PKCS#11 module.",
        discussion: """
            Run 'make-keys' first. Operations: \
            \(KeyOperation.allCases.map(\.rawValue).joined(separator: ", ")). A mix lists operations with their \
            weights, such as 'derive:1,aes-cmac:4'. The mix 'issuing' models card issuance.
            """)

    @OptionGroup var options: ModuleOptions
    @Option(help: "An operation or a mix.")
    var operation: OperationMix
    @Option(help: "The label of the key; default: the label that 'make-keys' assigns.")
    var key: String?
    @Option(help: "The number of threads per process, each with its own session.")
    var threads = 1
    @Option(help: "Processes.")
    var processes = 1
    @Option(help: "The number of additional open sessions per process.")
    var sessions = 0
    @Option(help: "The duration of the measurement in seconds.")
    var seconds = 10.0
    @Option(help: "The duration of the warm-up in seconds.")
    var warmUp = 1.0
    @Option(
        help: "Total calls per second, at random times (open loop); default: as many as possible."
    )
    var rate: Double?
    @Option(help: "The output format: table or json.")
    var output = Output.table
    @Flag(help: "Store the time of each call in --record, for plots.")
    var trace = false
    @Option(help: "Write the results and their histogram to this JSON file instead of printing a table.")
    var record: String?
    /// The folder in which the processes of one measurement agree on its start.
    @Option(help: .private)
    var barrier: String?

    func validate() throws {
        let rules: [(holds: Bool, text: String)] = [
            ((1...1_024).contains(threads), "--threads must be from 1 to 1024."),
            ((1...256).contains(processes), "--processes must be from 1 to 256."),
            ((0...100_000).contains(sessions), "--sessions must be from 0 to 100000."),
            ((0.01...86_400).contains(seconds), "--seconds must be from 0.01 to 86400."),
            ((0...3_600).contains(warmUp), "--warm-up must be from 0 to 3600."),
            ((rate ?? 1) > 0, "--rate must be greater than 0."),
            (!trace || record != nil, "--trace needs --record."),
        ]
        if let broken = rules.first(where: { !$0.holds }) { throw ValidationError(broken.text) }
        if let record { try validateOutputFile(record, option: "--record") }
    }

    func run() async throws {
        let record = processes == 1 ? try measure() : try inProcesses()
        if let path = self.record {
            return try JSONEncoder().encode(record).write(to: URL(filePath: path), options: .atomic)
        }
        switch output {
        case .json: print(try BenchJSON.text(record.summary))
        case .table:
            print(LatencySummary.tableHead)
            print(record.summary.row("\(operation), \(processes) × \(threads) threads"))
            for (failure, count) in record.failures.sorted(by: { $0.key < $1.key }) {
                print("\nfailed \(count) times: \(failure)")
            }
        }
        guard record.failed + record.wrong == 0 else { throw ExitCode.failure }
    }

    private func inProcesses() throws -> LatencyRecord {
        var arguments = Array(CommandLine.arguments.dropFirst())
        arguments += ["--processes", "1"]
        if let rate { arguments += ["--rate", "\(rate / Double(processes))"] }
        var total = LatencyRecord()
        // One attempt, in case the PIN is wrong.
        _ = try options.logIn(try options.openToken())
        let folder = try TemporaryFolder()
        defer { folder.remove() }
        let barrier = try StartBarrier(in: folder.path)
        barrier.close()
        let children = try (0..<processes).map { number in
            let path = "\(folder.path)/\(number)"
            let child = try ChildProcess(
                BenchPrograms.own(), arguments + ["--record", path, "--barrier", folder.path])
            while barrier.arrivals <= number, child.isRunning { usleep(1_000) }
            return (child, path)
        }
        try barrier.open(startingAt: ThreadLoad.now() + Int64((warmUp + Double(processes) / 200) * 1e9))
        for (child, path) in children {
            let status = child.wait()
            guard let data = FileManager.default.contents(atPath: path) else {
                throw BenchError(description: "a process exited without results (\(status))")
            }
            total.add(try JSONDecoder().decode(LatencyRecord.self, from: data))
        }
        return total
    }

    /// What all threads share.
    private final class Shared: Sendable {
        let total = Mutex(LatencyRecord())
        let ready = Atomic<Int>(0)
        let running = Atomic<Int>(0)
        /// When measuring begins, in nanoseconds of the monotonic clock; 0 until all threads are ready.
        let begin = Atomic<Int64>(0)
        /// The first result of each operation, with which all others are compared.
        private let first = Mutex<[KeyOperation: [UInt8]]>([:])

        func expected(_ operation: KeyOperation, _ result: [UInt8]) -> [UInt8] {
            first.withLock { first in
                let known = first[operation, default: result]
                first[operation] = known
                return known
            }
        }
    }

    private final class Held {
        let session: Session
        init(_ session: consuming Session) { self.session = session }
    }

    private func measure() throws -> LatencyRecord {
        let token = try options.openToken()
        var held = [Held(try options.logIn(token))]
        for _ in 0..<sessions { held.append(Held(try token.openSession(readWrite: false))) }
        let start = try barrier.map { try StartBarrier(in: $0).wait() }
        let shared = Shared()
        shared.running.store(threads, ordering: .relaxed)
        for _ in 0..<threads {
            let load = ThreadLoad(
                operations: operation, key: key, labelPrefix: options.labelPrefix,
                interval: rate.map { Double(threads) * 1e9 / $0 },
                nanoseconds: Int64(seconds * 1e9), keepsDots: trace)
            Thread.detachNewThread {
                let record = Self.run(load, token, shared)
                shared.total.withLock { $0.add(record) }
                shared.running.subtract(1, ordering: .releasing)
            }
        }
        while shared.ready.load(ordering: .acquiring) < threads { usleep(5_000) }
        shared.begin.store(start ?? ThreadLoad.now() + Int64(warmUp * 1e9), ordering: .releasing)
        Thread.sleep(forTimeInterval: seconds)
        while shared.running.load(ordering: .acquiring) > 0 { usleep(100_000) }
        // Disconnecting would delay the last calls of the other processes.
        if barrier != nil { usleep(300_000) }
        withExtendedLifetime(held) {}
        return shared.total.withLock { $0 }
    }

    private static func run(_ load: ThreadLoad, _ token: Token, _ shared: Shared) -> LatencyRecord {
        var record = LatencyRecord()
        var isReady = false
        defer { if !isReady { shared.ready.add(1, ordering: .releasing) } }
        do throws(PKCS11Error) {
            var session = try token.openSession(readWrite: false)
            var keys: [KeyOperation: ObjectHandle] = [:]
            var expected: [KeyOperation: [UInt8]] = [:]
            for kind in load.operations.kinds {
                guard kind.keyKind != nil else { continue }
                let label = load.key ?? load.labelPrefix + kind.keyLabel
                let wanted = Template {
                    $0[.objectClass] = kind.keyClass
                    $0[.label] = label
                }
                guard let key = try session.findObjects(matching: wanted, limit: 1).first else {
                    record.failures["no key is labelled '\(label)'; run 'make-keys' first"] = 1
                    return record
                }
                keys[kind] = key
                let result = try kind.perform(&session, key)
                if kind.isDeterministic { expected[kind] = shared.expected(kind, result) }
            }
            shared.ready.add(1, ordering: .releasing)
            isReady = true
            load.run(&record, begin: { shared.begin.load(ordering: .acquiring) }) {
                kind throws(PKCS11Error) in
                let result = try kind.perform(&session, keys[kind])
                return expected[kind].map { $0 == result } ?? true
            }
        } catch {
            record.failures["\(error)", default: 0] += 1
        }
        return record
    }
}

/// The calls of one thread.
struct ThreadLoad: Sendable {
    var operations: OperationMix
    /// The label of the key; nil for the usual one.
    var key: String?
    var labelPrefix: String = ""
    /// The mean time between two calls that are due; nil in a closed loop. Nanoseconds.
    var interval: Double?
    var nanoseconds: Int64
    var keepsDots = false

    /// Nanoseconds of the monotonic clock, which all processes share.
    static func now() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }

    /// Calls until the time is over. Calls before `begin()` are not counted.
    func run(
        _ record: inout LatencyRecord, begin: () -> Int64,
        _ call: (KeyOperation) throws(PKCS11Error) -> Bool
    ) {
        var step = 0
        var start: Int64 = 0
        var due = Double(Self.now())
        if keepsDots { record.dots = [] }
        while true {
            let operation = operations.steps[step % operations.steps.count]
            step += 1
            var from = Self.now()
            if let interval {
                // The times between arrivals at random are distributed exponentially.
                due -= log(Double.random(in: Double.leastNormalMagnitude..<1)) * interval
                Self.sleep(until: Int64(due))
                from = Int64(due)
            }
            if start == 0 { start = begin() }
            if start != 0, from >= start + nanoseconds { break }
            do throws(PKCS11Error) {
                let isRight = try call(operation)
                let end = Self.now()
                guard start != 0, from >= start else { continue }
                if isRight { record.note(nanoseconds: end - from, endingAt: end) } else { record.wrong += 1 }
            } catch {
                record.failures["\(operation.rawValue): \(error)", default: 0] += 1
            }
        }
        let spent = max(Self.now() - start, nanoseconds)
        record.perSecond = Double(record.count) * 1e9 / Double(spent)
    }

    private static func sleep(until due: Int64) {
        guard due > now() else { return }
        var time = timespec(tv_sec: Int(due / 1_000_000_000), tv_nsec: Int(due % 1_000_000_000))
        while clock_nanosleep(CLOCK_MONOTONIC, Int32(TIMER_ABSTIME), &time, nil) == EINTR {}
    }
}

enum BenchJSON {
    static func text(_ value: some Encodable) throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        return String(decoding: try encoder.encode(value), as: UTF8.self)
    }
}
