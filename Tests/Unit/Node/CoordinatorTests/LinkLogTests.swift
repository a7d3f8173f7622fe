import ClusterModel
import Testing
import TransportSecurity

@testable import Coordinator

@Suite struct LinkLogTests {
    private func seconds(_ count: Int64) -> Instant { Instant(nanoseconds: count * 1_000_000_000) }

    @Test func eachCauseIsSaidAtOnceAndThenEveryTenMinutes() {
        let recorder = LogRecorder()
        var log = LinkLog()
        for second in stride(from: Int64(0), through: 600, by: 2) {
            log.rejected(
                "10.0.0.2:\(40_000 + second)", .certificateRejected(.expired), at: seconds(second),
                recorder.logger)
            log.failed(
                NodeID(3), at: "10.0.0.3:7100", .refusedByPeer("TLS alert: certificate expired"),
                at: seconds(second), recorder.logger)
        }
        #expect(recorder.lines.count == 4)
        #expect(
            recorder.lines[0]
                == "warning: rejected the connection from 10.0.0.2:40000: certificateRejected (expired): renew the peer's certificate"
        )
        #expect(recorder.lines[1].hasSuffix("certificate expired): renew the local certificate"))
        log.failed(NodeID(3), at: "10.0.0.3:7100", .connectTimedOut, at: seconds(601), recorder.logger)
        #expect(recorder.lines.count == 5, "another cause is news")
        log.linked(NodeID(3))
        log.failed(NodeID(3), at: "10.0.0.3:7100", .connectTimedOut, at: seconds(602), recorder.logger)
        #expect(recorder.lines.count == 6, "so is one that comes back")
    }

    @Test func strangersCannotFillTheLog() {
        let recorder = LogRecorder()
        var log = LinkLog()
        for address in 0..<10_000 { log.rejected("h\(address):1", .notTLS, at: seconds(1), recorder.logger) }
        #expect(recorder.lines.count == 65)
    }
}
