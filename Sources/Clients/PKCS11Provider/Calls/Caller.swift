internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// What the callers need that still have their own failover.

extension Library {
    func perform(
        session: UInt64, in view: DirectoryView, sources: [KeySource], using mechanism: FlatMechanism? = nil,
        only: Int? = nil, excluding excluded: EndpointSet = EndpointSet(),
        preferring preferred: EndpointSet? = nil,
        check: CallCheck? = nil,
        operation: @escaping ([ObjectReference]) -> Operation
    ) throws(Refusal) -> CompletedCall {
        let allowed = (only.map { EndpointSet($0) } ?? .all).subtracting(excluded)
        return try perform(
            ProviderCall(
                session: session, view: view, keys: sources, mechanism: mechanism, allowed: allowed,
                preferred: preferred, retry: only == nil ? .freely : .oncePerRoute, check: check), operation)
    }

    func admit(unchecked receipt: [UInt8], on route: Int, of view: DirectoryView) throws(Refusal) {
        do throws(CallError) { try prove(receipt, on: route, of: view) } catch {
            throw Refusal(error, in: view)
        }
    }

    func samples(_ sources: [KeySource], hasSecond: Bool, in view: DirectoryView) throws(Refusal) -> Bool {
        do throws(CallError) {
            return try checkSelector.check(
                for: CheckSubject(nil, keys: .ordinary), among: hasSecond ? view.usable : EndpointSet(),
                of: view.table, settings: view.directory.resultChecks,
                maySample: { sources.allSatisfy { $0.isSameOnEveryHSM } }
            ).rule.compares
        } catch { throw Refusal(error, in: view) }
    }

    /// Rejects a sampled result that no second HSM has confirmed, if none could decrypt the package of its key. A fault
    /// that damages packages would otherwise prevent its own detection.
    func admitUnconfirmed(
        _ sources: [KeySource], _ receipt: [UInt8], from route: Int, of view: DirectoryView
    ) throws(Refusal) {
        guard sources.contains(where: { $0.isPackageDisputed }) else { return }
        report(dispute: [(route, receipt)], of: view)
        throw .device
    }

    /// Sends a request to one endpoint and waits, without a second try. Used for what prepares an operation.
    /// - Parameter hasBetterRoute: Asked while the reply is late; true ends the wait.
    func exchange(
        _ operation: Operation, session: UInt64, with endpoint: Int, of view: DirectoryView, until end: Int64,
        unless hasBetterRoute: () -> Bool = { false }
    ) throws(Refusal) -> OperationReply {
        let number = requestNumbers.add(1, ordering: .relaxed).oldValue
        let left = end - clock.now().nanoseconds
        guard left > 0 else { throw .device }
        var request = try encode(operation, number: number, session: session, nanoseconds: left)
        defer { request.wipe() }
        do throws(Refusal) {
            return try exchange(
                request, with: endpoint, of: view, replyBytes: operation.replyEstimate, nanoseconds: left,
                unless: hasBetterRoute)
        } catch {
            if operation.allocates {
                tell(.cancel(request: number), session: session, to: endpoint, of: view)
            }
            throw error
        }
    }

    func exchange(
        _ request: [UInt8], with endpoint: Int, of view: DirectoryView, replyBytes: Int, nanoseconds: Int64,
        unless hasBetterRoute: () -> Bool = { false }
    ) throws(Refusal) -> OperationReply {
        finishLogout()
        let sent: any PendingReply
        let end = clock.now() + .nanoseconds(nanoseconds)
        do throws(HostUnreachable) {
            sent = try transport.begin(
                request, over: view.routes[endpoint], replyBytes: replyBytes, connectBy: end, deadline: end)
        } catch { throw error.isBusy ? .busy : .device }
        guard let (_, answer) = wait(for: [sent], nanoseconds: nanoseconds, unless: hasBetterRoute) else {
            transport.abandon(sent)
            throw .device
        }
        if case .refused(isBusy: true) = answer { throw .busy }
        guard case .reply(let bytes) = answer, let reply = try? OperationReply(decoding: bytes) else {
            throw .device
        }
        guard !reply.isCrashNotice else { throw .crash }
        return reply
    }

    /// Waits for the first reply. While it is late, further nodes are connected, so that a failover finds them ready.
    func wait(
        for pending: [any PendingReply], nanoseconds: Int64, unless hasBetterRoute: () -> Bool
    )
        -> (position: Int, answer: HostAnswer)?
    {
        let end = clock.now().nanoseconds + nanoseconds
        var slice = min(nanoseconds, ProviderLimits.lateAfter.wholeNanoseconds)
        while true {
            if let result = transport.wait(for: pending, nanoseconds: slice) { return result }
            guard clock.now().nanoseconds < end else { return nil }
            transport.connectToAllNodes()
            if hasBetterRoute() { return nil }
            slice = max(
                1, min(end - clock.now().nanoseconds, ProviderLimits.reviewInterval.wholeNanoseconds))
        }
    }

    func encode(
        _ operation: Operation, number: UInt64, session: UInt64, nanoseconds: Int64,
        check: OperationRequest.CheckRole? = nil
    ) throws(Refusal) -> [UInt8] {
        do throws(WireError) {
            return try OperationRequest(
                number: number, session: session, deadlineMilliseconds: milliseconds(nanoseconds),
                operation: operation, check: check
            ).encode()
        } catch { throw .dataLength }
    }

    private func milliseconds(_ nanoseconds: Int64) -> UInt32 {
        UInt32(clamping: max(nanoseconds / 1_000_000, 1))
    }
}

extension DirectoryView {
    var failureTables: [FailureTable] { table.failureTables }
    var sampleRule: ResultVote.Rule { ResultVote.Rule(forSample: directory.resultChecks ?? .standard) }
    func able(_ source: KeySource) -> EndpointSet { holders(of: [source]) }
    func endpoints(for call: FlatMechanism) -> EndpointSet {
        isRedefined(call) ? EndpointSet() : endpoints(with: call.mechanism.type)
    }
}

extension CompletedCall { var endpoint: Int { route } }

extension CallCheck {
    init(
        role: OperationRequest.CheckRole? = nil, isOptional: Bool, isConfirmation: Bool = false,
        isRequired: Bool = false, type: CallType = CallType()
    ) {
        self.init(role: role, isConfirmation: isConfirmation && !isRequired)
        (self.isOptional, self.type) = (isOptional, type)
    }

    init(rule: ResultVote.Rule, role: OperationRequest.CheckRole, canProveFault: Bool, mayBeRandomized: Bool)
    {
        self.init(rule: rule, role: role)
        (self.canProveFault, self.mayBeRandomized) = (canProveFault, mayBeRandomized)
    }
}
