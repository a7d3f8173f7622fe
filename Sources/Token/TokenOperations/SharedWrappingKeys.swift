// A one-time wrapping key costs about half of the HSM requests of a replication. Application keys often come in series,
// so they share one for a short time: the source keeps it with its wrapped forms, and a destination keeps it unwrapped.
// Master keys and backups always get a key of their own.

import ClusterModel
import PKCS11
import Synchronization

/// The session keys that several replications use. One is given up after a pause, at its age limit, after any error
/// with it, when its handle is invalid, and when the token is full. The methods may be called from any thread.
package final class SharedWrappingKeys: Sendable {
    private struct Export: Hashable {
        var identity: [UInt8]
        var destination: TransportPublicKey
    }

    private struct Entry {
        var handle: ObjectHandle
        /// The form in which it has arrived; nil for a key that this token has generated.
        var received: [UInt8]?
        var wrapped: [TransportPublicKey: [UInt8]] = [:]
        var exports: Set<Export> = []
        var createdAt: ContinuousClock.Instant = .now
        var usedAt: ContinuousClock.Instant = .now
        var isRetired: Bool = false

        var isUsable: Bool {
            !isRetired && handle.isValid && .now - usedAt < pause && .now - createdAt < ageLimit
        }

        var isOutgoing: Bool { received == nil && isUsable }

        /// The margin lets a replication that has just taken the key finish.
        var isExpired: Bool { .now - usedAt >= pause * 2 }
    }

    private struct State {
        var entries: [Entry] = []
        /// The latest wrapping keys that have arrived, oldest first.
        var arrivals: [[UInt8]] = []
    }

    private static let pause: Duration = .seconds(4)
    private static let ageLimit: Duration = .seconds(60)
    /// Bounds the objects on the HSM, including those that wait for their destruction. It allows a key to and from each
    /// of four other HSMs.
    private static let entryLimit: Int = 8
    private static let arrivalLimit: Int = 16

    private let state: Mutex<State> = Mutex(State())

    /// The key for an export, and its form for that destination if it has one. A repeated export ends the key, because
    /// the first may have failed for a fault in it.
    func outgoing(for identity: [UInt8], to destination: TransportPublicKey) -> (ObjectHandle, [UInt8]?)? {
        state.withLock { state in
            // The first exports of a series run at the same time, and each generates a key for its destination.
            let known: Int? = state.entries.firstIndex { $0.isOutgoing && $0.wrapped[destination] != nil }
            guard let index = known ?? state.entries.firstIndex(where: \.isOutgoing) else { return nil }
            guard
                state.entries[index].exports.insert(Export(identity: identity, destination: destination))
                    .inserted
            else {
                state.entries[index].isRetired = true
                return nil
            }
            state.entries[index].usedAt = .now
            return (state.entries[index].handle, state.entries[index].wrapped[destination])
        }
    }

    /// Records a successful export. False if the key is not kept, so that the caller has to destroy it.
    @discardableResult
    func keep(
        _ key: ObjectHandle, as wrapped: [UInt8], for identity: [UInt8], to destination: TransportPublicKey
    )
        -> Bool
    {
        state.withLock { state in
            if !state.entries.contains(where: { $0.isOutgoing && $0.wrapped[destination] != nil }),
                !state.entries.contains(where: { $0.handle.isValid && $0.handle == key }),
                state.entries.count < Self.entryLimit
            {
                state.entries.append(Entry(handle: key))
            }
            guard let index = state.entries.firstIndex(where: { $0.handle.isValid && $0.handle == key })
            else {
                return false
            }
            state.entries[index].wrapped[destination] = wrapped
            state.entries[index].exports.insert(Export(identity: identity, destination: destination))
            return true
        }
    }

    func incoming(_ received: [UInt8]) -> ObjectHandle? {
        state.withLock { state in
            guard let index = state.entries.firstIndex(where: { $0.received == received && $0.isUsable })
            else {
                return nil
            }
            state.entries[index].usedAt = .now
            return state.entries[index].handle
        }
    }

    /// Records a successful import. False if the key is not kept, so that the caller has to destroy it.
    /// - Parameter isExpectedAgain: If false, the key is kept only once it has arrived twice.
    func keep(_ key: ObjectHandle, received: [UInt8], isExpectedAgain: Bool) -> Bool {
        state.withLock { state in
            guard isExpectedAgain || state.arrivals.contains(received) else {
                state.arrivals = state.arrivals.suffix(Self.arrivalLimit - 1) + [received]
                return false
            }
            guard state.entries.count < Self.entryLimit,
                !state.entries.contains(where: { $0.received == received && $0.isUsable })
            else { return false }
            state.entries.append(Entry(handle: key, received: received))
            return true
        }
    }

    /// Runs calls with a kept key. Nil if its handle has turned out to be invalid, so that the caller starts again.
    func using<Value>(_ key: ObjectHandle, _ body: () throws -> Value) throws -> Value? {
        do {
            return try body()
        } catch {
            state.withLock { state in
                for index in state.entries.indices where state.entries[index].handle == key {
                    state.entries[index].isRetired = true
                }
            }
            guard !key.isValid else { throw error }
            return nil
        }
    }

    package var hasExpiredKeys: Bool { state.withLock { $0.entries.contains(where: \.isExpired) } }

    package func destroyExpiredKeys(on token: Token) throws(PKCS11Error) {
        var session: Session = try token.openSession(readWrite: true)
        destroyKeys(in: &session, where: \.isExpired)
    }

    /// Makes room on the token. A replication that is using one of the keys starts again.
    func destroyAllKeys(in session: inout Session) { destroyKeys(in: &session) { _ in true } }

    /// A key that cannot be destroyed ends with the session that has created it.
    private func destroyKeys(in session: inout Session, where isDue: (Entry) -> Bool) {
        let due: [ObjectHandle] = state.withLock { state in
            let first: Int = state.entries.partition(by: isDue)
            defer { state.entries.removeSubrange(first...) }
            return state.entries[first...].map(\.handle)
        }
        for key in due { try? session.destroyObject(key) }
    }
}
