// Drives any PKCS#11 module: a vendor's, SoftHSM, or the cluster's provider. In a closed loop each thread calls again
// as soon as it has its result; in an open loop calls are due at given times, whether the module keeps up or not, and a
// call that had to wait for its thread counts from when it was due (so a stall is not hidden by the calls that it held
// up).

import ArgumentParser
import Foundation
import Glibc
import PKCS11
import Synchronization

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
    @Option(help: "Calls per process before the timed warm-up, for at most 3 s, or 60 s with --processes.")
    var warmUpCalls = 0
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
    /// Reads the key's identity after each operation, as a token host does.
    @Flag(help: .private)
    var verifyHandles = false

    func validate() throws {
        let rules: [(holds: Bool, text: String)] = [
            ((1...1_024).contains(threads), "--threads must be from 1 to 1024."),
            ((1...256).contains(processes), "--processes must be from 1 to 256."),
            ((0...100_000).contains(sessions), "--sessions must be from 0 to 100000."),
            ((0.01...86_400).contains(seconds), "--seconds must be from 0.01 to 86400."),
            ((0...3_600).contains(warmUp), "--warm-up must be from 0 to 3600."),
            (warmUpCalls >= 0, "--warm-up-calls must not be negative."),
            ((rate ?? 1) > 0, "--rate must be greater than 0."),
            (!trace || record != nil, "--trace needs --record."),
        ]
        if let broken = rules.first(where: { !$0.holds }) { throw ValidationError(broken.text) }
        if let record { try validateOutputFile(record, option: "--record") }
    }

    func run() async throws {
        if self.record == nil, isatty(STDERR_FILENO) == 1 {
            printProgress("measuring \(operation) for \(seconds) s after a warm-up of \(warmUp) s")
        }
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
                let text = Remedy.appended(to: failure, isCluster: record.transports != nil)
                print("\nfailed \(count) times: \(text.printable)")
            }
        }
        guard record.failed + record.wrong == 0 else { throw ExitCode.failure }
    }

    private func inProcesses() throws -> LatencyRecord {
        var arguments = Array(CommandLine.arguments.dropFirst())
        arguments += ["--processes", "1"]
        if let rate { arguments += ["--rate", "\(rate / Double(processes))"] }
        do {
            // One attempt, in case the PIN is wrong.
            let token = try options.openToken()
            _ = try options.logIn(token)
            // Otherwise each process would search for the partition again.
            if try token.info().isPartition { arguments += ["--token", "pkcs11:slot-id=\(token.slotID)"] }
        }
        let clients = try ClientProcesses(count: processes, arguments: arguments)
        try clients.run(warmUp: warmUp)
        return try clients.results()
    }

    /// What all threads share.
    private final class Shared: Sendable {
        let total = Mutex(LatencyRecord())
        let ready = Atomic<Int>(0)
        let running = Atomic<Int>(0)
        let warmUpCalls = Atomic<Int>(0)
        /// When measuring begins, in nanoseconds of the monotonic clock; 0 until all threads are ready.
        let begin = Atomic<Int64>(0)
        /// The first result of each operation, with which all others are compared.
        private let first = Mutex<[KeyOperation: [UInt8]]>([:])

        /// Returns `begin`. Threads ask before each call until it is set.
        func countWarmUpCall() -> Int64 {
            warmUpCalls.add(1, ordering: .relaxed)
            return begin.load(ordering: .acquiring)
        }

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
        let token = try options.openToken(verifiesHandles: verifyHandles)
        let isCluster = try token.info().isPartition
        var held: [Held] = [Held(try options.logIn(token))]
        for _ in 0..<sessions { held.append(Held(try token.openSession(readWrite: false))) }
        try wait(at: .loggedIn)
        let shared = Shared()
        shared.running.store(threads, ordering: .relaxed)
        for _ in 0..<threads {
            let load = ThreadLoad(
                operations: operation, key: key, labelPrefix: options.labelPrefix,
                interval: rate.map { Double(threads) * 1e9 / $0 },
                nanoseconds: Int64(seconds * 1e9), keepsDots: trace, verifiesHandles: verifyHandles)
            Thread.detachNewThread {
                let record = Self.run(load, token, shared)
                shared.total.withLock { $0.add(record) }
                shared.running.subtract(1, ordering: .releasing)
            }
        }
        while shared.ready.load(ordering: .acquiring) < threads { usleep(5_000) }
        awaitWarmUpCalls(shared)
        let start = try wait(at: .warmedUp) ?? ThreadLoad.now() + Int64(warmUp * 1e9)
        shared.begin.store(start, ordering: .releasing)
        // With many processes, reading /proc during the measurement would affect it.
        if barrier == nil { ThreadLoad.sleep(until: start) }
        let (observer, time) = (isCluster ? TransportObserver() : nil, MachineTime())
        let end = start + Int64(seconds * 1e9)
        while ThreadLoad.now() < end, shared.running.load(ordering: .acquiring) > 0 {
            ThreadLoad.sleep(until: min(end, ThreadLoad.now() + 1_000_000_000))
        }
        let busyProcessors = barrier == nil ? MachineTime().busyProcessors(since: time) : nil
        while shared.running.load(ordering: .acquiring) > 0 { usleep(barrier == nil ? 10_000 : 100_000) }
        // Disconnecting would delay the last calls of the other processes.
        try wait(at: .finished)
        var record = shared.total.withLock { $0 }
        record.busyProcessors = busyProcessors
        record.transports = observer?.transports(calls: record.count, seconds: seconds)
        withExtendedLifetime(held) {}
        return record
    }

    /// Returns nil at once if this is the only process.
    @discardableResult private func wait(at stage: ProcessBarrier.Stage) throws -> Int64? {
        try barrier.map { try ProcessBarrier(stage, in: $0).wait() }
    }

    private func awaitWarmUpCalls(_ shared: Shared) {
        // On a slow HSM, the calls would take minutes, and the cost of a connection does not matter.
        let deadline = ThreadLoad.now() + (barrier == nil ? 3 : 60) * 1_000_000_000
        while ThreadLoad.now() < deadline, shared.warmUpCalls.load(ordering: .relaxed) < warmUpCalls,
            shared.running.load(ordering: .acquiring) > 0
        {
            usleep(50_000)
        }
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
                let found =
                    load.verifiesHandles
                    ? try session.findTokenObjects(matching: wanted, limit: 1)
                    : try session.findObjects(matching: wanted, limit: 1)
                guard let key = found.first else {
                    let remedy =
                        (try? session.info())?.loggedIn == nil ? "give --pin-file" : "run 'make-keys' first"
                    record.failures["no key is labelled '\(label)'; \(remedy)"] = 1
                    return record
                }
                keys[kind] = key
                let result = try kind.perform(&session, key)
                if kind.isDeterministic { expected[kind] = shared.expected(kind, result) }
            }
            shared.ready.add(1, ordering: .releasing)
            isReady = true
            load.run(&record, begin: shared.countWarmUpCall) {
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
    var verifiesHandles = false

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
        // In a closed loop, each counted call marks a completion within the interval. Adding the time of the last
        // call would understate the rate when latency is high. In an open loop, the backlog takes extra time.
        let spent = interval == nil ? nanoseconds : max(Self.now() - start, nanoseconds)
        record.perSecond = Double(record.count) * 1e9 / Double(spent)
    }

    static func sleep(until due: Int64) {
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
