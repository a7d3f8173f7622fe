internal import ApplicationLink
internal import ClusterModel
internal import Failover
internal import Glibc
internal import OperationWire
internal import RingLink
internal import Synchronization
internal import TransportSecurity

// Transport/LocalNetwork.swift for Windows, which has no token hosts: whatever is asked of them,
// they are not there.

final class LocalNetwork: HostTransport, DirectorySource {
    let gateway: SocketAddress? = nil
    private let isQuiet: Bool
    private let isMissed = Atomic<Bool>(false)

    init(runDirectory: String, isQuiet: Bool = false) { self.isQuiet = isQuiet }

    func route(_ route: RouteTable.Route, to endpoint: Directory.Endpoint) -> any HostRoute {
        RingConnection()
    }
    func ring(to endpoint: Directory.Endpoint) -> RingConnection { RingConnection() }
    func checkDirectory() {}
    func condition(of route: any HostRoute) -> RouteCondition { RouteCondition(isReady: false) }

    func begin(
        _ request: [UInt8], over route: any HostRoute, replyBytes: Int, connectBy: Instant, deadline: Instant
    ) throws(HostUnreachable) -> any PendingReply { throw HostUnreachable() }

    func wait(for pending: [any PendingReply], nanoseconds: Int64) -> (position: Int, answer: HostAnswer)? {
        nil
    }
    func poll(_ pending: any PendingReply) -> HostAnswer? { .lost }
    func abandon(_ pending: any PendingReply) {}
    func epoch() -> UInt64 { 0 }

    func directory() -> Directory? {
        if !isQuiet, !isMissed.exchange(true, ordering: .relaxed) {
            Notice.failure(
                "\(HostSystem.configurationPath) lists no nodes: set 'nodes', 'ca', 'certificate' and 'key'."
            )
        }
        return nil
    }

    func close() {}
}
