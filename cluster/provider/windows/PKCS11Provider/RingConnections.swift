internal import Failover

// Transport/RingConnections.swift for Windows, which has no token hosts.

final class RingConnection: HostRoute {
    let policyIndex = UInt64.max

    static func hasDelivered(_ pending: any PendingReply) -> Bool { false }
    func condition() -> RouteCondition { RouteCondition(isReady: false) }
    func look() -> (client: RingConnection?, isConnecting: Bool) { (nil, false) }
    func note(failovers: UInt64) {}
}
