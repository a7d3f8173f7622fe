// Searching a token (PKCS#11 v2.40 §5.7, C_FindObjectsInit, C_FindObjects, C_FindObjectsFinal).

internal import CP11Kit

extension Session {
    /// The attributes that tell keys and certificates apart.
    package static var keyIdentity: [SizedAttribute] {
        [
            (AttributeKey<Bool>.token.type, 1),
            (AttributeKey<ObjectClass>.objectClass.type, MemoryLayout<UInt>.size),
            (AttributeKey<[UInt8]>.id.type, 256), (AttributeKey<String>.label.type, 256),
        ]
    }

    /// The token objects that match `template`, with handles that are verified at each use.
    ///
    /// An object can be replaced between the search and the reading of its identity. The search is then repeated,
    /// because a missing result would mean that there is no such key. Labels are left to the caller to compare: some
    /// HSMs decorate them.
    /// - Parameters:
    ///   - readsOwnObjects: If false, an object that this process has created with the wanted CKA_ID is not read. Its
    ///     handle then has no label, and is verified by the attributes of `template`.
    ///   - identity: Reads the attributes that tell the objects apart.
    package mutating func findTokenObjects(
        matching template: Template, limit: Int, readsOwnObjects: Bool = true,
        identity: (inout Session, ObjectHandle) throws(PKCS11Error) -> Template = {
            session, object throws(PKCS11Error) in
            try session.attributes(of: object, sized: Session.keyIdentity)
        }
    ) throws(PKCS11Error) -> [ObjectHandle] {
        if let substitutes = try substitutes(matching: template) { return substitutes }
        var template = template
        template[.token] = true
        var expected = template
        expected.attributes.removeAll { one in !Self.keyIdentity.contains { $0.type == one.type } }
        expected[.label] = nil
        var previous: Set<ObjectHandle>?
        for _ in 0..<Limits.searchAttempts {
            let login = registry.login
            let found = try findObjects(matching: template, limit: limit)
            var matching: [ObjectHandle] = []
            for object in found {
                if !readsOwnObjects, let own = registry.created(object.rawValue, as: expected) {
                    matching.append(own)
                    continue
                }
                do {
                    let values = try identity(&self, object)
                    guard values.includes(expected) else { continue }
                    matching.append(registry.add(found: object.rawValue, identity: values, login: login))
                } catch {
                    guard error.isInvalidHandle else { throw error }
                }
            }
            // A module that matches loosely returns the same handles again.
            if matching.count == found.count || previous == Set(found) { return matching }
            previous = Set(found)
        }
        throw PKCS11Error(.findObjects, .objectHandleInvalid)
    }

    /// The objects whose attributes equal those of `template`, at most `limit`, in the module's order. Private
    /// objects are found only when the user is logged in. The handles are not verified.
    package mutating func findObjects(
        matching template: Template, limit: Int = Limits.foundObjects, batch: Int = Limits.findBatch
    ) throws(PKCS11Error) -> [ObjectHandle] {
        let handle = handle
        try call(.findObjectsInit, module.functions.pointee.C_FindObjectsInit, isListing: true) {
            entry in
            template.withCKAttributes { entry(handle, $0, $1) }
        }
        let found: [ObjectHandle]
        do {
            found = try collect(limit: limit, batch: batch)
        } catch {
            // The first error is the one to report; a search left open would block the next.
            try? call(.findObjectsFinal, module.functions.pointee.C_FindObjectsFinal) { $0(handle) }
            throw error
        }
        try call(.findObjectsFinal, module.functions.pointee.C_FindObjectsFinal) { $0(handle) }
        return found
    }

    private mutating func collect(limit: Int, batch size: Int) throws(PKCS11Error) -> [ObjectHandle] {
        let handle = handle
        var found: [ObjectHandle] = []
        while found.count < limit {
            var batch = [CK_OBJECT_HANDLE](repeating: 0, count: min(size, limit - found.count))
            var count: CK_ULONG = 0
            try call(.findObjects, module.functions.pointee.C_FindObjects) { entry in
                batch.withUnsafeMutableBufferPointer {
                    entry(handle, $0.baseAddress, CK_ULONG($0.count), &count)
                }
            }
            guard count <= batch.count else { throw PKCS11Error(.findObjects, .answerOutOfBounds) }
            guard count > 0 else { break }
            found += batch.prefix(Int(count)).map { ObjectHandle($0) }
        }
        return found
    }
}
