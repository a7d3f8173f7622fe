import ClusterModel
import Testing

@testable import NodeCore

@Suite struct WithdrawalTrackerTests {
    @Test func eachWithdrawalIsDueAfterItsOwnGracePeriod() {
        var tracker = WithdrawalTracker()
        var due: [UInt64] = []
        for index in 1...5 as ClosedRange<UInt64> {
            tracker.note(index * 10, appliedIndex: 20)
            tracker.tick(.seconds(1), appliedIndex: 20)
            due.append(tracker.due)
        }
        #expect(due == [0, 0, 10, 20, 30])
        #expect(tracker.applied == 20 && tracker.latest == 50)
        tracker.tick(.seconds(1), appliedIndex: 60)
        #expect(tracker.applied == 50, "as after a snapshot")
    }

    @Test func withdrawalsThatTheClusterHasLostAreForgotten() {
        var tracker = WithdrawalTracker(lineage: 0, due: 90)
        tracker.confirm(90, by: NodeID(2))
        tracker.note(95, appliedIndex: 40)
        tracker.tick(.seconds(1), appliedIndex: 40)
        tracker.truncate(after: 40)
        tracker.tick(.seconds(5), appliedIndex: 40)
        #expect(tracker.due == 40 && tracker.latest == 40 && tracker.confirmations.isEmpty)
    }
}
