// The arithmetic and the limits of the usage history and the application list.

import ClusterModel
import ManagementModel
import Testing

@testable import Coordinator

@Suite struct MonitoringTests {
    /// 98 calls of 2 to 3 µs, and two of 700 to 1,000 µs.
    private var calls: CallCounts {
        var calls = CallCounts()
        for number in 0..<100 { calls.addCall(inClass: number < 98 ? 1 : 16, nanoseconds: 0) }
        calls.errors = 5
        return calls
    }

    @Test func theHistoryCoversAnHour() throws {
        var history = UsageHistory()
        history.add(calls, to: UsageName(by: .application, name: "early"))
        for second in 1...Int64(4_000) {
            history.add(calls, to: .cluster)
            history.advance(by: 1, to: second)
        }
        let series = history.series(after: 0)
        #expect(series.map(\.name) == ["cluster"])
        #expect(series[0].history.map(\.at) == Array(stride(from: 410, through: 4_000, by: 10)))
        let point = series[0].current
        #expect([point.operationsPerSecond, point.errorsPerSecond] == [100, 5])
        #expect([point.p50Microseconds, point.p99Microseconds] == [2, 850])
    }

    @Test func usersBeyondTheLimitAreCountedTogether() {
        var history = UsageHistory()
        for number in 0..<150 { history.add(calls, to: UsageName(by: .application, name: "u\(number)")) }
        history.advance(by: 1, to: 1)
        let series = history.series(after: 0).filter { $0.by == "application" }
        #expect(series.count == 101)
        #expect(series.first { $0.name == "(other)" }?.current.operationsPerSecond == 5_000)
    }

    @Test func aFailingScriptDoesNotDisplaceOtherErrors() {
        var registry = ApplicationRegistry()
        let call = FailedCall(function: "C_Sign", returnValue: CKR.DEVICE_ERROR, reason: "two\nlines")
        for process in 0..<UInt32(2_000) {
            let connection = ApplicationConnection(
                client: process == 0 ? "cms" : "script", address: "::1", process: process)
            registry.record(HostUsage.Failure(call, on: connection), at: Int64(process))
        }
        let list = registry.list(partitions: [:])
        #expect(list.count == 17 && list[0].client == "cms")
        #expect(list[0].lastErrors.map(\.reason) == ["two?lines"])
        registry.prune(at: 5_600)
        #expect(registry.list(partitions: [:]).isEmpty)
    }
}
