// An application under load: loads the provider, signs and derives on some threads until it is told to stop,
// and verifies every result. It runs as a process of its own, several of them for some measurements, and
// reports in JSON.

import ArgumentParser
import Foundation
import Glibc
import PKCS11
import Synchronization

/// What one application met.
struct LoadReport: Codable {
    /// A call that took long.
    struct Slow: Codable {
        /// When it ended, in milliseconds of CLOCK_MONOTONIC, which all processes share.
        var endedAt: Double
        var milliseconds: Double
    }
    var operations = 0
    var seconds = 0.0
    /// Failed calls by return value.
    var failures: [String: Int] = [:]
    /// Results that were not what they have to be.
    var wrong = 0
    /// Durations in microseconds, sorted; thinned out when there are very many.
    var microseconds: [UInt32] = []
    /// The longest calls, beyond ten milliseconds.
    var slow: [Slow] = []
    /// A call that failed.
    struct Failed: Codable {
        /// When it ended, as in `Slow`.
        var endedAt: Double
        var error: String
    }
    /// The first of the failures, with their times.
    var failed: [Failed] = []

    mutating func add(_ other: LoadReport) {
        operations += other.operations
        seconds = max(seconds, other.seconds)
        failures.merge(other.failures) { $0 + $1 }
        wrong += other.wrong
        microseconds = (microseconds + other.microseconds).sorted()
        slow += other.slow
        failed += other.failed
    }

    func percentile(_ fraction: Double) -> Double {
        guard !microseconds.isEmpty else { return 0 }
        let rank = Int((fraction * Double(microseconds.count)).rounded(.up)) - 1
        return Double(microseconds[max(0, min(rank, microseconds.count - 1))]) / 1_000
    }
}

enum MonotonicClock {
    /// Milliseconds of CLOCK_MONOTONIC.
    static var now: Double {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Double(time.tv_sec) * 1_000 + Double(time.tv_nsec) / 1_000_000
    }
}

struct LoadWorker: ParsableCommand {
    enum Work: String, ExpressibleByArgument, CaseIterable { case sign, derive, both, search }

    static let configuration = CommandConfiguration(
        commandName: "load", abstract: "Sign and derive through a PKCS#11 module, as an application does.",
        discussion: """
            HSMCLUSTER_PROVIDER_CONF names the provider's configuration. Stops when the --until file \
            exists, and writes a JSON report to --report.
            """)

    @Option(help: "The PKCS#11 module.")
    var provider: String
    @Option(help: "The token's label; defaults to the first token.")
    var tokenLabel: String?
    @Option(help: "The CKA_LABEL of the key, or for search, of the objects: 'label 0' and so on.")
    var label: String
    @Option(help: "The workload: \(Work.allCases.map(\.rawValue).joined(separator: ", ")).")
    var work = Work.both
    @Option(help: "The number of threads, each with its own session.")
    var threads = 8
    @Option(help: "The number of additional open sessions.")
    var sessions = 0
    @Option(help: "The number of objects that a search chooses from.")
    var objects = 1
    @Option(help: "A file with 'user:password', for a token that requires a login.")
    var pinFile: String?
    @Flag(help: "The key's value is unknown: every result must match that of the first call.")
    var unknownKey = false
    @Option(help: "Stop when this file exists.")
    var until: String
    @Option(help: "The file for the report.")
    var report: String
    @Option(help: "Keep the number of finished operations in this file.")
    var progress: String?

    func run() throws {
        let module = try Module(path: provider)
        let tokens = try module.slots(withToken: true).map(\.token)
        guard let token = try tokens.first(where: { try tokenLabel == nil || $0.info().label == tokenLabel })
        else {
            throw BenchError(description: "the module has no such token; see the messages above")
        }
        let idle = IdleSessions()
        if let pinFile {
            var bytes = Array(try String(contentsOfFile: pinFile, encoding: .utf8).utf8.prefix { $0 != 0x0A })
            guard let pin = SecretBytes(moving: &bytes) else {
                throw BenchError(description: "\(pinFile) is too long")
            }
            var session = try token.openSession(readWrite: false)
            try token.logIn(as: .user, pin: pin, through: &session)
            idle.list.append(IdleSession(session))
        }
        for _ in 0..<sessions { idle.list.append(IdleSession(try token.openSession(readWrite: false))) }
        let shared = SharedLoad()
        let begin = MonotonicClock.now
        for thread in 0..<threads {
            let (label, objects, unknownKey) = (label, objects, unknownKey)
            let derives = work == .derive || (work == .both && thread % 2 == 1)
            let searches = work == .search
            Thread.detachNewThread {
                let found =
                    searches
                    ? Self.search(token, label, objects, thread, shared)
                    : Self.operate(token, label, derives: derives, isKnown: !unknownKey, shared)
                shared.report.withLock { $0.add(found) }
                shared.running.subtract(1, ordering: .releasing)
            }
            shared.running.add(1, ordering: .relaxed)
        }
        while access(until, F_OK) != 0 {
            if let progress {
                let count: Int = shared.finished.load(ordering: .relaxed)
                try Data("\(count)".utf8).write(to: URL(filePath: progress), options: .atomic)
            }
            usleep(20_000)
        }
        shared.mustStop.store(true, ordering: .relaxed)
        while shared.running.load(ordering: .acquiring) > 0 { usleep(1_000) }
        var result = shared.report.withLock { $0 }
        result.seconds = (MonotonicClock.now - begin) / 1_000
        withExtendedLifetime(idle) {}
        try JSONEncoder().encode(result).write(to: URL(filePath: report), options: .atomic)
    }

