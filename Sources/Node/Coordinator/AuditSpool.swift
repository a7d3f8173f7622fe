import ClusterModel
import Dispatch
import Foundation
import KeyCatalog
import Logging
import ManagementModel
import Synchronization
import TokenHostLink

// The node's side of the audit log: keeps events on disk until the cluster has recorded them, and copies committed
// records to the journal.

/// Safe to use from any thread. Callers never wait for the disk unless they ask to.
final class AuditSpool: Sendable {
    private struct Stored: Codable {
        var events = AuditEventQueue()
        /// The last record that was written to the journal.
        var journaled: UInt64 = 0
        var journaledHash = AuditRecord.origin
        /// Recorded by earlier versions, and imported by `CertificateUseStore`.
        var certificates: [CertificateID: Int64] = [:]
    }

    private struct State {
        var stored = Stored()
        var isDirty = false
        /// Events whose details appear only in the journal.
        var overflow: [AuditEvent] = []
        var hasWarned = false
    }

    /// From this many unexported records on, the node warns.
    static let nearlyFull = CatalogLimits.auditRecords * 4 / 5
    private static let overflowLimit = 100_000

    private let path: String
    private let logger: Logger
    private let journal: Logger
    private let state: Mutex<State>
    private let queue = DispatchQueue(label: "hsmcluster.audit", qos: .utility)

    init(directory: String, logger: Logger) {
        path = directory + "/audit-spool.json"
        self.logger = logger
        var journal = logger
        journal.logLevel = .info
        self.journal = journal
        var initial = State()
        if SystemFile.fingerprint(path) != nil {
            do {
                initial.stored = try JSONDecoder().decode(
                    Stored.self, from: Data(SystemFile.read(path, bound: 64 << 20)))
            } catch {
                logger.error("cannot read \(directory)/audit-spool.json; its audit events are lost: \(error)")
                _ = initial.stored.events.add(
                    AuditEvent(
                        .action, actor: "cluster", action: "audit.events-lost", subject: "damaged spool file"),
                    at: Clock.wallClockSeconds)
            }
        }
        state = Mutex(initial)
    }

    func record(_ event: AuditEvent) {
        let now = Clock.wallClockSeconds
        state.withLock { state in
            state.isDirty = true
            let fits = state.stored.events.add(event, at: now)
            if !fits, event.kind != .anonymous, event.kind != .rejection,
                state.overflow.count < Self.overflowLimit
            {
                state.overflow.append(event)
            }
        }
    }

    var certificates: [CertificateID: Int64] { state.withLock { $0.stored.certificates } }

    /// The next batch for the cluster. It is saved first, so that it keeps its ID after a crash.
    func nextBatch(isNearlyFull: Bool) async -> AuditEventQueue.Batch? {
        let batch = state.withLock { state in
            guard state.stored.events.batch == nil else { return state.stored.events.batch }
            state.stored.events.prepareBatch(.fresh(), at: Clock.wallClockSeconds, isNearlyFull: isNearlyFull)
            if state.stored.events.batch != nil { state.isDirty = true }
            return state.stored.events.batch
        }
        if batch != nil { await save() }
        return batch
    }

    func confirmBatch() {
        state.withLock { state in
            state.stored.events.batch = nil
            state.isDirty = true
        }
    }

    /// Returns when the events recorded so far are on disk, after copying new records of `trail` to the journal.
    func save(streaming trail: AuditTrail? = nil) async {
        await withCheckedContinuation { done in
            queue.async {
                if let trail { self.stream(trail) }
                self.write()
                done.resume()
            }
        }
    }

    func close() { queue.sync { write() } }

    private func write() {
        let (stored, overflow) = state.withLock { state in
            defer { (state.isDirty, state.overflow) = (false, []) }
            return (state.isDirty ? state.stored : nil, state.overflow)
        }
        log(overflow)
        guard let stored else { return }
        do {
            try SystemFile.write(Array(JSONEncoder().encode(stored)), to: path, durably: true)
            state.withLock { $0.hasWarned = false }
        } catch {
            let hasWarned = state.withLock { state in
                defer { (state.isDirty, state.hasWarned) = (true, true) }
                return state.hasWarned
            }
            if !hasWarned { logger.error("cannot write \(path); audit events are kept in memory: \(error)") }
        }
    }

    /// Bulk derivation reveals thousands of keys a second, so one entry lists several subjects.
    private func log(_ overflow: [AuditEvent]) {
        let groups = Dictionary(grouping: overflow) { [$0.actor, $0.action, $0.outcome, $0.source ?? ""] }
        for (key, events) in groups {
            for start in stride(from: 0, to: events.count, by: 8) {
                let subjects = events[start...].prefix(8).map {
                    $0.subject + ($0.count > 1 ? " (\($0.count) times)" : "")
                }
                journal.info(
                    "audit detail",
                    metadata: [
                        "audit": "detail", "audit-actor": "\(key[0])", "audit-action": "\(key[1])",
                        "audit-outcome": "\(key[2])", "audit-source": "\(key[3])",
                        "audit-subject": "\(subjects.joined(separator: "; "))",
                    ])
            }
        }
    }

    private func stream(_ trail: AuditTrail) {
        var (last, hash) = state.withLock { ($0.stored.journaled, $0.stored.journaledHash) }
        guard trail.count > 0, trail.last != hash else { return }
        // The log is shorter or different after a restore, and while a restarted node replays its entries.
        if last >= trail.next || trail.line(last).map({ $0.hash != hash }) == true {
            let restore = (trail.first..<trail.next).last {
                ["cluster.restore", "cluster.recover"].contains(trail.line($0)?.record.action)
            }
            last = (restore ?? trail.next) - 1
        }
        for number in max(last + 1, trail.first)..<trail.next {
            guard let line = trail.line(number) else { continue }
            let record = line.record
            journal.info(
                "audit record \(number): \(record.action) by \(record.actor)",
                metadata: [
                    "audit": "record", "audit-number": "\(number)",
                    "audit-at": "\(Timestamp.text(secondsSince1970: record.at))",
                    "audit-actor": "\(record.actor)",
                    "audit-action": "\(record.action)", "audit-subject": "\(record.subject)",
                    "audit-outcome": "\(record.outcome)", "audit-hash": "\(Hex.encode(line.hash))",
                    "audit-previous-hash": "\(Hex.encode(line.previous))",
                ])
        }
        state.withLock { state in
            (state.stored.journaled, state.stored.journaledHash) = (trail.next - 1, trail.last)
            state.isDirty = true
        }
    }
}
