// How often a call asks for the outcome of its change.

import Testing

@testable import Failover

@Suite struct ChangeStateTests {
    @Test func aLongWaitTakesFewPollsAndEndsAtMostATenthLate() {
        var (state, waited, polls) = (ChangeState(), Duration.zero, 0)
        while waited < .seconds(20) {
            let pause = state.nextPause()
            #expect(pause <= min(max(.milliseconds(50), waited / 10), .milliseconds(500)))
            (waited, polls) = (waited + pause, polls + 1)
        }
        #expect(polls < 80)
    }
}
