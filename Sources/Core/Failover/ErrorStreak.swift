import ClusterModel

// A healthy HSM returns an error now and then, so only persistent errors exempt a result from its comparison.

/// Errors with no result between them.
struct ErrorStreak: Sendable {
    private static let persistentCount: Int = 6
    /// Fewer errors are enough if more would not fit into a call.
    static let persistentSlowCount: Int = 3

    private(set) var count: Int = 0
    private(set) var firstAt: Instant = .origin
    private(set) var lastAt: Instant = .origin

    mutating func add(at now: Instant) {
        if count == 0 { firstAt = now }
        (count, lastAt) = (count + 1, now)
    }

    /// Ignores a request that was sent before the last error had arrived, because many threads can get their errors
    /// before the first of them gets a result.
    mutating func add(ifSuccessive error: RouteError) {
        if error.sentAt >= lastAt { add(at: error.receivedAt) }
    }

    func isPersistent(_ settings: RouterSettings) -> Bool {
        count >= Self.persistentCount
            || count >= Self.persistentSlowCount && lastAt - firstAt >= settings.deadline / 3
    }
}
