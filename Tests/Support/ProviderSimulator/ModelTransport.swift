import ClusterModel
import Failover
import OperationWire
import PKCS11Provider

// Carries the provider's encoded requests to the modelled token hosts in virtual time, and injects the failures.

// Sendable: a simulation runs on one thread.
final class ModelTransport: HostTransport, @unchecked Sendable {
    // Sendable: a simulation runs on one thread.
    private final class Exchange: PendingReply, @unchecked Sendable {
        let request: OperationRequest
        let host: ModelTokenHost
        let call: Int
        let expiresAt: Int64
        var answer: HostAnswer?
        var unreadReturnValue: UInt64?
        var losesReply = false

        init(_ request: OperationRequest, to host: ModelTokenHost, call: Int, at time: Int64) {
            (self.request, self.host, self.call) = (request, host, call)
            expiresAt = time + Int64(request.deadlineMilliseconds) * 1_000
        }
    }

    private static let slowCallTime: Int64 = 600_000
    private static let restartTime: Int64 = 100_000
    private static let saturationTime: Int64 = 1_500_000

    let hosts: [ModelTokenHost]
    /// The requests since `inject`, without cleanup and probes.
    private(set) var requestCount = 0
    /// The token hosts that have passed those requests to their HSMs, in order.
    private(set) var servingHosts: [ModelTokenHost] = []
    /// How often a request was rejected for lack of a login.
    private(set) var missingLogins: Int = 0

    private let cluster: any ModelCluster
    private let clock: VirtualClock
    private let monitor: CallMonitor
    private let latency: () -> Int64
    private var planned: [InjectedFailure] = []
    private var unanswered: [Exchange] = []
    /// What frozen token hosts and hung HSMs do when they recover.
    private var suspended: [() -> Void] = []

    init(
        _ cluster: any ModelCluster, _ catalog: ModelCatalog, _ clock: VirtualClock, _ monitor: CallMonitor,
        latency: @escaping () -> Int64
    ) {
        (self.cluster, self.clock, self.monitor, self.latency) = (cluster, clock, monitor, latency)
        let layout = cluster.layout
        hosts = layout.isInService.indices.flatMap { hsm in
            layout.nodes.map { ModelTokenHost(HostAddress(hsm: hsm, node: $0), cluster, catalog, monitor) }
        }
    }

    // MARK: Failures

    func inject(_ failures: [InjectedFailure]) { (planned, requestCount, servingHosts) = (failures, 0, []) }

    func endFailures() {
        planned = []
        for host in hosts { (host.failures, host.isNextProofLate) = ([], false) }
        for resume in exchange(&suspended, with: []) { resume() }
    }

    func restart(_ host: ModelTokenHost) {
        monitor.note("  \(host.address) loses its state")
        host.restart()
        for exchange in unanswered where exchange.host === host { complete(exchange, .lost) }
    }

    private func start(_ failure: InjectedFailure, at origin: HostAddress) {
        monitor.note("  failure at \(origin): \(failure)")
        for host in hosts {
            if failure.kind == .unreachableWithLateProofs { host.isNextProofLate = true }
            guard failure.scope.includes(host.address, around: origin) else { continue }
            host.failures.append(failure.kind)
            switch failure.kind {
            case .restart, .restartWithWrongResults, .unreachable, .unreachableWithLateProofs: restart(host)
            case .sessionsClosed, .deviceRemoved: host.release()
            case .passwordRejected: host.logOut()
            case .connectionReset:
                for exchange in unanswered where exchange.host === host { exchange.losesReply = true }
            default: break
            }
        }
    }

    // MARK: Delivery

    private func isRunning(_ host: ModelTokenHost) -> Bool {
        !host.isStarting && !host.failures.contains { $0.stopsHost }
    }

    private func deliver(_ exchange: Exchange) {
        let host = exchange.host
        guard exchange.answer == nil else { return }
        if host.has(.undelivered) || host.has(.queueFull) {
            return complete(exchange, .refused(isBusy: host.has(.queueFull)))
        }
        if host.has(.frozen) { return suspended.append { [unowned self] in deliver(exchange) } }
        // A token host drops a request that has not begun by its deadline.
        guard clock.time <= exchange.expiresAt else { return unanswered.removeAll { $0 === exchange } }
        guard host.reachesHSM(exchange.request) else { return serve(exchange) }
        if host.has(.hang) { return suspended.append { [unowned self] in serve(exchange) } }
        let (fails, delay) =
            host.has(.slow) ? (false, Self.slowCallTime) : cluster.degradation(of: host.address.hsm)
        guard delay > 0 else { return serve(exchange, hasDeviceError: fails) }
        clock.schedule(after: delay) { [unowned self] in
            host.saturatedUntil = clock.time + Self.saturationTime
            serve(exchange, hasDeviceError: fails)
        }
    }

