// A module that has lost a session may give its handle to the next one. Calls through the old handle would then
// continue another thread's operation, or close its session. Every call in a session therefore passes through here.

internal import CP11Kit
internal import RingLink
import Synchronization

/// Whether a session handle still names its session.
final class SessionState: Sendable {
    /// An object whose handle the latest call has verified.
    private struct Verification {
        var record: ObjectRecord
        var time: Int64
    }

    /// A verification counts as immediately preceding for this long, which excludes a thread that was suspended.
    private static let recentNanoseconds: Int64 = 5_000_000

    let handle: CK_SESSION_HANDLE
    let wasClosed = Atomic(false)
    private let open = Atomic(true)
    /// The records of the session objects that it has created: those in use, and those that await their destruction.
    private let objects: Mutex<(used: Set<ObjectIdentifier>, discarded: [ObjectHandle])> = Mutex(([], []))
    /// A call has failed, and may have left an object or an operation behind.
    private let hasFailed: Atomic<Bool> = Atomic(false)
    /// Locked during each call, so that the handle cannot change its holder meanwhile.
    private let latest = UnfairMutex<Verification?>(nil)
    /// See `SessionTurn`.
    let borrowers = UnfairMutex(())
    /// The functions that have begun borrowers' multi-part operations. A module might let another call replace one.
    private let claims = UnfairMutex<Set<Function>>([])

    init(_ handle: CK_SESSION_HANDLE) { self.handle = handle }

    var isOpen: Bool { open.load(ordering: .sequentiallyConsistent) }

    /// Whether it is certain to be as good as a new session, apart from discarded objects.
    var isReusable: Bool {
        isOpen && objects.withLock { $0.used.isEmpty } && !hasFailed.load(ordering: .sequentiallyConsistent)
    }

    func noteCreated(_ record: ObjectRecord) {
        objects.withLock { _ = $0.used.insert(ObjectIdentifier(record)) }
    }
    func noteDestroyed(_ record: ObjectRecord) {
        objects.withLock { _ = $0.used.remove(ObjectIdentifier(record)) }
    }

    var hasDiscarded: Bool { objects.withLock { !$0.discarded.isEmpty } }

    /// Returns the number of discarded objects, and whether the session has no others.
    func discard(_ object: ObjectHandle) -> (count: Int, isAlone: Bool) {
        objects.withLock { objects in
            if let record = object.record, objects.used.remove(ObjectIdentifier(record)) != nil {
                objects.discarded.append(object)
            }
            return (objects.discarded.count, objects.used.isEmpty)
        }
    }

    /// Call also when the session ends, because the objects refer to it.
    @discardableResult
    func takeDiscarded() -> [ObjectHandle] { objects.withLock { exchange(&$0.discarded, with: []) } }

    /// Makes a call, unless the session has ended.
    func perform<Value>(_ function: Function, _ call: () throws(PKCS11Error) -> Value) throws(PKCS11Error)
        -> Value
    {
        try latest.withLock { latest throws(PKCS11Error) in
            latest = nil
            guard isOpen else { throw PKCS11Error(function, .sessionHandleInvalid) }
            guard claims.withLock({ !$0.contains(function) }) else {
                throw PKCS11Error(function, .operationActive)
            }
            // The session's objects must be invalid before the module can reuse their handles.
            if function == .closeSession { open.store(false, ordering: .sequentiallyConsistent) }
            do throws(PKCS11Error) {
                return try call()
            } catch {
                if function != .getAttributeValue { hasFailed.store(true, ordering: .sequentiallyConsistent) }
                if error.returnValue == .sessionHandleInvalid || error.returnValue == .sessionClosed {
                    open.store(false, ordering: .sequentiallyConsistent)
                }
                throw error
            }
        }
    }

    /// Ends the session without a call, after any call in progress. True if it was open.
    func invalidate() -> Bool {
        takeDiscarded()
        return latest.withLock { latest in
            latest = nil
            return open.exchange(false, ordering: .sequentiallyConsistent)
        }
    }

    func claim(_ function: Function) { claims.withLock { _ = $0.insert(function) } }
    func release(_ function: Function) { claims.withLock { _ = $0.remove(function) } }

    func noteVerified(_ record: ObjectRecord) {
        latest.withLock { $0 = isOpen ? Verification(record: record, time: RingClock.now()) : nil }
    }

    func hasJustVerified(_ record: ObjectRecord) -> Bool {
        latest.withLock { latest in
            latest.map { $0.record === record && RingClock.now() - $0.time < Self.recentNanoseconds } ?? false
        }
    }
}
