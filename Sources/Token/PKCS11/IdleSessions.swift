internal import RingLink

// A card system opens a session for each card. Opening and closing one on the HSM are two requests, so a session that
// ends empty is kept for the next card. It is kept only briefly, because an HSM limits its sessions and expires idle
// ones.

/// The open sessions of one token that nobody uses. They hold only discarded objects. A new login invalidates them.
final class IdleSessions: Sendable {
    private struct Entry {
        var state: SessionState
        var login: LoginPeriod
        var since: Int64

        var isFresh: Bool {
            !login.hasEnded && RingClock.now() - since < IdleSessions.lifetimeNanoseconds
        }
    }

    private static let limit: Int = 8
    private static let lifetimeNanoseconds: Int64 = 1_000_000_000

    /// The oldest first.
    private let entries: UnfairMutex<[Entry]> = UnfairMutex([])

    /// False if the caller has to close the session.
    func keep(_ state: SessionState, login: LoginPeriod) -> Bool {
        entries.withLock { entries in
            guard entries.count < Self.limit, state.isReusable, !login.hasEnded else { return false }
            entries.append(Entry(state: state, login: login, since: RingClock.now()))
            return true
        }
    }

    func take() -> SessionState? {
        entries.withLock { entries in
            entries.removeAll { !$0.state.isOpen }
            return entries.last?.isFresh == true ? entries.removeLast().state : nil
        }
    }

    func hasAny(onlyExpired: Bool) -> Bool {
        entries.withLock { $0.first.map { !onlyExpired || !$0.isFresh } ?? false }
    }

    /// Returns the sessions that the caller has to close.
    func remove(onlyExpired: Bool) -> [SessionState] {
        entries.withLock { entries in
            let count: Int = onlyExpired ? entries.prefix { !$0.isFresh }.count : entries.count
            defer { entries.removeFirst(count) }
            return entries.prefix(count).map(\.state)
        }
    }
}

extension Token {
    /// A read-write session for session objects, which may have served this purpose before. It must be used for no
    /// multi-part operation.
    package func openPooledSession() throws(PKCS11Error) -> Session {
        let registry: HandleRegistry = module.registry(ofSlot: slotID)
        let login: LoginPeriod = registry.login
        var session: Session
        if let state = registry.idleSessions.take() {
            session = Session(self, registry, state)
        } else {
            session = try openSession(readWrite: true)
        }
        session.pooledDuring = login
        return session
    }

    package func hasIdleSessions(onlyExpired: Bool) -> Bool {
        module.registry(ofSlot: slotID).idleSessions.hasAny(onlyExpired: onlyExpired)
    }

    /// See `HandleRegistry.isFull`.
    package var isFull: Bool { module.registry(ofSlot: slotID).isFull }

    /// Returns whether there were any.
    @discardableResult
    package func closeIdleSessions(onlyExpired: Bool) -> Bool {
        let registry: HandleRegistry = module.registry(ofSlot: slotID)
        let states: [SessionState] = registry.idleSessions.remove(onlyExpired: onlyExpired)
        for state in states { _ = Session(self, registry, state) }
        return !states.isEmpty
    }
}
