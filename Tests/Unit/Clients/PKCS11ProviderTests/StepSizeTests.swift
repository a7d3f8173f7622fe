// The sizes in which merged input is sent, for routes of different speeds.

import Testing

@testable import PKCS11Provider

struct StepSizeTests {
    /// The size after enough steps on a route with this round trip and speed.
    private func settledSize(milliseconds: Int64, bytesPerSecond: Int64) -> Int {
        var size = StepSize()
        size.largestPiece = 1_000
        for _ in 0..<10 {
            let count = size.next(of: 1 << 20)
            let elapsed = milliseconds * 1_000_000 + Int64(count) * 1_000_000_000 / bytesPerSecond
            size.noteSuccess(of: count, elapsed: elapsed, deadline: 2_000_000_000)
        }
        return size.next(of: 1 << 20)
    }

    @Test func stepsGrowWithSpeedAndRegardlessOfDistance() {
        #expect(settledSize(milliseconds: 1, bytesPerSecond: 100_000_000) == 262_144)
        #expect(settledSize(milliseconds: 200, bytesPerSecond: 100_000_000) == 262_144)
        #expect((32_768...49_152).contains(settledSize(milliseconds: 1, bytesPerSecond: 500_000)))
        #expect(settledSize(milliseconds: 1, bytesPerSecond: 10_000) == 16_384)
    }

    @Test func aBurstOnASlowLinkDoesNotEnlargeTheSteps() {
        var size = StepSize()
        for milliseconds: Int64 in [1, 130, 65, 65, 65, 1] {
            size.noteSuccess(
                of: size.next(of: 1 << 20), elapsed: milliseconds * 1_000_000, deadline: 2_000_000_000)
        }
        #expect(size.next(of: 1 << 20) == 16_384)
    }

    @Test func onlyTheFailureOfMergedInputReducesTheSizeAndOnlyOnce() {
        var size = StepSize()
        size.largestPiece = 1_000
        size.noteFailure(of: 1_000)
        var outcomes = [size.reduce()]
        size.noteFailure(of: 2_000)
        outcomes += [size.reduce(), size.reduce()]
        #expect(outcomes == [false, true, false])
        #expect([1_000, 1_001, 262_144].map(size.next) == [1_000, 896, 896])
    }
}
