// Threads that need the result of one trial at the same time.

import Dispatch
import Foundation
import Synchronization
import Testing

@testable import TokenOperations

@Suite struct TrialTurnTests {
    private final class Host: Sendable {
        let turn: TrialTurn
        let cache = Mutex<Int?>(nil)

        init(patienceSeconds: Int) { turn = TrialTurn(patienceSeconds: patienceSeconds) }

        func result(_ trial: () -> Int) -> Int {
            turn.result {
                cache.withLock { $0 }
            } trial: {
                let value = trial()
                cache.withLock { $0 = value }
                return value
            }
        }

        /// Returns once the trial is running.
        func startTrial(_ rest: @escaping @Sendable () -> Int) {
            let started = DispatchSemaphore(value: 0)
            Thread.detachNewThread {
                _ = self.result {
                    started.signal()
                    return rest()
                }
            }
            started.wait()
        }
    }

    @Test func aSecondThreadGetsTheResultOfTheFirst() {
        let host = Host(patienceSeconds: 600)
        host.startTrial {
            usleep(20_000)
            return 1
        }
        #expect(host.result { 2 } == 1)
    }

    @Test func aTrialThatHangsDoesNotStopTheNext() {
        let (host, released) = (Host(patienceSeconds: 1), DispatchSemaphore(value: 0))
        host.startTrial {
            released.wait()
            return 1
        }
        #expect(host.result { 2 } == 2)
        released.signal()
    }
}
