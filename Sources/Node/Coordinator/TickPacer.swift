import NodeCore

// Most of an idle node's CPU time goes into waking up. While only heartbeats arrive, the node therefore wakes once per
// heartbeat and runs that period's ticks together. Any change or missing heartbeat restores single ticks, long before
// an election, whose timeouts need their full resolution.

/// Decides how many ticks the node runs at each wake-up.
struct TickPacer {
    /// Ticks without activity before they are combined.
    static let quietTicks = 20

    private let heartbeatTicks: Int
    private var sinceActivity = 0
    private var sinceHeartbeat = 0

    init(heartbeatTicks: Int) { self.heartbeatTicks = heartbeatTicks }

    /// The ticks between two wake-ups.
    var interval: Int { sinceActivity >= Self.quietTicks ? heartbeatTicks : 1 }

    mutating func noteActivity() { sinceActivity = 0 }
    mutating func noteHeartbeat() { sinceHeartbeat = 0 }

    mutating func note(_ event: NodeEvent, _ effects: NodeEffects) {
        switch event {
        case .received(.raft, _): noteHeartbeat()
        case .tick, .received(.gossip, _), .received(.routes, _), .received(.controlPlane, _), .answered:
            break
        default: noteActivity()
        }
        if effects.roleChanged || !effects.persist.isEmpty || !effects.applied.isEmpty { noteActivity() }
    }

    /// The number of ticks to run now. The first wake-up after a heartbeat may have counted time from before it, so the
    /// one that notices a silence counts less, and no timeout ends early.
    mutating func wake() -> Int {
        if sinceHeartbeat >= 2 * heartbeatTicks { noteActivity() }
        let ticks = interval
        sinceActivity += ticks
        sinceHeartbeat += ticks
        return ticks
    }
}
