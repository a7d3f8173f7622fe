internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// A token host hashes a password when it first sees it, which takes much longer than a call. After a crash, that
// applies to the route that takes over, and again to the restarted token host. The provider therefore logs in there
// without waiting, and calls use the routes that already have the login meanwhile. No HSM is involved.

/// Which token hosts have been given the password. An entry ends with the login, and when its route is not ready.
final class BackgroundLogins: Sendable {
    enum Status {
        /// The password has been sent. If that was in vain, the next call on the route repeats it.
        case sent
        case pending(Probe)
        case rejected(at: Instant)
    }

    fileprivate struct State {
        /// `DirectoryKeeper` keeps every endpoint, so no identifier is reused.
        var routes: [ObjectIdentifier: Status] = [:]
        /// Nil without a password, and once any token host has rejected it.
        var beginsAt: Instant?
    }

    /// A login for one card or one command is over before a further route could be of use.
    private static let shortLogin: Duration = .seconds(1)
    /// If the nearest routes lead to this many HSMs, a compared call can lose one of them and needs no other route.
    fileprivate static let sufficientHSMs: Int = 3

    fileprivate let state: Mutex<State> = Mutex(State())

    /// Call when C_Login has succeeded.
    func begin(at now: Instant) { state.withLock { $0.beginsAt = now + Self.shortLogin } }

    func noteRejection(by endpoint: Endpoint, at now: Instant) {
        state.withLock { ($0.routes[ObjectIdentifier(endpoint)], $0.beginsAt) = (.rejected(at: now), nil) }
    }

    /// Call before sending the password. The caller takes over a pending login, and must not send its own then.
    func claim(_ endpoint: Endpoint) -> Status? {
        state.withLock { state in
            let former: Status? = state.routes[ObjectIdentifier(endpoint)]
            if case .rejected? = former { return former }
            state.routes[ObjectIdentifier(endpoint)] = .sent
            return former
        }
    }
}

extension Library {
    /// Gives the router the conditions of the routes, and logs in on those that calls are about to need.
    /// - Returns: Whether all routes are calm: ready, without a pending login, and remote. Nodes report the load of a
    ///   remote route much less often than a health page does, and a call on one that has failed is rejected at once.
    func updateRoutes(of view: DirectoryView, at now: Instant) -> Bool {
        var isCalm: Bool = true
        func update(preferring preferred: EndpointSet) {
            isCalm = preferred == .all
            view.table.update(preferring: preferred) { route in
                let condition: RouteCondition = transport.condition(of: view.routes[route])
                if !condition.isReady || condition.distance == .sharedMemory { isCalm = false }
                return condition
            }
        }
        guard login.isLoggedIn else {
            update(preferring: .all)
            return isCalm
        }
        backgroundLogins.state.withLock { state in
            var (sent, pending): (EndpointSet, EndpointSet) = collectLogins(&state, of: view, at: now)
            update(preferring: pending.isEmpty ? .all : sent)
            let ready: EndpointSet = view.router.ready(among: view.usable)
            for route in sent.subtracting(ready) {
                state.routes[ObjectIdentifier(view.endpoints[route])] = nil
            }
            // While a login is pending, the router's distances are not the true ones.
            guard pending.isEmpty, let beginsAt = state.beginsAt, now >= beginsAt,
                !ready.subtracting(sent).isEmpty
            else { return }
            for route in routesNeedingLogin(among: ready, of: view).subtracting(sent) {
                let probe: Probe? = postLogin(to: route, of: view, at: now)
                state.routes[ObjectIdentifier(view.endpoints[route])] = probe.map { .pending($0) } ?? .sent
                if probe != nil { pending.insert(route) }
            }
            if !pending.isEmpty { update(preferring: sent) }
        }
        return isCalm
    }

    /// Call when a token host asks for the login, as after a restart between two looks at its condition.
    /// - Returns: True if the login is now pending, and one of the alternatives can serve the call meanwhile.
    func logInLater(on route: Int, alternatives: EndpointSet, of view: DirectoryView, at now: Instant) -> Bool
    {
        backgroundLogins.state.withLock { state in
            guard let beginsAt = state.beginsAt, now >= beginsAt else { return false }
            let (sent, pending): (EndpointSet, EndpointSet) = collectLogins(&state, of: view, at: now)
            let others: EndpointSet = sent.intersection(alternatives).subtracting(EndpointSet(route))
            guard state.beginsAt != nil, !view.router.healthy(among: others).isEmpty else { return false }
            if !pending.contains(route) {
                guard let probe = postLogin(to: route, of: view, at: now) else { return false }
                state.routes[ObjectIdentifier(view.endpoints[route])] = .pending(probe)
            }
            // The call's next choice must know of it.
            view.attendedAt.store(.min, ordering: .relaxed)
            return true
        }
    }

    /// Call after the password is forgotten and before the logout is sent, which could overtake a login that a token
    /// host is still hashing.
    func endBackgroundLogins() {
        var replies: [any PendingReply] = []
        backgroundLogins.state.withLock { state in
            for case .pending(let probe) in state.routes.values { replies.append(probe.pending) }
            state = BackgroundLogins.State()
        }
        discard(&replies)
    }

    private func routesNeedingLogin(among ready: EndpointSet, of view: DirectoryView) -> EndpointSet {
        let nearest: EndpointSet = view.router.nearest(ready)
        // An ejected route usually returns within a second.
        let expected: EndpointSet = nearest.union(ready.subtracting(view.router.healthy(among: ready)))
        guard view.router.deviceCount(expected) < BackgroundLogins.sufficientHSMs else { return nearest }
        return nearest.union(view.router.nearest(ready.subtracting(expected)))
    }

    private func postLogin(to route: Int, of view: DirectoryView, at now: Instant) -> Probe? {
        let (number, deadline): (UInt64, Instant) = (nextRequestNumber(), now + CallLimits.login)
        guard
            var bytes = login.request(
                number: number, session: 0, deadlineMilliseconds: now.milliseconds(until: deadline))
        else { return nil }
        defer { bytes.wipe() }
        view.endpoints[route].needsLogout.store(true, ordering: .relaxed)
        guard
            let pending = try? transport.begin(
                bytes, over: view.routes[route], replyBytes: 1_024, connectBy: now, deadline: deadline)
        else { return nil }
        return Probe(pending: pending, number: number, sentAt: now, deadline: deadline)
    }

    /// Reads the replies that have arrived.
    private func collectLogins(_ state: inout BackgroundLogins.State, of view: DirectoryView, at now: Instant)
        -> (sent: EndpointSet, pending: EndpointSet)
    {
        var (sent, pending): (EndpointSet, EndpointSet) = (EndpointSet(), EndpointSet())
        for route in view.usable {
            let key: ObjectIdentifier = ObjectIdentifier(view.endpoints[route])
            switch state.routes[key] {
            case nil, .rejected?: break
            case .sent?: sent.insert(route)
            case .pending(let probe)?:
                let answer: HostAnswer? = transport.poll(probe.pending)
                if answer == nil, now < probe.deadline {
                    pending.insert(route)
                } else if case .reply(let reply)? = answer?.delivery(of: probe.number),
                    reply.returnValue == CKR.PIN_INCORRECT
                {
                    (state.routes[key], state.beginsAt) = (.rejected(at: now), nil)
                } else {
                    if answer == nil { transport.abandon(probe.pending) }
                    state.routes[key] = .sent
                    sent.insert(route)
                }
            }
        }
        return (sent, pending)
    }
}
