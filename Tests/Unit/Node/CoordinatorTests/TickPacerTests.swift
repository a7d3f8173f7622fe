// An idle node combines its ticks, without changing their rate or shortening a timeout.

import Testing

@testable import Coordinator

@Suite struct TickPacerTests {
    private func idlePacer() -> TickPacer {
        var pacer = TickPacer(heartbeatTicks: 3)
        for _ in 0..<2 * TickPacer.quietTicks {
            pacer.noteHeartbeat()
            let (elapsed, ticks) = (pacer.interval, pacer.wake())
            #expect(ticks == elapsed)
        }
        return pacer
    }

    @Test func activityRestoresSingleTicks() {
        var pacer = idlePacer()
        #expect(pacer.interval == 3)
        pacer.noteActivity()
        #expect(pacer.interval == 1)
    }

    @Test func aSilenceRestoresSingleTicksBeforeAnElection() {
        var pacer = idlePacer()
        pacer.noteHeartbeat()
        let ticks = (0..<100).map { _ in pacer.wake() }
        #expect(ticks == [3, 3] + [Int](repeating: 1, count: 98))
    }
}
