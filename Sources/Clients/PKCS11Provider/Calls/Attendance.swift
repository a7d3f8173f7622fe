internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// The library has no thread of its own, so what a background thread would do is done in passing, by one
// caller at a time and without waiting: look at the hosts' health pages, go on connecting, send probes to
// endpoints that were ejected and take their answers. A caller loses microseconds by it, a thousand times
// a second for all together.

extension Library {
    /// The interval for the conditions of calm routes. Reading them costs about a third of a call's instructions.
    private static let calmNanoseconds: Int64 = 10_000_000

    /// Looks after the endpoints, unless somebody did a moment ago.
    func attend(_ view: DirectoryView, at now: Instant) {
        let last = view.attendedAt.load(ordering: .relaxed)
        guard now.nanoseconds - ProviderLimits.attendNanoseconds >= last,
            view.attendedAt.compareExchange(expected: last, desired: now.nanoseconds, ordering: .relaxed)
                .exchanged
        else { return }
        let hasEjected: Bool = view.router.hasEjected
        // First, because a route that returns may need a login before the next call.
        for position in view.usable where hasEjected { takeProbe(position, of: view, at: now) }
        if last == .min || hasEjected || now.nanoseconds >= routesDueAt.load(ordering: .relaxed) {
            let isCalm: Bool = updateRoutes(of: view, at: now)
            routesDueAt.store(isCalm ? now.nanoseconds + Self.calmNanoseconds : .min, ordering: .relaxed)
        }
        tidy(view, at: now)
        guard hasEjected else { return }
        while let position = view.router.takeProbe(at: now) { sendProbe(position, of: view, at: now) }
    }

    private func sendProbe(_ position: Int, of view: DirectoryView, at now: Instant) {
        let number = nextRequestNumber()
        let milliseconds = view.directory.deadlineMilliseconds
        let deadline = now + .milliseconds(Int64(milliseconds))
        let request = OperationRequest(
            number: number, session: 0, deadlineMilliseconds: milliseconds,
            operation: .probe)
        guard let bytes = try? request.encode(),
            let pending = try? transport.begin(
                bytes, over: view.routes[position], replyBytes: 1_024, connectBy: now, deadline: deadline)
        else { return view.router.probed(position, succeededIn: nil, at: now) }
        let former = view.endpoints[position].probe.withLock { probe in
            defer { probe = Probe(pending: pending, number: number, sentAt: now, deadline: deadline) }
            return probe
        }
        if let former { transport.abandon(former.pending) }
    }

    private func takeProbe(_ position: Int, of view: DirectoryView, at now: Instant) {
        let ended = view.endpoints[position].probe.withLockIfAvailable { probe -> (Probe, HostAnswer?)? in
            guard let under = probe else { return nil }
            let answer = transport.poll(under.pending)
            guard answer != nil || now >= under.deadline else { return nil }
            probe = nil
            return (under, answer)
        }
        guard let ended, let (probe, answer) = ended else { return }
        if answer == nil { transport.abandon(probe.pending) }
        view.table.probed(
            position, answer?.delivery(of: probe.number) ?? .lost, sentAt: probe.sentAt, at: now)
    }
}
