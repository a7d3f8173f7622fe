import ApplicationGateway
import ClusterModel
import Failover
import OperationWire
import RingLink
import Synchronization

// How a node's tasks reach token hosts, without the node's queue and without a thread that waits.

/// Safe to use from any thread.
final class TokenHostLinks: Sendable {
    /// For probes, and for requests whose replies nobody needs.
    private static let backgroundDeadline: Duration = .seconds(2)

    private let rings: OwnRings
    private let gateway: ApplicationGateway
    private let pump: RingPump = RingPump()
    private let numbers: Atomic<UInt64> = Atomic(0)

    init(rings: OwnRings, gateway: ApplicationGateway) { (self.rings, self.gateway) = (rings, gateway) }

    func tell(_ operation: OperationWire.Operation, _ name: RouteName) {
        _ = try? send(operation, to: name, until: Clock.moment.now + Self.backgroundDeadline)
    }

    func send(
        _ operation: OperationWire.Operation, to name: RouteName, as role: OperationRequest.CheckRole? = nil,
        until deadline: Instant
    ) throws(RingError) -> (number: UInt64, reply: any PolledCall) {
        let number: UInt64 = numbers.add(1, ordering: .relaxed).newValue
        guard
            var request = try? OperationRequest(
                number: number, session: 1,
                deadlineMilliseconds: Clock.moment.now.milliseconds(until: deadline),
                operation: operation, check: role
            ).encode()
        else { throw .tooLarge }
        defer { request.zero() }
        guard name.node == rings.node.rawValue else {
            return (number, gateway.call(name, request, deadline: ringTime(deadline)))
        }
        guard let client = rings.client(EndpointName(name.endpoint)) else { throw .unreachable }
        // Nobody may wait for a free lane here.
        return (number, try client.begin(request, deadline: ringTime(deadline), sendBy: RingClock.now()))
    }

    /// Returns the position of a reply that has arrived; nil if the time comes first.
    func wait(forAnyOf replies: [any PolledCall], until: Instant) async -> Int? {
        await withCheckedContinuation { continuation in
            pump.wait(forAnyOf: replies, until: ringTime(until)) { continuation.resume(returning: $0) }
        }
    }

    func wait(forAllOf replies: [any PolledCall], until: Instant) async {
        await withCheckedContinuation { continuation in
            pump.wait(forAllOf: replies, until: ringTime(until)) { continuation.resume() }
        }
    }

    private func ringTime(_ time: Instant) -> Int64 {
        RingClock.now() + max(0, time.nanoseconds - Clock.moment.now.nanoseconds)
    }

    /// Tells the router the condition of each route, and probes those that it has ejected.
    func maintain(_ table: RouteTable) {
        table.update { condition(of: table.routes[$0], from: table.site) }
        guard table.router.hasEjected else { return }
        while let route = table.router.takeProbe(at: Clock.moment.now) {
            let start: Instant = Clock.moment.now
            let end: Instant = start + Self.backgroundDeadline
            guard let (number, reply) = try? send(.probe, to: table.routes[route].name, until: end) else {
                table.probed(route, .notDelivered(isBusy: false), sentAt: start, at: start)
                continue
            }
            pump.wait(forAnyOf: [reply], until: ringTime(end)) { _ in
                table.probed(route, reply.delivery(of: number).delivery, sentAt: start, at: Clock.moment.now)
            }
        }
    }

    private func condition(of route: RouteTable.Route, from site: String) -> RouteCondition {
        guard route.name.node == rings.node.rawValue else {
            let status = gateway.status(of: route.name)
            return RouteCondition(
                isReady: status?.isReady ?? false, outstanding: Int(status?.outstanding ?? 0),
                distance: .init(isRelayed: false, from: site, to: route.site),
                isSaturated: gateway.isSaturated(route.name))
        }
        let health = rings.client(EndpointName(route.name.endpoint))?.health
        return RouteCondition(
            isReady: health?.state == .serving, outstanding: Int(health?.outstanding ?? 0),
            isComputing: health?.isComputing ?? false, isSaturated: health?.isSaturated ?? false)
    }
}

extension PolledCall {
    /// Takes the reply to the request with this number.
    func delivery(of number: UInt64) -> (delivery: Delivery, error: RingError?) {
        do throws(RingError) {
            var bytes: [UInt8] = try take()
            defer { bytes.zero() }
            return (Delivery(bytes, number: number), nil)
        } catch { return (error == .busy ? .notDelivered(isBusy: true) : .lost, error) }
    }
}
