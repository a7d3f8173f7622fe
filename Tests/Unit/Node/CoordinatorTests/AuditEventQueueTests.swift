import ClusterModel
import Testing

@testable import Coordinator

// How fast callers can make the audit log grow.

@Suite struct AuditEventQueueTests {
    private func drain(_ queue: inout AuditEventQueue, at now: Int64, isNearlyFull: Bool = false)
        -> [AuditEvent]
    {
        queue.prepareBatch(Identifier128(high: 0, low: 1), at: now, isNearlyFull: isNearlyFull)
        defer { queue.batch = nil }
        return queue.batch?.events ?? []
    }

    @Test func aDayOfRequestsFromChangingAddressesIsCountedInFewRecords() {
        var queue = AuditEventQueue()
        var records: [AuditEvent] = []
        for second in stride(from: Int64(0), to: 86_400, by: 10) {
            _ = queue.add(
                AuditEvent(.anonymous, actor: "unknown", action: "GET", source: "\(second)"), at: second)
            records += drain(&queue, at: second)
        }
        records += drain(&queue, at: 100_000)
        #expect(records.count < 400)
        #expect(records.map(\.count).reduce(0, +) == 8_640)
    }

    @Test func unauthenticatedEventsWaitWhileRecordsAreAboutToBeDropped() {
        var queue = AuditEventQueue()
        for kind in [AuditEvent.Kind.anonymous, .failedLogin, .action] {
            _ = queue.add(AuditEvent(kind, actor: "", action: kind.rawValue), at: 1)
        }
        #expect(drain(&queue, at: 2, isNearlyFull: true).map(\.kind) == [.action])
        #expect(drain(&queue, at: 9_000).map(\.at) == [1, 1])
    }
}
