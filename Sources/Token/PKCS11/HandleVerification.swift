// Another process can destroy an object, and a module can reconnect, without this process being told. The handle may
// then name another key, and the module computes with it and returns CKR_OK. So a result counts only if the handle
// still has its object's identity after the call. A check before the call would leave a gap, and some modules look the
// key up again at each step. Calls that cannot be undone are checked before instead.

import Synchronization

extension Session {
    /// Errors after which the session cannot verify anything, and which say nothing about a key or an input.
    static let inconclusive: Set<ReturnValue> = [
        .sessionHandleInvalid, .sessionClosed, .deviceRemoved, .tokenNotPresent, .userNotLoggedIn,
        .bufferTooSmall, .answerOutOfBounds,
    ]

    private static var stale: PKCS11Error { PKCS11Error(.getAttributeValue, .objectHandleInvalid) }

    /// Runs calls that compute with `objects`. Throws CKR_OBJECT_HANDLE_INVALID in place of their result or error if
    /// one of the handles no longer names its object.
    /// - Parameters:
    ///   - mayBeDestroyed: Accepts a handle that names no object. Most modules complete an operation whose key is
    ///     destroyed after it has begun.
    ///   - discard: Undoes a result that does not count.
    func using<Value>(
        _ objects: [ObjectHandle], mayBeDestroyed: Bool = false, discard: (inout Value) -> Void = { _ in },
        _ body: () throws(PKCS11Error) -> Value
    ) throws(PKCS11Error) -> Value {
        for object in objects { try requireValid(object, mayBeDestroyed: mayBeDestroyed) }
        var value: Value
        do {
            value = try body()
        } catch {
            guard !Self.inconclusive.contains(error.returnValue) else { throw error }
            let failure = error
            do throws(PKCS11Error) {
                try verify(objects, mayBeDestroyed: mayBeDestroyed)
            } catch {
                throw failure.isInvalidHandle ? failure : error
            }
            throw failure
        }
        do {
            let defers: Bool = objects.contains(where: \.defersVerification)
            try verify(
                defers ? objects.filter { !$0.defersVerification } : objects, mayBeDestroyed: mayBeDestroyed)
        } catch {
            discard(&value)
            throw error
        }
        return value
    }

    /// Verifies the calls that have been made with `deferringVerification`.
    package func verifyDeferred(_ object: ObjectHandle) throws(PKCS11Error) { try verify([object]) }

    /// Throws if the object has been derived from another key than the intended one, or if that is not known. Every
    /// result of the object waits for this.
    package func awaitBase(of object: ObjectHandle) throws(PKCS11Error) {
        guard let record = object.record, let read = record.baseVerification.withLock({ $0 }) else { return }
        guard !registry.verifications.hasPassed(read) else {
            return record.baseVerification.withLock { $0 = nil }
        }
        try? destroy(object)
        record.markAbsent()
        throw Self.stale
    }

    /// Call before changing or destroying an object.
    func verifyBeforeChange(_ object: ObjectHandle) throws(PKCS11Error) {
        try requireValid(object)
        guard let record = object.record, !state.hasJustVerified(record) else { return }
        try readIdentity(of: object)
    }

    /// Reads attributes together with the object's identity, which costs no further call.
    func readVerified(_ object: ObjectHandle, _ wanted: [SizedAttribute], needsAll: Bool = false)
        throws(PKCS11Error) -> Template
    {
        guard object.record != nil else { return try readValues(object, wanted, needsAll: needsAll) }
        try requireValid(object)
        let identity = object.verifiedAttributes
        var values: Template
        do {
            // The identity comes first, because some modules stop at an attribute that they do not reveal.
            values = try readValues(
                object, identity + wanted.filter { one in !identity.contains { $0.type == one.type } },
                needsAll: needsAll)
        } catch {
            try verify([object])
            throw error
        }
        do {
            try compare(values, with: object)
            try awaitBase(of: object)
        } catch {
            values.wipe()
            throw error
        }
        values.attributes.removeAll { one in !wanted.contains { $0.type == one.type } }
        object.record?.alias?.apply(to: &values)
        return values
    }

