internal import CSharedMemory

// What a host has done since its start, as numbers in its health page: every client reads them without asking, so that
// looking at a busy host costs it nothing. The durations are counted in classes; percentiles are worked out by whoever
// reads.

/// What a host has carried out since its start, by kind of call. What the kinds are, the service decides.
package struct RingTally: Hashable, Sendable {
    /// One kind of call.
    package struct Kind: Hashable, Sendable {
        /// How many calls took how long: one class for each of `RingTally.bounds`, and one for those beyond.
        package var counts: [UInt64]
        /// How long all of them took together, in nanoseconds.
        package var nanoseconds: UInt64
        /// How many of them failed.
        package var failures: UInt64
    }
    /// The kinds, by number.
    package var kinds: [Kind]

    /// How many kinds there are.
    package static let kinds = 8

    /// The upper bounds of the classes in nanoseconds: six in each decade from 2 µs to 10 s.
    package static let bounds: [Int64] = {
        var bounds: [Int64] = []
        var decade: Int64 = 1_000
        while decade < 10_000_000_000 {
            for tenths in [10, 15, 20, 30, 50, 70] as [Int64] { bounds.append(decade * tenths / 10) }
            decade *= 10
        }
        return Array(bounds.dropFirst(2)) + [decade]
    }()

    package static func latencyClass(of nanoseconds: Int64) -> Int {
        bounds.firstIndex { nanoseconds <= $0 } ?? bounds.count
    }
}

/// A call that was carried out, for the tally.
package struct RingDeed: Hashable, Sendable {
    /// Its kind, less than `RingTally.kinds`.
    package var kind: Int
    package var hasFailed: Bool

    package init(kind: Int, hasFailed: Bool) {
        self.kind = kind
        self.hasFailed = hasFailed
    }
}

extension HealthPage {
    /// Words of one kind: the classes, the time, the failures, and some to spare.
    private static let words = 48
    private static let nanoseconds = 46
    private static let failures = 47

    private static func offset(_ kind: Int, _ word: Int) -> Int {
        HealthLayout.tally + 8 * (kind * words + word)
    }

    /// Counts a call.
    func count(_ deed: RingDeed, nanoseconds: Int64) {
        guard (0..<RingTally.kinds).contains(deed.kind) else { return }
        let place = RingTally.latencyClass(of: nanoseconds)
        memory.add64(Self.offset(deed.kind, place), 1)
        memory.add64(Self.offset(deed.kind, Self.nanoseconds), UInt64(max(0, nanoseconds)))
        if deed.hasFailed { memory.add64(Self.offset(deed.kind, Self.failures), 1) }
    }

    /// All that was counted. Calls that end meanwhile may be in one number and not yet in another.
    var tally: RingTally {
        RingTally(
            kinds: (0..<RingTally.kinds).map { kind in
                RingTally.Kind(
                    counts: (0...RingTally.bounds.count).map { memory.load64(Self.offset(kind, $0)) },
                    nanoseconds: memory.load64(Self.offset(kind, Self.nanoseconds)),
                    failures: memory.load64(Self.offset(kind, Self.failures)))
            })
    }
}
