import PKCS11
import RingLink

// Idle sessions and discarded session keys are kept only for the next transaction. If none follows, they are removed
// on a thread of their own, because that calls the module.

/// Bounds how many sessions hold discarded keys, and for how long.
final class SessionCleanup: Sendable {
    /// A session of an application. It is named and not held, so that it can end at any time.
    struct Owner: Hashable {
        var client: ObjectIdentifier
        var session: UInt64
    }

    private static let sessionLimit: Int = 16
    private static let lifetimeNanoseconds: Int64 = 250_000_000

    /// The sessions with discarded keys, and when each has discarded the latest.
    private let owners: UnfairMutex<[Owner: Int64]> = UnfairMutex([:])
    private let task: SingleTask = SingleTask()

    /// False if too many sessions hold discarded keys, so that this one has to destroy them now.
    func admit(_ owner: Owner) -> Bool {
        owners.withLock { owners in
            guard owners.count < Self.sessionLimit || owners[owner] != nil else { return false }
            owners[owner] = RingClock.now()
            return true
        }
    }

    /// The session has ended.
    func forget(_ owner: Owner) { owners.withLock { $0[owner] = nil } }

    /// Call regularly, and when the token has had no room for an object.
    func start(on token: Token, of clients: DataClients) {
        let isFull: Bool = token.isFull
        let limit: Int64 = isFull ? .max : RingClock.now() - Self.lifetimeNanoseconds
        guard
            token.hasIdleSessions(onlyExpired: !isFull)
                || owners.withLock({ $0.values.contains { $0 <= limit } })
        else { return }
        task.start { [self] in
            token.closeIdleSessions(onlyExpired: !isFull)
            let due: [Owner] = owners.withLock { owners in
                defer { owners = owners.filter { $0.value > limit } }
                return owners.filter { $0.value <= limit }.map(\.key)
            }
            for client in due.isEmpty ? [] : clients.all {
                for owner in due where owner.client == ObjectIdentifier(client) {
                    client.existingOwner(owner.session)?.look { $0.session.destroyDiscarded() }
                }
            }
            return true
        }
    }
}
