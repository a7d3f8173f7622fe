internal import CP11Kit
import Synchronization

// Every call that creates objects passes through here. Some HSMs, such as NetHSM, store a key whatever CKA_TOKEN says.
// Each kind of session object is therefore read back until the token has once created it as requested. An object that
// is stored instead gets a random name, by which it is verified and destroyed; see StoredTemporaries.swift.

/// One call that creates an object or a pair.
struct Creation {
    /// What a token treats alike.
    struct Kind: Hashable {
        var function: Function
        var shape: ObjectShape
    }

    var function: Function
    var templates: [Template]
    /// One for each template.
    var shapes: [ObjectShape]
    /// The object whose attributes complete the template of a copy.
    var original: ObjectHandle?

    var kind: Kind { Kind(function: function, shape: shapes[0]) }

    func isTokenObject(_ template: Template) -> Bool { template[.token] ?? original?.isTokenObject ?? false }
}

extension Session {
    typealias CreatingCall = ([Template]) throws(PKCS11Error) -> [CK_OBJECT_HANDLE]

    /// Runs a call that creates one object from `sources`, and enters its handle.
    func creating(
        _ template: Template, by function: Function, from sources: [ObjectHandle] = [],
        _ body: (Template, inout CK_OBJECT_HANDLE) throws(PKCS11Error) -> Void
    ) throws(PKCS11Error) -> ObjectHandle {
        let original: ObjectHandle? = function == .copyObject ? sources.first : nil
        var shape: ObjectShape = original?.shape ?? ObjectShape(template)
        if function == .generateKey || function == .deriveKey {
            shape.objectClass = shape.objectClass ?? .secretKey
        }
        let creation: Creation = Creation(
            function: function, templates: [template], shapes: [shape], original: original)
        return try using(sources, discard: { try? destroy($0) }) { () throws(PKCS11Error) in
            try create(creation) { templates throws(PKCS11Error) in
                var handle: CK_OBJECT_HANDLE = 0
                try body(templates[0], &handle)
                return [handle]
            }[0]
        }
    }

    func mayStore(_ template: Template) -> Bool {
        template[.token] == true || registry.temporaries.areExpected
    }

    func create(_ creation: Creation, _ call: CreatingCall) throws(PKCS11Error) -> [ObjectHandle] {
        guard let journal else {
            do {
                return try createAndConfirm(creation, call)
            } catch {
                if error.returnValue == .deviceMemory { registry.noteFull() }
                throw error
            }
        }
        var creation: Creation = creation
        for index in creation.templates.indices
        where creation.templates[index][.token] == true && journal.substitutes(creation.templates[index]) {
            creation.templates[index][.token] = false
        }
        let made: [ObjectHandle] = try createAndConfirm(creation, call)
        for (object, template) in zip(made, creation.templates) { journal.note(object, template) }
        return made
    }

    private func createAndConfirm(_ creation: Creation, _ call: CreatingCall) throws(PKCS11Error)
        -> [ObjectHandle]
    {
        guard registry.verifiesObjects else { return try call(creation.templates).map { ObjectHandle($0) } }
        let temporaries: StoredTemporaries = registry.temporaries
        if creation.templates.contains(where: creation.isTokenObject) {
            return try create(creation, tag: nil, call)
        }
        if temporaries.isHonoured(creation.kind) { return try createTagged(creation, call) }
        if temporaries.areExpected { return try createNamed(creation, call) }
        let first: [ObjectHandle] = try createTagged(creation, call)
        guard let found = try? readValues(first[first.count - 1], [(AttributeKey<Bool>.token.type, 1)]) else {
            return first
        }
        guard found[.token] == true else {
            temporaries.noteHonoured(creation.kind)
            return first
        }
        // After a hidden reconnect, the handle could name somebody's token key. Only a second object can rule that out.
        let stored: [ObjectHandle] = first.compactMap { object in
            (try? identity(of: object.rawValue, object.shape)).map {
                ObjectHandle(object.rawValue, identity: $0, record: object.record, shape: object.shape)
            }
        }
        let named: [ObjectHandle] = try createNamed(creation, call)
        for object in named.last?.identity[.token] == true ? stored : first { try? destroy(object) }
        return named
    }

