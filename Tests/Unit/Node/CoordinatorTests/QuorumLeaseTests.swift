import ClusterModel
import Testing

@testable import Coordinator

@Suite struct QuorumLeaseTests {
    private let second: Int64 = 1_000_000_000

    @Test func theLimitCountsFromTheStartOfAReadThatIsEnforced() {
        var lease = QuorumLease(limit: .seconds(10))
        #expect(lease.validUntil == 0)
        let starts = [lease.beginRead(at: 100 * second), lease.beginRead(at: 101 * second)]
        #expect(starts == [true, false])
        lease.readEnded(LogIndex(7), at: 102 * second)
        lease.advance(applied: LogIndex(6), withdrawal: 3, policyIndex: 3)
        #expect(lease.validUntil == 0, "the entry is not applied")
        lease.advance(applied: LogIndex(7), withdrawal: 7, policyIndex: 3)
        #expect(lease.validUntil == 0, "the policy is not written")
        lease.advance(applied: LogIndex(9), withdrawal: 9, policyIndex: 7)
        #expect(lease.validUntil == 110 * second)

        let renews = lease.beginRead(at: 103 * second)
        lease.readEnded(nil, at: 104 * second)
        lease.advance(applied: LogIndex(9), withdrawal: 9, policyIndex: 9)
        #expect(renews && lease.validUntil == 110 * second)
    }
}
