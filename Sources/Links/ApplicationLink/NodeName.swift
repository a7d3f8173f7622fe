import RingLink
import Synchronization
import TransportSecurity

// A lookup can take half a minute and cannot be cancelled, so it runs on a short-lived thread that nothing waits for.
// The thread holds only this object, and may outlive C_Finalize. A forked child never uses its parent's objects, and
// the library is linked so that it cannot be unloaded.

/// The addresses of one configured node. Each attempt to connect asks for new ones; a failed lookup keeps the old ones.
final class NodeName: Sendable {
    /// Blocks until the name service responds. Empty if the lookup failed.
    typealias Lookup = @Sendable (NodeAddress) -> [SocketAddress]

    private enum Activity {
        case idle(since: Int64)
        case running
        /// No thread is available; see `resolveIfDeferred`.
        case deferred
    }

    private struct State {
        var addresses: [SocketAddress]
        var activity = Activity.idle(since: RingClock.now() - NodeLinkLimits.lookupPause)
        var hasResult = false
    }

    let node: NodeAddress
    /// Nil for a numeric address.
    private let lookup: Lookup?
    private let mayStartThreads: Bool
    private let createdAt = RingClock.now()
    private let state: Mutex<State>

    init(_ node: NodeAddress, mayStartThreads: Bool, lookup: @escaping Lookup) {
        let numeric = SystemCalls.numericAddresses(host: node.host, port: node.port)
        self.node = node
        self.lookup = numeric.isEmpty ? lookup : nil
        self.mayStartThreads = mayStartThreads
        state = Mutex(State(addresses: numeric, hasResult: !numeric.isEmpty))
    }

    var addresses: [SocketAddress] { state.withLock { $0.addresses } }

    /// The first lookup has not finished, and is still worth waiting for.
    var isPending: Bool {
        !state.withLock { $0.hasResult } && RingClock.now() - createdAt < NodeLinkLimits.startNanoseconds
    }

    /// Starts a lookup, unless one is in progress or ended a moment ago. Never waits.
    func refresh() {
        guard lookup != nil else { return }
        let isDue = state.withLock { state in
            guard case .idle(let since) = state.activity,
                RingClock.now() - since >= NodeLinkLimits.lookupPause
            else { return false }
            state.activity = .running
            return true
        }
        guard isDue else { return }
        if mayStartThreads, DetachedThread.start(blockingSignals: true, { self.resolve() }) == 0 { return }
        state.withLock { $0.activity = .deferred }
    }

    /// Performs a lookup for which `refresh` had no thread. Blocks the caller.
    func resolveIfDeferred() {
        let isDeferred = state.withLock { state in
            guard case .deferred = state.activity else { return false }
            state.activity = .running
            return true
        }
        if isDeferred { resolve() }
    }

    private func resolve() {
        let found = lookup?(node) ?? []
        state.withLock { state in
            if !found.isEmpty { state.addresses = found }
            state.hasResult = true
            state.activity = .idle(since: RingClock.now())
        }
    }
}
