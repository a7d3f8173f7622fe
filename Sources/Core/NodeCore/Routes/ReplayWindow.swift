// At-most-once execution of relayed calls. A repeated `generate` could create two different keys with one identity.

/// The requests recently received from one peer.
struct ReplayWindow: Sendable {
    private struct Window: Sendable {
        var incarnation: UInt64
        /// Everything up to here counts as seen.
        var floor: UInt64 = 0
        var recent: [UInt64] = []
    }

    private static let incarnations = 8
    private static let requests = 128
    private var windows: [Window] = []

    /// Records a request; false if it may have been received before.
    mutating func admit(_ sequence: UInt64, of incarnation: UInt64) -> Bool {
        guard let index = windows.firstIndex(where: { $0.incarnation == incarnation }) else {
            windows =
                windows.suffix(Self.incarnations - 1) + [Window(incarnation: incarnation, recent: [sequence])]
            return true
        }
        guard sequence > windows[index].floor, !windows[index].recent.contains(sequence) else { return false }
        windows[index].recent.append(sequence)
        if windows[index].recent.count > Self.requests {
            let oldest = windows[index].recent.removeFirst()
            windows[index].floor = max(windows[index].floor, oldest)
        }
        return true
    }
}
