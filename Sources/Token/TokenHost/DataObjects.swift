import ClusterModel
import OperationWire
import PKCS11
import TokenOperations

// Session objects that a client makes, changes and destroys, each in a session of the module that belongs to the client
// alone.

extension DataWorker {
    /// A session object that the client may use.
    func ownObject(
        _ reference: ObjectReference, _ client: DataClient
    ) throws(DataRefusal) -> (number: UInt, owned: DataClient.Owned) {
        guard case .hostObject(let number, service.incarnation) = reference,
            let owned = client.owned(UInt(number))
        else { throw .objectHandle }
        guard owned.handle.isValid else {
            client.forget(UInt(number))
            throw .objectHandle
        }
        guard owned.rulesOfOriginal == nil, owned.requiredAttributes == nil else {
            throw DataRefusal(.actionProhibited)
        }
        return (UInt(number), owned)
    }

    func setAttributes(
        _ template: [WireAttribute], of reference: ObjectReference, _ client: DataClient
    ) throws -> OperationReply.Body {
        let (number, owned) = try ownObject(reference, client)
        let requested = template.flattened
        guard
            requested.value(CKA.ALWAYS_AUTHENTICATE) == nil
                || requested.flag(CKA.ALWAYS_AUTHENTICATE) == owned.needsAuthentication
        else { throw DataRefusal(.attributeReadOnly) }
        let changes = try omittingPresentProtection(DataTranslation.template(template), of: owned)
        // Some modules would turn the session object into a token object.
        guard !requested.flag(CKA.TOKEN), requested.value(CKA.UNWRAP_TEMPLATE) == nil
        else { throw DataRefusal(.attributeReadOnly) }
        let sealed = try owned.sealedPackage.map { try repackage($0, changing: template) }
        let use: ExpendableUse? = try applying(changes, to: owned) { changes in
            guard template.isEmpty || !changes.types.isEmpty else { return }
            try run(owner(of: owned, client)) { try $0.session.setAttributes(changes, of: owned.handle) }
        }
        client.noteChanges(template, of: number, leaving: use)
        guard let sealed else { return .none }
        client.setPackage(sealed, of: number)
        return .bytes(sealed)
    }

    func owner(_ session: UInt64, _ client: DataClient) throws -> Monitor<DataSession> {
        let token = try service.custodian.dataToken()
        return try client.owner(session) { () throws(PKCS11Error) in
            let opened: DataSession = DataSession(try token.openPooledSession())
            if opened.session.hasDiscarded { scheduleCleanup(of: opened, session, client) }
            return opened
        }
    }

    /// Never opens a session: one that replaced a closed session would stay open.
    func owner(of owned: DataClient.Owned, _ client: DataClient) throws(DataRefusal) -> Monitor<DataSession> {
        guard let owner = client.owner(of: owned) else { throw .objectHandle }
        return owner
    }

    /// Runs `body` with a session that no other thread uses meanwhile. A token seldom loses only one session, so after
    /// one loss all are given up at once.
    func run<Value>(
        _ owner: Monitor<DataSession>, _ body: (DataSession) throws -> Value
    ) throws -> Value {
        do {
            return try owner.look { session in Result { try body(borrowed ?? session) } }.get()
        } catch let error as PKCS11Error
            where error.returnValue == .sessionHandleInvalid || error.returnValue == .sessionClosed
        {
            // The application may have closed a borrowed session.
            if borrowed.map({ $0.session.wasClosed }) != true { service.clients.forgetObjects() }
            throw error
        }
    }

    /// Makes session objects, in a session that belongs to this client alone.
    func make(
        _ operation: OperationWire.Operation, session: UInt64, _ client: DataClient,
        requiring required: [ObjectAttribute]? = nil
    ) throws
        -> OperationReply.Body
    {
        let maker = try maker(operation, client)
        let rules = try rulesOfOriginal(operation, client)
        let provenance = try provenance(of: operation, client)
        let lineage = lineage(ofKeyMadeBy: operation, client)
        let owner = try owner(session, client)
        var original: DataClient.Owned?
        if case .copyObject(let reference, _) = operation {
            original = try? ownObject(reference, client).owned
        }
        var made: CreatedObjects = try run(owner) { owner in
            do {
                return try maker(owner)
            } catch let error as PKCS11Error where session == 0 && operation.suppliesValue {
                // Session 0 has the provider's copies of tokens' public keys.
                guard EndpointFailure(error, during: "").mayBeRefusal,
                    let copy = try? owner.session.copyStoredPublicKey(like: operation.templates[0].flattened)
                else { throw error }
                return CreatedObjects(handles: [copy])
            }
        }
        // Without a package, the key cannot get to an HSM that would give it the use.
        if case .generateKey = operation, made.expendableUse?.isWithheld == true { made.expendableUse = nil }
        let records = zip(made.handles, zip(operation.privacyOfMade, operation.templates)).map {
            handle, requested in
            let template = requested.1.flattened
            let index: Int = made.handles.firstIndex(of: handle) ?? 0
            return DataClient.Owned(
                handle: handle, session: session,
                isPrivate: requested.0 ?? operation.objects.contains(where: client.isPrivate),
                rulesOfOriginal: rules,
                needsAuthentication: original?.needsAuthentication == true
                    || template.flag(CKA.ALWAYS_AUTHENTICATE),
                isWeak: original?.isWeak ?? OfferedObject.isWeak(template), history: original?.history ?? [],
                packageOfOriginal: original?.sealedPackage ?? original?.packageOfOriginal,
                unwrapTemplate: original?.unwrapTemplate ?? template.value(CKA.UNWRAP_TEMPLATE),
                requiredAttributes: required,
                supplied: SuppliedKey(createdWith: operation.suppliesValue ? template : []),
                provenance: provenance, lineage: lineage,
                publicKey: operation.suppliesValue && template.number(CKA.CLASS) == CKO.PUBLIC_KEY
                    ? requested.1 : nil,
                rules: self.rules(of: template + made.defaults(at: index), madeBy: operation, client),
                mayBeForcedSensitive: original?.mayBeForcedSensitive
                    ?? made.hasAddedInsensitivity(at: index), expendableUse: made.expendableUse)
        }
        return .handles(try register(records, in: owner, client), incarnation: service.incarnation)
    }

