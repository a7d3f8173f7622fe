internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Releases objects, streams and sessions on the token hosts without making the application wait. A request that cannot
// be sent, or that a node drops, is queued and sent during a later call.

/// The reply to a cancelled request. Older token hosts ignore the cancellation, so the objects that it names are
/// destroyed.
struct LateReply {
    var pending: any PendingReply
    var number: UInt64
    var endpoint: Int
    var view: DirectoryView
    var session: UInt64
    var until: Instant
}

/// A request that an endpoint has yet to receive.
struct Untold {
    var operation: Operation
    var session: UInt64
    /// How often it was sent and lost.
    var losses = 0
}

/// The requests that were sent through a node, which drops them if the token host has no room.
final class UnconfirmedRequests: Sendable {
    fileprivate struct Entry {
        var request: Untold
        var endpoint: Endpoint
        var pending: any PendingReply
        var until: Instant
    }

    fileprivate let entries = Mutex<[Entry]>([])
    /// When their replies are read next; `.max` while there are none.
    fileprivate let dueAt = Atomic<Int64>(.max)
}

extension Endpoint {
    /// What exceeds the limit is released with its session or the connection.
    func enqueue(_ request: Untold) {
        untold.withLock { if $0.count < ProviderLimits.untold { $0.append(request) } }
    }
}

extension Library {
    /// Sends a request whose reply nobody needs. That includes an endpoint that is out of service, because it keeps its
    /// sessions.
    func tell(_ operation: Operation, session: UInt64, to endpoint: Int, of view: DirectoryView) {
        let request = Untold(operation: operation, session: session)
        guard view.usable.contains(endpoint) else { return view.endpoints[endpoint].enqueue(request) }
        hand(request, to: endpoint, of: view)
    }

    /// Sends a request without waiting for a connection.
    func post(
        _ operation: Operation, _ session: UInt64, to endpoint: Int, of view: DirectoryView,
        until end: Instant
    ) throws(HostUnreachable) -> any PendingReply {
        let now = clock.now()
        let number = nextRequestNumber()
        guard
            let bytes = try? OperationRequest(
                number: number, session: session, deadlineMilliseconds: now.milliseconds(until: end),
                operation: operation
            ).encode()
        else { throw HostUnreachable() }
        return try transport.begin(
            bytes, over: view.routes[endpoint], replyBytes: 1_024, connectBy: now, deadline: end)
    }

    private func hand(_ request: Untold, to endpoint: Int, of view: DirectoryView) {
        var operation = request.operation
        if case .destroyObject = operation, request.session != 0, sessions[request.session] == nil {
            // The object was created after its session was closed, in a new session of the HSM.
            operation = .closeSession
        }
        // A slow token host would drop a request with the deadline of a call.
        let now = clock.now()
        let end = now + ProviderLimits.latePatience
        guard let pending = try? post(operation, request.session, to: endpoint, of: view, until: end) else {
            return view.endpoints[endpoint].enqueue(request)
        }
        guard !RingConnection.hasDelivered(pending) else { return transport.abandon(pending) }
        let entry = UnconfirmedRequests.Entry(
            request: request, endpoint: view.endpoints[endpoint], pending: pending, until: end)
        // Polling writes the request.
        guard !settle(entry, at: now) else { return }
        let oldest: UnconfirmedRequests.Entry? = unconfirmed.entries.withLock { entries in
            if entries.isEmpty {
                unconfirmed.dueAt.store(
                    now.nanoseconds + ProviderLimits.confirmNanoseconds, ordering: .relaxed)
            }
            entries.append(entry)
            return entries.count > ProviderLimits.lateReplies ? entries.removeFirst() : nil
        }
        if let oldest, !settle(oldest, at: now) { transport.abandon(oldest.pending) }
    }

    /// Queues a request again if it was lost. False while its reply may still come.
    private func settle(_ entry: UnconfirmedRequests.Entry, at now: Instant) -> Bool {
        var request = entry.request
        switch transport.poll(entry.pending) {
        case .reply?: return true
        case .refused?: break
        case .lost?: request.losses += 1
        case nil:
            guard now >= entry.until else { return false }
            transport.abandon(entry.pending)
            request.losses += 1
        }
        if request.losses <= ProviderLimits.tellRepetitions { entry.endpoint.enqueue(request) }
        return true
    }

    private func confirm(at now: Instant) {
        guard now.nanoseconds >= unconfirmed.dueAt.load(ordering: .relaxed) else { return }
        unconfirmed.entries.withLock { entries in
            entries.removeAll { settle($0, at: now) }
            unconfirmed.dueAt.store(
                entries.isEmpty ? .max : now.nanoseconds + ProviderLimits.confirmNanoseconds,
                ordering: .relaxed)
        }
    }

    /// Waits, in passing, for a reply whose objects are to be destroyed.
    func expect(_ late: LateReply) {
        let dropped = lateReplies.withLock { replies -> LateReply? in
            replies.append(late)
            return replies.count > ProviderLimits.lateReplies ? replies.removeFirst() : nil
        }
        if let dropped { transport.abandon(dropped.pending) }
        hasLate.store(true, ordering: .relaxed)
    }

    /// Tells what was kept, and destroys what came too late.
    func tidy(_ view: DirectoryView, at now: Instant) {
        confirm(at: now)
        for (position, endpoint) in view.endpoints.enumerated()
        where endpoint.untold.withLockIfAvailable({ $0.isEmpty }) == false
            && transport.condition(of: view.routes[position]).isReady
        {
            let some: [Untold] = endpoint.untold.withLock { untold in
                defer { untold.removeFirst(min(untold.count, ProviderLimits.toldAtOnce)) }
                return Array(untold.prefix(ProviderLimits.toldAtOnce))
            }
            for request in some { hand(request, to: position, of: view) }
        }
        guard hasLate.load(ordering: .relaxed) else { return }
        var over: [(LateReply, HostAnswer?)] = []
        lateReplies.withLock { replies in
            replies.removeAll { late in
                let answer = transport.poll(late.pending)
                guard answer != nil || now >= late.until else { return false }
                over.append((late, answer))
                return true
            }
            hasLate.store(!replies.isEmpty, ordering: .relaxed)
        }
        for (late, answer) in over {
            guard case .reply(let bytes)? = answer else {
                if answer == nil { transport.abandon(late.pending) }
                continue
            }
            guard let reply = try? OperationReply(decoding: bytes), reply.number == late.number else {
                continue
            }
            for object in reply.body.objects {
                tell(.destroyObject(object), session: late.session, to: late.endpoint, of: late.view)
            }
        }
    }
}
