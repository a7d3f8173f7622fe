import Glibc

// The node sends these over the control socket, because they matter most when its disk cannot be written. A token host
// keeps the last ones when its node dies.

/// The conditions under which a token host may serve.
package struct ServiceTerms: Hashable, Sendable, Codable {
    /// Requests must be checked against a key policy of at least this log index.
    package var policyIndex: UInt64
    package var isSuspended: Bool
    /// When the permission to serve ends, by `now`; nil for never.
    package var validUntil: Int64?

    package init(policyIndex: UInt64, isSuspended: Bool, validUntil: Int64?) {
        self.policyIndex = policyIndex
        self.isSuspended = isSuspended
        self.validUntil = validUntil
    }

    /// Nanoseconds since the machine started. This clock cannot be set, and runs while the machine is suspended.
    package static var now: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return Int64(time.tv_sec) * 1_000_000_000 + Int64(time.tv_nsec)
    }
}