    private func serve(_ exchange: Exchange, hasDeviceError: Bool = false) {
        guard exchange.answer == nil else { return }
        let host = exchange.host
        if host.reachesHSM(exchange.request), !exchange.request.operation.isMaintenance {
            servingHosts.append(host)
        }
        let reply = host.serve(exchange.request, hasDeviceError: hasDeviceError)
        if reply.returnValue == CKR.USER_NOT_LOGGED_IN { missingLogins += 1 }
        monitor.note(
            "  reply \(exchange.request.number) of \(host.address): "
                + (reply.isCrashNotice
                    ? "crash notice" : "\(returnValueName(reply.returnValue)) from \(reply.origin)"))
        guard let bytes = try? reply.encode() else { return monitor.fail("a reply cannot be encoded") }
        let isLost = exchange.losesReply || host.has(.repliesLost)
        if !isLost { exchange.unreadReturnValue = reply.returnValue }
        complete(exchange, isLost ? .lost : .reply(bytes))
        guard reply.isCrashNotice else { return }
        // Without the notice, the provider cannot tell a crash from any other loss. The limit also
        // excludes hedged copies, which are sent before a slow module crashes.
        if !isLost, !host.has(.slow), !exchange.request.operation.isMaintenance {
            monitor.tokenHostCrashed(in: exchange.call)
        }
        restart(host)
        host.isStarting = true
        clock.schedule(after: Self.restartTime) { host.isStarting = false }
    }

    private func complete(_ exchange: Exchange, _ answer: HostAnswer) {
        if case .reply = answer {} else { monitor.note("  request \(exchange.request.number): \(answer)") }
        exchange.answer = answer
        unanswered.removeAll { $0 === exchange }
    }

    // MARK: HostTransport

    func route(_ route: RouteTable.Route, to endpoint: Directory.Endpoint) -> any HostRoute {
        hosts.filter { $0.address.hsm == route.endpoint && UInt64($0.address.node + 1) == route.name.node }[0]
    }

    func condition(of route: any HostRoute) -> RouteCondition {
        let host = unsafeDowncast(route, to: ModelTokenHost.self)
        guard isRunning(host), var condition = cluster.condition(of: host.address) else {
            return RouteCondition(isReady: false, distance: .lastResort)
        }
        condition.isSaturated = clock.time < host.saturatedUntil || host.has(.overload)
        return condition
    }

    func begin(
        _ bytes: [UInt8], over route: any HostRoute, replyBytes: Int, connectBy: Instant, deadline: Instant
    )
        throws(HostUnreachable) -> any PendingReply
    {
        let host = unsafeDowncast(route, to: ModelTokenHost.self)
        guard let request = try? OperationRequest(decoding: bytes) else {
            monitor.fail("a request cannot be decoded")
            throw HostUnreachable()
        }
        let exchange = Exchange(request, to: host, call: monitor.call, at: clock.time)
        if !request.operation.isMaintenance {
            for failure in planned where failure.request == requestCount {
                start(failure, at: host.address)
                if failure.kind == .connectionReset { exchange.losesReply = true }
            }
            requestCount += 1
        }
        guard isRunning(host), cluster.condition(of: host.address) != nil else { throw HostUnreachable() }
        monitor.sent(request, to: host.address)
        unanswered.append(exchange)
        clock.schedule(after: latency()) { [unowned self] in deliver(exchange) }
        return exchange
    }

    func wait(for pending: [any PendingReply], nanoseconds: Int64) -> (position: Int, answer: HostAnswer)? {
        let exchanges = pending.map { unsafeDowncast($0, to: Exchange.self) }
        clock.wait((nanoseconds + 999) / 1_000) { exchanges.contains { $0.answer != nil } }
        guard let position = exchanges.firstIndex(where: { $0.answer != nil }) else { return nil }
        return poll(pending[position]).map { (position, $0) }
    }

    func poll(_ pending: any PendingReply) -> HostAnswer? {
        let exchange = unsafeDowncast(pending, to: Exchange.self)
        if let value = exchange.unreadReturnValue.take(), exchange.call == monitor.call {
            monitor.received(value, for: exchange.request.operation, from: exchange.host.address)
        }
        return exchange.answer
    }

    /// The request may still take effect.
    func abandon(_ pending: any PendingReply) {}

    func close() { for host in hosts { host.restart() } }
}

func returnValueName(_ value: UInt64) -> String {
    FailedCall(function: "", returnValue: value, reason: "").returnValueName
}
