// The time for deadlines inside one process.

import Glibc

/// A point on this machine's monotonic clock (CLOCK_MONOTONIC).
@usableFromInline package struct HostInstant: Comparable, Sendable {
    private let nanoseconds: Int64

    package static var now: HostInstant {
        var time: Glibc.timespec = Glibc.timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return HostInstant(nanoseconds: Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec))
    }

    var timespec: Glibc.timespec {
        Glibc.timespec(tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
    }

    func adding(nanoseconds interval: Int64) -> HostInstant {
        HostInstant(nanoseconds: nanoseconds + interval)
    }

    package func adding(milliseconds: Int64) -> HostInstant { adding(nanoseconds: milliseconds * 1_000_000) }

    /// Milliseconds since `earlier`, never negative.
    package func milliseconds(since earlier: HostInstant) -> Int64 {
        max(0, (nanoseconds - earlier.nanoseconds) / 1_000_000)
    }

    @usableFromInline package static func < (left: HostInstant, right: HostInstant) -> Bool {
        left.nanoseconds < right.nanoseconds
    }
}