    private final class SharedLoad: Sendable {
        let report = Mutex(LoadReport())
        let running = Atomic<Int>(0)
        let finished: Atomic<Int> = Atomic(0)
        let mustStop = Atomic<Bool>(false)
        /// What the first call of a kind gave, where the key is unknown.
        private let first = Mutex<[Bool: [UInt8]]>([:])

        func isRight(_ made: [UInt8], derives: Bool) -> Bool {
            first.withLock { first in
                let expected = first[derives, default: made]
                first[derives] = expected
                return made == expected
            }
        }
    }

    private final class IdleSession {
        let session: Session
        init(_ session: consuming Session) { self.session = session }
    }
    private final class IdleSessions { var list: [IdleSession] = [] }

    /// Notes how calls went.
    private struct Notes {
        var report = LoadReport()
        private static let longCall = 10.0
        private static let keptSlow = 20_000
        private static let keptDurations = 400_000
        private static let keptFailures = 1_000

        mutating func note(from begin: Double, _ outcome: Result<Bool, PKCS11Error>) {
            let end = MonotonicClock.now
            switch outcome {
            case .success(let isRight): if !isRight { report.wrong += 1 }
            case .failure(let error):
                report.failures["\(error)", default: 0] += 1
                if report.failed.count < Self.keptFailures {
                    report.failed.append(LoadReport.Failed(endedAt: end, error: "\(error)"))
                }
            }
            report.operations += 1
            if report.microseconds.count < Self.keptDurations {
                report.microseconds.append(UInt32(max(0, (end - begin) * 1_000)))
            }
            if end - begin >= Self.longCall, report.slow.count < Self.keptSlow {
                report.slow.append(LoadReport.Slow(endedAt: end, milliseconds: end - begin))
            }
        }
    }

    /// RFC 4493's key and second example, which every token in these measurements holds.
    private static let message: [UInt8] = [
        0x6B, 0xC1, 0xBE, 0xE2, 0x2E, 0x40, 0x9F, 0x96, 0xE9, 0x3D, 0x7E, 0x11, 0x73, 0x93, 0x17, 0x2A,
    ]
    private static let signature: [UInt8] = [
        0x07, 0x0A, 0x16, 0xB4, 0x6B, 0x4D, 0x41, 0x44, 0xF7, 0x9B, 0xDD, 0x9D, 0xD0, 0x4A, 0x28, 0x7C,
    ]
    /// The same block encrypted (SP 800-38A, F.1.1): what derivation by encryption has to give.
    private static let derived: [UInt8] = [
        0x3A, 0xD7, 0x7B, 0xB4, 0x0D, 0x7A, 0x36, 0x60, 0xA8, 0x9E, 0xCA, 0xF3, 0x24, 0x66, 0xEF, 0x97,
    ]

    private static func operate(
        _ token: Token, _ label: String, derives: Bool, isKnown: Bool, _ shared: SharedLoad
    ) -> LoadReport {
        var notes = Notes()
        let template = Template {
            $0[.objectClass] = .secretKey
            $0[.keyType] = .aes
            $0[.valueLength] = 16
            $0[.sensitive] = false
            $0[.extractable] = true
        }
        do throws(PKCS11Error) {
            var session = try token.openSession(readWrite: false)
            let found = try session.findObjects(matching: Template { $0[.label] = label }, limit: 1)
            guard let key = found.first else { throw PKCS11Error(.findObjects, .keyHandleInvalid) }
            while !shared.mustStop.load(ordering: .relaxed) {
                defer { shared.finished.add(1, ordering: .relaxed) }
                let begin = MonotonicClock.now
                do throws(PKCS11Error) {
                    guard derives else {
                        let made = try session.sign(message, with: key, using: .aesCMAC)
                        notes.note(
                            from: begin,
                            .success(isKnown ? made == signature : shared.isRight(made, derives: false)))
                        continue
                    }
                    let made = try session.deriveKey(
                        from: key, using: .aesECBEncryptData(message), template: template)
                    let value = try session.attributes(of: made, [AttributeType(rawValue: 0x11)])
                    let bytes = value[.value] ?? []
                    notes.note(
                        from: begin,
                        .success(
                            isKnown
                                ? bytes == derived : bytes.count == 16 && shared.isRight(bytes, derives: true)
                        )
                    )
                    try session.destroyObject(made)
                } catch {
                    notes.note(from: begin, .failure(error))
                }
            }
        } catch {
            notes.report.failures["\(error)", default: 0] += 1
        }
        return notes.report
    }

    private static func search(
        _ token: Token, _ label: String, _ objects: Int, _ thread: Int, _ shared: SharedLoad
    ) -> LoadReport {
        var notes = Notes()
        var number = thread * 7_919
        do throws(PKCS11Error) {
            var session = try token.openSession(readWrite: false)
            while !shared.mustStop.load(ordering: .relaxed) {
                defer { shared.finished.add(1, ordering: .relaxed) }
                number = (number + 104_729) % objects
                let begin = MonotonicClock.now
                do throws(PKCS11Error) {
                    let found = try session.findObjects(
                        matching: Template { $0[.label] = "\(label) \(number)" })
                    notes.note(from: begin, .success(found.count == 1))
                } catch {
                    notes.note(from: begin, .failure(error))
                }
            }
        } catch {
            notes.report.failures["\(error)", default: 0] += 1
        }
        return notes.report
    }
}