    /// Hands new objects to the client and returns their numbers. Destroys them if the client cannot take them.
    func register(_ records: [DataClient.Owned], in owner: Monitor<DataSession>, _ client: DataClient) throws
        -> [UInt64]
    {
        if borrowed != nil {
            owner.look { owner in owner.adopt(records.map(\.handle).filter { !owner.session.canUse($0) }) }
        }
        // tpm2-pkcs11 stores the copies of tokens' public keys without saying so.
        let copies: [ObjectHandle] = records.filter { $0.session == 0 && $0.publicKey != nil }.map(\.handle)
        if !copies.isEmpty { owner.look { $0.adopt(copies) } }
        if let numbers = client.remember(records) { return numbers }
        destroy(records.map(\.handle), in: owner)
        throw DataRefusal(.deviceMemory, "the application has too many session objects")
    }

    /// An object that cannot be destroyed now is unreachable and ends with its session.
    func destroy(_ handles: [ObjectHandle], in owner: Monitor<DataSession>) {
        owner.look { owner in for handle in handles { try? owner.session.destroyObject(handle) } }
    }

    /// The same for an object that the client has had.
    func destroy(_ owned: DataClient.Owned, _ client: DataClient) {
        try? run(owner(of: owned, client)) { try $0.session.destroyObject(owned.handle) }
    }

    /// Destroys an object now, or soon together with others.
    func discard(_ owned: DataClient.Owned, _ client: DataClient) throws {
        try run(owner(of: owned, client)) { owner in
            if try owner.session.discard(owned.handle) { scheduleCleanup(of: owner, owned.session, client) }
        }
    }

    private func scheduleCleanup(of owner: DataSession, _ session: UInt64, _ client: DataClient) {
        guard !service.sessionCleanup.admit(.init(client: ObjectIdentifier(client), session: session)) else {
            return
        }
        owner.session.destroyDiscarded()
    }

    /// C_CreateObject, in the form that the HSM accepts.
    func create(_ template: Template, _ attributes: [ObjectAttribute], in owner: DataSession) throws
        -> CreatedObjects
    {
        do {
            return try withDefaults(.created, [template]) { [try owner.session.createObject($0[0])] }
        } catch let error as PKCS11Error
            where error.returnValue == .attributeValueInvalid && attributes.number(CKA.CLASS) == CKO.DATA
            && template[.private] == true
        {
            // NSS has no private data objects. The token host hides the object from others by itself.
            var template: Template = template
            template[.private] = false
            return CreatedObjects(handles: [try owner.session.createObject(template)])
        } catch let error as PKCS11Error where EndpointFailure(error, during: "").isPolicyRefusal {
            return try withDefaults(.created, [template]) {
                guard let key = try tokenOperator().createByUnwrapping($0[0], attributes, in: &owner.session)
                else { throw error }
                return [key]
            }
        }
    }

