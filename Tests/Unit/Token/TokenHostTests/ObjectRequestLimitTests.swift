import ClusterModel
import Testing

@testable import TokenHost

@Suite struct ObjectRequestLimitTests {
    @Test func onlyUnfinishedRequestsKeepOutNewOnes() throws {
        let desk = ObjectDesk(inbox: try HostInbox())
        func id(_ number: Int) -> RequestID { RequestID(high: 1, low: UInt64(number)) }
        func ask(_ number: Int) -> ObjectOutcome {
            desk.outcome(of: id(number), for: ApplicationCaller(user: nil)) { .destroy(number: 1) }
        }
        let limit = ObjectDesk.requests
        #expect((0..<limit).allSatisfy { ask($0) == .pending })
        #expect(ask(limit) == .refused(returnValue: 0x31, reason: "too many requests"))
        desk.settle(id(0), .done([]))
        #expect(ask(limit) == .pending)
    }
}