    func requireValid(_ object: ObjectHandle, mayBeDestroyed: Bool = false) throws(PKCS11Error) {
        guard let record = object.record else { return }
        guard mayBeDestroyed ? !record.mayBeReassigned : record.isPresent else { throw Self.stale }
    }

    private func verify(_ objects: [ObjectHandle], mayBeDestroyed: Bool = false) throws(PKCS11Error) {
        let queue: VerificationQueue = registry.verifications
        if registry.isDistant, !mayBeDestroyed, objects.allSatisfy(registry.isSeenByAllSessions) {
            let begun: [VerificationQueue.Read?] =
                objects.dropLast().map { queue.begin($0, on: token) } + [nil]
            // The caller's own read comes first, so that it overlaps those of the helpers.
            for (object, read) in zip(objects, begun).sorted(by: { $0.1 == nil && $1.1 != nil }) {
                try queue.verify(object, begun: read) { () throws(PKCS11Error) in try readIdentity(of: object)
                }
                try requireValid(object)
            }
        } else {
            for object in objects { try readIdentity(of: object, mayBeDestroyed: mayBeDestroyed) }
        }
        for object in objects { try awaitBase(of: object) }
    }

    /// The verification itself, in this session.
    func readIdentity(of object: ObjectHandle, mayBeDestroyed: Bool = false) throws(PKCS11Error) {
        guard let record = object.record else { return }
        let values: Template
        do {
            values = try readValues(object, object.verifiedAttributes)
        } catch {
            if error.isInvalidHandle {
                if detectHiding(of: object) { throw Self.stale }
                record.markAbsent()
                return try requireValid(object, mayBeDestroyed: mayBeDestroyed)
            }
            if error.returnValue == .bufferTooSmall || error.returnValue == .answerOutOfBounds {
                return try compare(Template(), with: object)
            }
            // Modules report a destroyed object in many ways, and a token object can be found again.
            if record.owner == nil, !Self.inconclusive.contains(error.returnValue) { record.markAbsent() }
            throw error
        }
        try compare(values, with: object, mayBeDestroyed: mayBeDestroyed)
        guard try object.binding?.holds(for: object, in: self) != false else { throw reassign(object) }
    }

    private func reassign(_ object: ObjectHandle) -> PKCS11Error {
        object.record?.markReassigned()
        registry.noteChange(of: object)
        return Self.stale
    }

    private func compare(_ values: Template, with object: ObjectHandle, mayBeDestroyed: Bool = false)
        throws(PKCS11Error)
    {
        guard let record = object.record else { return }
        guard values.includes(object.identity), record.alias?.tag?.isContradicted(by: values) != true else {
            throw reassign(object)
        }
        // Whatever responds for a destroyed session object is another one, even if neither has a tag.
        try requireValid(object, mayBeDestroyed: mayBeDestroyed && record.owner == nil)
        if let owner = record.owner, owner !== state, !record.mayBeStored,
            registry.visibility.load(ordering: .relaxed) == .unknown
        {
            registry.visibility.store(.shared, ordering: .relaxed)
        }
        state.noteVerified(record)
    }
}

extension HandleRegistry {
    fileprivate func isSeenByAllSessions(_ object: ObjectHandle) -> Bool {
        object.record.map { $0.owner == nil || visibility.load(ordering: .relaxed) == .shared } ?? false
    }
}

extension PKCS11Error {
    /// The handle of a key or another object names nothing, or no longer what it did.
    package var isInvalidHandle: Bool {
        returnValue == .objectHandleInvalid || returnValue == .keyHandleInvalid
    }
}

extension ObjectHandle {
    fileprivate var verifiedAttributes: [SizedAttribute] {
        let sized: [SizedAttribute] = identity.attributes.map { ($0.type, $0.bytes.count) }
        guard record?.alias?.tag != nil, identity[.label] == nil else { return sized }
        return sized + [SessionTag.attribute]
    }
}
