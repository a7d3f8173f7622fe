// The owner of the session and object handles of one token. Every handle that the module returns is entered here, so
// when the module gives a number out again, its previous holder is invalidated before the new one can use it. Changes
// that this process does not see are caught by HandleVerification.swift.

internal import CP11Kit
internal import RingLink
import Synchronization

/// The handles of one token that are in use. The methods may be called from any thread.
package final class HandleRegistry: Sendable {
    private struct Entry {
        var record: ObjectRecord
        var identity: Template
    }

    private struct State {
        var sessions: [CK_SESSION_HANDLE: SessionState] = [:]
        var objects: [CK_OBJECT_HANDLE: Entry] = [:]
        var sweepAt = HandleRegistry.firstSweep
        var login = LoginPeriod()
        /// Nil if any handle may have changed.
        var changed: Set<UInt>? = []
        /// Whether the token accepts a `SessionTag` in such a template. Valid until the module is unloaded.
        var acceptsTag: [Creation.Kind: Bool] = [:]

        mutating func enter(_ handle: CK_OBJECT_HANDLE, _ entry: Entry) {
            objects.updateValue(entry, forKey: handle)?.record.markReassigned()
            guard objects.count >= sweepAt else { return }
            // Records without a holder have nobody to invalidate.
            for handle in Array(objects.keys) {
                guard var entry = objects.removeValue(forKey: handle) else { continue }
                if !isKnownUniquelyReferenced(&entry.record) { objects[handle] = entry }
            }
            sweepAt = max(HandleRegistry.firstSweep, 2 * objects.count)
        }

        mutating func noteChange(_ handle: CK_OBJECT_HANDLE) {
            changed?.insert(handle)
            if changed?.count ?? 0 > Limits.foundObjects { changed = nil }
        }
    }

    /// Whether sessions can use each other's session objects.
    enum Visibility: UInt8, AtomicRepresentable {
        case unknown, shared, hidden
    }

    private static let firstSweep = 1_024
    private static let fullMilliseconds: Int64 = 60_000

    /// Whether object handles are tracked and verified. Session handles always are.
    let verifiesObjects: Bool
    private let state = UnfairMutex(State())
    let temporaries: StoredTemporaries
    let idleSessions: IdleSessions = IdleSessions()
    let verifications: VerificationQueue = VerificationQueue()
    /// Until this time of `ModuleCalls`, the token counts as short of room for objects.
    private let fullUntil: Atomic<Int64> = Atomic(.min)
    /// By whether an object is a token object; see `Session.respectsRoom`.
    let respectsRoom: Mutex<[Bool: Bool]> = Mutex([:])
    /// Settled by the first such use, until the module is unloaded.
    let visibility: Atomic<Visibility> = Atomic(.unknown)

    package var hidesSessionObjects: Bool { visibility.load(ordering: .relaxed) == .hidden }

    /// Whether each request takes a round trip.
    package var isDistant: Bool { verifications.times.isDistant }

    /// Whether the token has recently had no room for an object.
    package var isFull: Bool { ModuleCalls.now() < fullUntil.load(ordering: .relaxed) }

    /// See DiscardedObjects.swift.
    package var allowsLingering: Bool { isDistant && !hidesSessionObjects && !isFull }

    func noteFull() { fullUntil.store(ModuleCalls.now() + Self.fullMilliseconds, ordering: .relaxed) }

    init(verifiesObjects: Bool, journal: String? = nil) {
        self.verifiesObjects = verifiesObjects
        temporaries = StoredTemporaries(journal: journal)
    }

    /// The handles of token objects that this process has created, modified, destroyed or found reassigned since the
    /// last call. Nil if any handle may have changed.
    package func takeChanges() -> Set<UInt>? { state.withLock { exchange(&$0.changed, with: []) } }

    // MARK: Sessions

    /// Enters a new session. False if its handle belonged to a session that the module has lost. That one is now
    /// invalid, but its holder may have started an operation in the new session.
    func add(_ session: SessionState) -> Bool {
        state.withLock { $0.sessions.updateValue(session, forKey: session.handle) }?.invalidate() != true
    }

    func remove(_ session: SessionState) {
        state.withLock { if $0.sessions[session.handle] === session { $0.sessions[session.handle] = nil } }
    }

    // MARK: Objects

    /// Read before the call that returns a handle, so that a login during that call invalidates the handle.
    var login: LoginPeriod { state.withLock { $0.login } }

    func invalidateObjects() {
        state.withLock { state in
            state.login.end()
            (state.login, state.objects, state.changed) = (LoginPeriod(), [:], nil)
        }
    }

    func acceptsTag(_ kind: Creation.Kind) -> Bool? { state.withLock { $0.acceptsTag[kind] } }

    func noteTag(of kind: Creation.Kind, isAccepted: Bool) {
        state.withLock { $0.acceptsTag[kind] = isAccepted || $0.acceptsTag[kind] == true }
    }

    /// Enters an object that this process has created.
    func add(created handle: CK_OBJECT_HANDLE, identity: Template, shape: ObjectShape, record: ObjectRecord)
        -> ObjectHandle
    {
        record.owner?.noteCreated(record)
        state.withLock { state in
            state.enter(handle, Entry(record: record, identity: identity))
            if record.owner == nil { state.noteChange(handle) }
        }
        return ObjectHandle(handle, identity: identity, record: record, shape: shape)
    }

    /// Enters a token object whose identity has just been read.
    func add(found handle: CK_OBJECT_HANDLE, identity: Template, login: LoginPeriod) -> ObjectHandle {
        let record = state.withLock { state in
            if let known = state.objects[handle] {
                if known.record.owner == nil, !known.record.mayBeReassigned,
                    !known.identity.contradicts(identity)
                {
                    state.objects[handle]?.identity = identity
                    known.record.markPresent()
                    return known.record
                }
                state.noteChange(handle)
            }
            let record = ObjectRecord(login: login, owner: nil)
            state.enter(handle, Entry(record: record, identity: identity))
            return record
        }
        return ObjectHandle(handle, identity: identity, record: record)
    }

    /// The handle of a token object that this process has created with the CKA_ID of `identity`, and not read since.
    func created(_ handle: CK_OBJECT_HANDLE, as identity: Template) -> ObjectHandle? {
        guard let known = state.withLock({ $0.objects[handle] }), known.record.owner == nil,
            known.record.isPresent, known.identity[.id] != nil, identity.includes(known.identity)
        else { return nil }
        return ObjectHandle(handle, identity: identity, record: known.record)
    }

    func noteChange(of object: ObjectHandle) {
        guard verifiesObjects, object.record?.owner == nil else { return }
        state.withLock { $0.noteChange(object.rawValue) }
    }
}

extension Template {
    /// Whether an attribute has different values in the two templates.
    fileprivate func contradicts(_ other: Template) -> Bool {
        attributes.contains { one in other.attributes.contains { $0.type == one.type && !$0.equals(one) } }
    }

    /// Whether this template has every attribute of `other`, with the same value.
    func includes(_ other: Template) -> Bool {
        other.attributes.allSatisfy { wanted in attributes.contains(where: wanted.equals) }
    }
}

extension Template.Attribute {
    fileprivate func equals(_ other: Self) -> Bool {
        // Any value but zero is CK_TRUE.
        self == other
            || type == other.type && type == AttributeKey<Bool>.token.type
                && Bool(attributeBytes: bytes) == Bool(attributeBytes: other.bytes)
    }
}
