import ClusterModel
import KeyCatalog

// Aggregates audit events, so that no caller decides how fast the audit log grows. The first occurrence of an event is
// recorded at once; repetitions are counted and recorded at growing intervals.

/// Events that are not in the audit log yet.
struct AuditEventQueue: Codable, Sendable {
    struct Batch: Codable, Sendable {
        var id: Identifier128
        var events: [AuditEvent]
    }

    private struct Tally: Codable {
        var count = 0
        var firstAt: Int64 = 0
        var recordedAt: Int64 = 0
        var pause: Int64 = 0
    }

    /// Sent until the cluster confirms it.
    var batch: Batch?
    /// By kind, and by event without its count.
    private var tallies: [AuditEvent.Kind: [AuditEvent: Tally]] = [:]

    private static let pauses: ClosedRange<Int64> = 30...3_600

    /// How many different events are told apart within the longest pause.
    private static func limit(_ kind: AuditEvent.Kind) -> Int {
        switch kind {
        case .anonymous: 12
        case .failedLogin: 32
        case .rejection: 128
        case .action, .disclosure, .keyUse: 1_000
        }
    }

    /// Returns false if the event exceeds the limit of its kind and is counted without its details.
    mutating func add(_ event: AuditEvent, at now: Int64) -> Bool {
        var key = event
        key.count = 0
        if event.kind == .action { key.at = now }
        let fits = tallies[key.kind]?[key] != nil || tallies[key.kind]?.count ?? 0 < Self.limit(key.kind)
        if !fits {
            key.subject = "several"
            key.source = nil
            key.at = 0
            if key.kind == .anonymous || key.kind == .rejection {
                (key.action, key.outcome) = ("several", "refused")
            }
            if key.kind.isUnauthenticated { key.actor = AuditEvent.unknownActor }
        }
        var tally = tallies[key.kind]?[key] ?? Tally()
        if tally.count == 0 { tally.firstAt = now }
        tally.count += event.count
        tallies[key.kind, default: [:]][key] = tally
        return fits
    }

    /// Moves the oldest events that are due into `batch`, unless one is unconfirmed.
    /// - Parameter isNearlyFull: Holds back events of unauthenticated callers, which must not displace records.
    mutating func prepareBatch(_ id: Identifier128, at now: Int64, isNearlyFull: Bool) {
        guard batch == nil else { return }
        var due: [(key: AuditEvent, tally: Tally)] = []
        for (kind, all) in tallies where !(isNearlyFull && kind.isUnauthenticated) {
            for (key, tally) in all {
                let age = abs(now - tally.recordedAt)
                if tally.count > 0, age >= tally.pause { due.append((key, tally)) }
                if tally.count == 0, age > Self.pauses.upperBound { tallies[kind]?[key] = nil }
            }
        }
        let oldest = due.sorted { ($0.tally.firstAt, $0.key.action) < ($1.tally.firstAt, $1.key.action) }
        let events = oldest.prefix(CatalogLimits.refusedAttempts).map { key, tally in
            let pause = min(max(tally.pause * 4, Self.pauses.lowerBound), Self.pauses.upperBound)
            tallies[key.kind]?[key] = Tally(recordedAt: now, pause: pause)
            var event = key
            (event.count, event.at) = (tally.count, tally.firstAt)
            return event
        }
        if !events.isEmpty { batch = Batch(id: id, events: events) }
    }
}

extension AuditEvent.Kind {
    var isUnauthenticated: Bool { self == .anonymous || self == .failedLogin }
}
