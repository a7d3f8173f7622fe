import Glibc
import OperationWire
import RingLink
import TransportSecurity

// Nodes push their directories, but a pushed directory can be behind: the node may lag or be partitioned, and an idle
// application does not notice a lost connection. A search therefore asks for a linearizable read first.

/// How current the application's directories are. A node replies with the raw value; older providers read all but
/// `confirmed` as `unconfirmed`.
package enum DirectoryFreshness: UInt8, Sendable {
    /// Nodes answered with what they know, but none of them has a quorum.
    case unconfirmed = 0
    /// One of them contains every change that was acknowledged before the request.
    case confirmed = 1
    /// A node knows that its directory lacks changes, and no other has confirmed its own.
    case outdated = 2
    /// No node answered.
    case unknown = 3
}

extension NodeLinks {
    /// How long one node is waited for before the others are asked as well.
    private static let firstNodeNanoseconds: Int64 = 100_000_000
    private static let pollNanoseconds: Int64 = 1_000_000

    /// Brings the directories up to date.
    /// - Parameter hasLocalNode: The application can work without any link, so it does not wait for nodes that are
    ///   known to be down, and connects to other machines only if its own node cannot confirm.
    package func synchronize(until end: Int64, hasLocalNode: Bool) -> DirectoryFreshness {
        let askAllAt = RingClock.now() + Self.firstNodeNanoseconds
        var unasked: [NodeLink] = links.filter { hasLocalNode || !$0.dialer.isLocal }
        unasked = unasked.filter { $0.isHealthy } + unasked.filter { !$0.isHealthy }
        var calls: [NodeCall] = []
        var result = DirectoryFreshness.unknown
        defer { for call in calls { abandon(call) } }
        while RingClock.now() < end {
            let asksAll = RingClock.now() >= askAllAt
            for link in unasked where asksAll || calls.isEmpty {
                link.step(connects: true, isUrgent: true)
                if link.dialer.isLocal, link.isExpected, !link.isUp, !asksAll { break }
                guard link.isResponsive else { continue }
                if link.hasExtensions {
                    guard let call = try? link.begin({ .synchronize(number: $0) }) else { continue }
                    calls.append(NodeCall(link: link, call: call))
                } else {
                    guard link.directoryEpoch != 0 else { continue }
                    if result == .unknown { result = .unconfirmed }
                }
                unasked.removeAll { $0 === link }
            }
            if !hasLocalNode { resolveDeferredNames() }
            let mayStop = hasLocalNode || result != .unknown
            if mayStop, !calls.contains(where: { $0.link.isExpected || $0.call.isOver }),
                !unasked.contains(where: { $0.isExpected && (result == .unknown || !$0.isSilentInSetup) })
            {
                break
            }
            let next = calls.isEmpty || asksAll ? RingClock.now() + Self.pollNanoseconds : askAllAt
            guard let position = wait(for: calls, until: min(next, end)) else { continue }
            let call = calls.remove(at: position)
            switch take(call) {
            case _ where call.link.precedes(currentLineage): break
            case .reply([DirectoryFreshness.confirmed.rawValue]):
                follow(call.link)
                return .confirmed
            case .reply([DirectoryFreshness.outdated.rawValue]): result = .outdated
            case .reply where call.link.policyIndex < requiredPolicyIndex: result = .outdated
            case .reply: if result == .unknown { result = .unconfirmed }
            case .failed, .lost: unasked.append(call.link)
            }
        }
        return result
    }
}

extension NodeLink {
    /// The node is worth waiting for: it is connected, or being connected to and did not time out the last time.
    fileprivate var isExpected: Bool {
        if isUp { return true }
        switch lastFailure {
        case .connectTimedOut?, .handshakeTimedOut?: return false
        default: return isConnecting
        }
    }

    /// The node has not responded to a step of the connection setup. Each step takes one round trip.
    fileprivate var isSilentInSetup: Bool {
        state.withLock { state in
            switch state.phase {
            case .connecting(_, let until), .greeting(_, let until):
                RingClock.now() > until - NodeLinkLimits.setupNanoseconds
                    + NodeLinkLimits.setupStepNanoseconds
            case .down, .up: false
            }
        }
    }
}
