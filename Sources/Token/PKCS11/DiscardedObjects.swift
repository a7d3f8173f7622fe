import Synchronization

// Destroying a session object takes two requests, because its handle must be verified first. Closing a session destroys
// all of its objects with one request, and cannot reach any other object. On a distant HSM, objects that nobody needs
// therefore stay until there are a few of them, and their session is then replaced.

extension Session {
    /// A session that has no other objects is replaced at this number.
    private static let replacementCount: Int = 4
    /// Beside other objects, they are destroyed one by one at this number.
    private static let discardedLimit: Int = 8

    /// Whether waiting saves a round trip, and no later object can need this one's name or room.
    package func mayPostponeDestruction(of object: ObjectHandle) -> Bool {
        guard let record = object.record else { return false }
        return record.owner === state && record.mayLinger.load(ordering: .relaxed) && !isBorrowed
            && registry.allowsLingering
    }

    /// Destroys a session object now or later. The caller must never use it again, and must call `destroyDiscarded` or
    /// end the session soon if this returns true.
    package mutating func discard(_ object: ObjectHandle) throws(PKCS11Error) -> Bool {
        guard mayPostponeDestruction(of: object) else {
            try destroyObject(object)
            return false
        }
        try requireValid(object)
        let (count, isAlone): (Int, Bool) = state.discard(object)
        guard count >= (isAlone ? Self.replacementCount : Self.discardedLimit) else { return true }
        guard isAlone, var replacement = try? token.openSession(readWrite: true) else {
            destroyDiscarded()
            return false
        }
        replacement.pooledDuring = pooledDuring.take()
        self = replacement
        return false
    }

    package var hasDiscarded: Bool { state.hasDiscarded }

    /// An object that cannot be destroyed now ends with the session.
    package func destroyDiscarded() {
        for object in state.takeDiscarded() { try? destroy(object) }
    }
}
