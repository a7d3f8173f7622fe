// An object handle is only a number, which a module may give to another object as soon as the first one is gone
// (PKCS#11 v2.40 §3.4). `ObjectHandle` therefore also carries what is needed to tell whether it still names its object.

internal import CP11Kit
import Synchronization

/// The module's number for an object. Two processes, or two runs, see different handles for the same key.
package struct ObjectHandle: Hashable, Sendable {
    let rawValue: CK_OBJECT_HANDLE
    /// The attributes that the object must have for the handle to be its handle. Empty if the handle is not verified.
    package let identity: Template
    /// Nil if the handle is not verified.
    let record: ObjectRecord?
    /// Known if this process has created the object. It is not part of the record, because a search can reuse that for
    /// another object that has taken the number.
    private let createdShape: ObjectShape?
    /// See `deferringVerification`.
    private(set) var defersVerification: Bool = false
    /// Set if the verification also has to show the key's value.
    package var binding: ValueBinding?

    init(
        _ rawValue: CK_OBJECT_HANDLE, identity: Template = Template(), record: ObjectRecord? = nil,
        shape: ObjectShape? = nil
    ) {
        createdShape = shape
        self.rawValue = rawValue
        self.identity = identity
        self.record = record
    }

    /// An unverified handle.
    package init(number: UInt) { self.init(number) }

    package var number: UInt { rawValue }

    /// A handle whose successful calls are not verified. Before the caller uses their results, it must either prove
    /// that this key has computed them, or call `Session.verifyDeferred`.
    package var deferringVerification: ObjectHandle {
        var handle: ObjectHandle = self
        handle.defersVerification = true
        return handle
    }

    /// False if this process knows that the handle no longer names its object. True proves nothing.
    package var isValid: Bool { record?.isPresent ?? true }

    package var shape: ObjectShape { createdShape ?? ObjectShape(identity) }

    /// False for a session object, even if the token has stored it.
    var isTokenObject: Bool { identity[.token] == true && record?.owner == nil }

    package static func == (left: ObjectHandle, right: ObjectHandle) -> Bool {
        left.rawValue == right.rawValue
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(rawValue) }
}

/// What this process knows about one object, shared by all copies of its handle.
final class ObjectRecord: Sendable {
    enum State: UInt8, AtomicRepresentable {
        case present
        /// The object is gone, and its handle has not been seen on another one.
        case absent
        /// The handle names another object.
        case reassigned
    }

    let login: LoginPeriod
    /// The session that a session object ends with; nil for a token object.
    let owner: SessionState?
    /// Set for a session object that has been renamed.
    let alias: TemporaryAlias?
    let knownBlock: Mutex<KnownBlock?> = Mutex(nil)
    /// The verification of the key that it was derived from, until that has passed.
    let baseVerification: Mutex<VerificationQueue.Read?> = Mutex(nil)
    /// It has no name on the token that a later object could need; see DiscardedObjects.swift.
    let mayLinger: Atomic<Bool> = Atomic(false)
    private let state = Atomic(State.present)

    init(login: LoginPeriod, owner: SessionState?, alias: TemporaryAlias? = nil) {
        self.alias = alias
        self.login = login
        self.owner = owner
    }

    /// Whether it is a session object that the token may have stored.
    var mayBeStored: Bool { alias?.name != nil }

    var isPresent: Bool {
        state.load(ordering: .sequentiallyConsistent) == .present && !login.hasEnded && owner?.isOpen != false
    }

    /// Whether the handle may name another object by now.
    var mayBeReassigned: Bool {
        state.load(ordering: .sequentiallyConsistent) == .reassigned || login.hasEnded
    }

    func markAbsent() { change(from: .present, to: .absent) }
    func markPresent() { change(from: .absent, to: .present) }
    func markReassigned() { state.store(.reassigned, ordering: .sequentiallyConsistent) }

    private func change(from old: State, to new: State) {
        _ = state.compareExchange(expected: old, desired: new, ordering: .sequentiallyConsistent)
    }
}

/// The time from one C_Login to the next. A logout invalidates the handles of private objects for good.
final class LoginPeriod: Sendable {
    private let ended = Atomic(false)

    var hasEnded: Bool { ended.load(ordering: .sequentiallyConsistent) }
    func end() { ended.store(true, ordering: .sequentiallyConsistent) }
}
