// The identity of a handle names an object, but says nothing about its value. That suffices for the cluster's own
// objects. Another application can replace its key at any time with one that has the same name and the same handle.

import Synchronization

/// Ties the copies of a handle to the value that its key had when the binding was made.
package final class ValueBinding: Sendable {
    /// Whether the key behind an unverified handle still has that value. The session has no operation in progress.
    package typealias Proof = @Sendable (consuming Session, ObjectHandle) throws(PKCS11Error) -> Bool

    /// Nil if an attribute of the handle's identity shows the value.
    private let proof: Proof?
    /// Not that of the object's record, which the handles of a later key with the same name share.
    let knownBlock: Mutex<KnownBlock?> = Mutex(nil)

    package init(proof: Proof?) { self.proof = proof }

    /// Call after the calls that are to be verified.
    func holds(for object: ObjectHandle, in session: borrowing Session) throws(PKCS11Error) -> Bool {
        guard let proof else { return true }
        let key: ObjectHandle = ObjectHandle(object.rawValue, identity: object.identity)
        do {
            guard session.operationKeys.isEmpty, !session.registry.hidesSessionObjects else {
                return try proof(session.token.openPooledSession(), key)
            }
            return try proof(session.borrowed(), key)
        } catch {
            // Under the name of its own function, the error would be taken for that of the caller's operation.
            throw PKCS11Error(.getAttributeValue, error.returnValue)
        }
    }
}