    func maker(
        _ operation: OperationWire.Operation, _ client: DataClient
    ) throws -> (DataSession) throws -> CreatedObjects {
        switch operation {
        case .derive(let reference, let wire, let wireTemplate):
            let (mechanism, base) = (try mechanism(wire, client), try find(reference, client))
            let template = try DataTranslation.sessionObject(wireTemplate, CKO.SECRET_KEY)
            let origin: TemplateDefaults.Origin = try origin(ofKeyDerivedFrom: base, reference)
            return { owner in
                try self.withDefaults(origin, [template], by: mechanism) {
                    [try owner.session.deriveRepeatableKey(from: base, using: mechanism, template: $0[0])]
                }
            }
        case .unwrap(let unwrappingKey, let wire, let wrapped, let wireTemplate):
            let (mechanism, key) = (try mechanism(wire, client), try find(unwrappingKey, client))
            let template = try DataTranslation.sessionObject(wireTemplate)
            let isMixed: Bool = templateDefaults != nil
            return { owner in
                try self.withDefaults(.unwrapped, [template]) {
                    [
                        try owner.unwrapKey(
                            wrapped, with: key, using: mechanism, template: $0[0], mayOmitLength: isMixed)
                    ]
                }
            }
        case .generateKey(let wire, let wireTemplate):
            let mechanism = try mechanism(wire, client)
            let template = try DataTranslation.sessionObject(wireTemplate, CKO.SECRET_KEY)
            return { owner in
                try self.withDefaults(.generated, [template], by: mechanism) {
                    [try owner.session.generateKey(mechanism, template: $0[0])]
                }
            }
        case .generateKeyPair(let wire, let publicWire, let privateWire):
            let mechanism = try mechanism(wire, client)
            let publicTemplate = try DataTranslation.sessionObject(publicWire, CKO.PUBLIC_KEY)
            let privateTemplate = try DataTranslation.sessionObject(
                privateWire, CKO.PRIVATE_KEY)
            return { session in
                try self.withDefaults(.generated, [publicTemplate, privateTemplate], by: mechanism) {
                    let pair = try session.session.generateKeyPair(
                        mechanism, publicTemplate: $0[0], privateTemplate: $0[1])
                    return [pair.publicKey, pair.privateKey]
                }
            }
        case .createObject(let wireTemplate):
            let template = try DataTranslation.sessionObject(wireTemplate)
            return { try self.create(template, wireTemplate.flattened, in: $0) }
        case .copyObject(let reference, var wireTemplate):
            let object = try find(reference, client, .objectHandle)
            // With a CKA_ID of the client's choice, the copy could pass for another object that it offers to the node.
            if case .clusterKey = reference { wireTemplate.removeAll { !Self.uses.contains($0.type) } }
            var template = try omittingPresentProtection(
                DataTranslation.sessionObject(copy: wireTemplate), of: client.owned(reference))
            // The copy inherits it, and SoftHSM rejects every attribute that follows CKA_MODIFIABLE false.
            if object.identity[.token] == false { template[.token] = nil }
            return { owner in
                var copies: [ObjectHandle] = []
                let use: ExpendableUse? = try self.applying(template, to: client.owned(reference)) {
                    copies = [try owner.session.copyObject(object, changing: $0)]
                }
                return CreatedObjects(handles: copies, expendableUse: use)
            }
        default: throw DataRefusal(.functionNotSupported)
        }
    }
}

extension DataSession {
    /// C_UnwrapKey, in the form that the HSM accepts.
    /// - Parameter mayOmitLength: The application may have given CKA_VALUE_LEN because another make needs it.
    fileprivate func unwrapKey(
        _ wrapped: [UInt8], with key: ObjectHandle, using mechanism: Mechanism, template: Template,
        mayOmitLength: Bool
    ) throws -> ObjectHandle {
        let kind: ApplicationKey.Kind? = template[.keyType].flatMap {
            ApplicationKey.Kind(keyType: UInt64($0.rawValue))
        }
        var bytes: Int? = kind?.fixedBytes
        // Both key wraps add 8 bytes to an AES key.
        let type: UInt64 = UInt64(mechanism.type.rawValue)
        if kind?.hasLengthAttribute == true, wrapped.count > 8,
            KeyWrap.plain.mechanisms.contains(type) || kind == .aes && type == CKM.AES_KEY_WRAP_KWP
        {
            bytes = wrapped.count - 8
        }
        if template[.valueLength] != nil, !mayOmitLength { bytes = nil }
        var accepted: Template = template
        let made: ObjectHandle = try UnwrapForms(template, secretBytes: bytes).unwrap {
            form throws(PKCS11Error) in
            accepted = form
            return try session.unwrapKey(wrapped, with: key, using: mechanism, template: form)
        }
        guard
            accepted[.extractable] == template[.extractable]
                || (try? session.attribute(.extractable, of: made)) == true
        else {
            try session.destroyObject(made)
            throw PKCS11Error(.unwrapKey, .attributeReadOnly)
        }
        return made
    }
}

extension OperationWire.Operation {
    fileprivate var suppliesValue: Bool { if case .createObject = self { true } else { false } }

    /// The templates of the objects that it creates, in the order of their handles.
    fileprivate var templates: [[WireAttribute]] {
        switch self {
        case .derive(_, _, let template), .unwrap(_, _, _, let template), .generateKey(_, let template),
            .createObject(let template), .copyObject(_, let template):
            [template]
        case .generateKeyPair(_, let publicTemplate, let privateTemplate): [publicTemplate, privateTemplate]
        default: []
        }
    }
}
