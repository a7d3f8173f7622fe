internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Nothing may pile up in a token host for an application that lives for months. What is destroyed or closed is
// told to the hosts without waiting for their answer; where there is no room just now, later. An object that
// an endpoint has made too late, after another one was quicker, is destroyed when its reply comes.

/// The reply to a request that makes an object, which nobody needs any more.
struct LateReply {
    var pending: any PendingReply
    var number: UInt64
    var endpoint: Int
    var view: DirectoryView
    var session: UInt64
    var until: Instant
}

/// Something that an endpoint still has to be told.
struct Untold {
    var operation: Operation
    var session: UInt64
}

extension Library {
    /// Tells an endpoint something, without waiting. While it has no room, that is kept and told in passing.
    /// One that cannot be reached has lost what it had with the connection.
    func tell(_ operation: Operation, session: UInt64, to endpoint: Int, of view: DirectoryView) {
        guard view.usable.contains(endpoint), !hand(operation, session, to: endpoint, of: view) else {
            return
        }
        view.endpoints[endpoint].untold.withLock { untold in
            guard untold.count < ProviderLimits.untold else { return }
            untold.append(Untold(operation: operation, session: session))
        }
    }

    /// Sends a request without waiting for a connection.
    func post(
        _ operation: Operation, _ session: UInt64, to endpoint: Int, of view: DirectoryView,
        until end: Instant
    ) throws(HostUnreachable) -> any PendingReply {
        let now = network.now()
        let number = requestNumbers.add(1, ordering: .relaxed).oldValue
        guard
            let bytes = try? encode(
                operation, number: number, session: session, nanoseconds: (end - now).wholeNanoseconds)
        else { throw HostUnreachable() }
        return try network.begin(
            bytes, over: view.routes[endpoint], replyBytes: 1_024, connectBy: now, deadline: end)
    }

    /// False when there is no room.
    private func hand(
        _ operation: Operation, _ session: UInt64, to endpoint: Int, of view: DirectoryView
    ) -> Bool {
        let end = network.now() + .milliseconds(Int64(view.directory.deadlineMilliseconds))
        do throws(HostUnreachable) {
            network.abandon(try post(operation, session, to: endpoint, of: view, until: end))
            return true
        } catch { return !error.isBusy }
    }

    /// Waits, in passing, for a reply whose objects are to be destroyed.
    func expect(_ late: LateReply) {
        let dropped = lateReplies.withLock { replies -> LateReply? in
            replies.append(late)
            return replies.count > ProviderLimits.lateReplies ? replies.removeFirst() : nil
        }
        if let dropped { network.abandon(dropped.pending) }
        hasLate.store(true, ordering: .relaxed)
    }

    /// Tells what was kept, and destroys what came too late.
    func tidy(_ view: DirectoryView, at now: Instant) {
        for position in view.usable {
            let some = view.endpoints[position].untold.withLockIfAvailable { untold in
                defer { untold.removeFirst(min(untold.count, ProviderLimits.toldAtOnce)) }
                return Array(untold.prefix(ProviderLimits.toldAtOnce))
            }
            for one in some ?? [] { tell(one.operation, session: one.session, to: position, of: view) }
        }
        guard hasLate.load(ordering: .relaxed) else { return }
        var over: [(LateReply, HostAnswer?)] = []
        lateReplies.withLock { replies in
            replies.removeAll { late in
                let answer = network.poll(late.pending)
                guard answer != nil || now >= late.until else { return false }
                over.append((late, answer))
                return true
            }
            hasLate.store(!replies.isEmpty, ordering: .relaxed)
        }
        for (late, answer) in over {
            guard case .reply(let bytes)? = answer else {
                if answer == nil { network.abandon(late.pending) }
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
