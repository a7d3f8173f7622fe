import Testing

@testable import RingLink

@Suite struct PauseDetectorTests {
    private let detector = PauseDetector()

    private func read(atMilliseconds time: Int64) -> Int64 { detector.now { time * 1_000_000 } / 1_000_000 }

    @Test func idleTimeAndShortWaitsCountInFull() {
        #expect(read(atMilliseconds: 1_000) == 1_000)
        detector.beginCall { 60_000_000_000 }
        for time in stride(from: Int64(60_000), to: 65_000, by: 150) {
            #expect(read(atMilliseconds: time) == time)
        }
        detector.endCall()
        #expect(read(atMilliseconds: 99_000) == 99_000)
    }

    @Test(arguments: [Int64(300), 3_000, 86_400_000])
    func pauseDuringACallCountsOnlyBriefly(milliseconds: Int64) {
        detector.beginCall { 1_000_000_000 }
        // Another thread may be the first to run again.
        detector.beginCall { (1_000 + milliseconds) * 1_000_000 }
        let resumed = read(atMilliseconds: 1_000 + milliseconds)
        #expect((1_030...1_070).contains(resumed))
        #expect(read(atMilliseconds: 1_100 + milliseconds) == resumed + 100)
        #expect(((1_000 + milliseconds) * 1_000_000 - detector.total) / 1_000_000 == resumed)
    }

    @Test func forkedChildDoesNotInheritCalls() {
        detector.beginCall { 1_000_000_000 }
        detector.forgetCalls()
        #expect(read(atMilliseconds: 9_000) == 9_000)
    }
}