    /// Leaves the tag out if the HSM accepts the template only without it.
    private func createTagged(_ creation: Creation, _ call: CreatingCall) throws(PKCS11Error)
        -> [ObjectHandle]
    {
        // Whether a copy can get another label depends on its original.
        let isCopy: Bool = creation.original != nil
        let acceptsTag: Bool? = isCopy ? nil : registry.acceptsTag(creation.kind)
        // Objects that stand in for token objects in a trial keep their labels.
        let isSubstitute: Bool = journal.map { creation.templates.contains(where: $0.substitutes) } ?? false
        guard acceptsTag != false, !isSubstitute else { return try create(creation, tag: nil, call) }
        do {
            let made: [ObjectHandle] = try create(creation, tag: SessionTag(), call)
            if acceptsTag == nil { registry.noteTag(of: creation.kind, isAccepted: true) }
            return made
        } catch {
            guard acceptsTag == nil, SessionTag.refusals.contains(error.returnValue) else { throw error }
        }
        let made: [ObjectHandle] = try create(creation, tag: nil, call)
        registry.noteTag(of: creation.kind, isAccepted: false)
        return made
    }

    private func create(_ creation: Creation, tag: SessionTag?, _ call: CreatingCall) throws(PKCS11Error)
        -> [ObjectHandle]
    {
        let login: LoginPeriod = registry.login
        return try call(creation.templates.map { tag?.applied(to: $0) ?? $0 }).enumerated().map {
            index, handle in
            let template: Template = creation.templates[index]
            let isTokenObject: Bool = creation.isTokenObject(template)
            let identity: Template = Template {
                $0[.token] = isTokenObject
                if isTokenObject { $0[.id] = template[.id] }
            }
            let inherited: SessionTag? = template[.label] == nil ? creation.original?.record?.alias?.tag : nil
            let alias: TemporaryAlias? = (tag ?? inherited).map {
                TemporaryAlias($0, like: creation.original)
            }
            alias?.update(from: template)
            let record: ObjectRecord = ObjectRecord(
                login: login, owner: isTokenObject ? nil : state, alias: alias)
            // Some HSMs allow each label and each CKA_ID only once.
            let isUnnamed: Bool = tag != nil && creation.original == nil && template[.id]?.isEmpty != false
            record.mayLinger.store(isUnnamed, ordering: .relaxed)
            return registry.add(
                created: handle, identity: identity, shape: creation.shapes[index], record: record)
        }
    }

    /// The caller's CKA_ID and label never reach the token, where the object could pass for a replica.
    private func createNamed(_ creation: Creation, _ call: CreatingCall) throws(PKCS11Error) -> [ObjectHandle]
    {
        let login: LoginPeriod = registry.login
        let name: TemporaryName = registry.temporaries.reserve()
        var made: [ObjectHandle] = []
        do throws(PKCS11Error) {
            let handles: [CK_OBJECT_HANDLE] = try call(
                zip(creation.templates, creation.shapes).map(name.applied))
            for (index, handle) in handles.enumerated() {
                let shape: ObjectShape = creation.shapes[index]
                let identity: Template = try identity(of: handle, shape)
                guard name.matches(identity) else {
                    throw PKCS11Error(creation.function, .objectHandleInvalid)
                }
                let alias: TemporaryAlias = TemporaryAlias(name, like: creation.original?.record?.alias)
                alias.update(from: creation.templates[index])
                made.append(
                    registry.add(
                        created: handle, identity: identity, shape: shape,
                        record: ObjectRecord(login: login, owner: state, alias: alias)))
            }
        } catch {
            registry.temporaries.abandon(name, after: error)
            throw error
        }
        let stored: [ObjectHandle] = made.filter { $0.identity[.token] == true }
        if stored.isEmpty { registry.temporaries.noteHonoured(creation.kind) }
        registry.temporaries.enter(stored, as: name)
        return made
    }

    private func identity(of handle: CK_OBJECT_HANDLE, _ shape: ObjectShape) throws(PKCS11Error) -> Template {
        try readValues(ObjectHandle(handle), Self.keyIdentity.filter { shape.mayHave($0.type) })
    }
}
