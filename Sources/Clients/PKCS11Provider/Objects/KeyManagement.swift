internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Making, wrapping and destroying (PKCS#11 v2.40 §5.7, §5.13, §5.14). Session objects are made on one endpoint at once,
// so that the application hears of its mistakes in this very call. Token objects are the cluster's: TokenObjects.swift
// asks it for them, and KeptKeys.swift has it keep values that the application gives.

extension Library {
    /// The complete template of a session object: what all functions that make one check first.
    /// - Parameter objectClass: What the function makes; nil where the template says it.
    private func sessionTemplate(
        _ template: [WireAttribute], _ objectClass: CK_OBJECT_CLASS? = nil, in view: DirectoryView
    ) throws(Refusal) -> [WireAttribute] {
        let complete = template.adding(CKA_TOKEN, boolByte(false)).sayingPrivacy(
            objectClass.map { UInt64($0) })
        if complete.isPrivate(), !mayUsePrivate(in: view) { throw .notLoggedIn }
        guard let objectClass else { return complete }
        return complete.adding(CKA_CLASS, ulongBytes(UInt64(objectClass)))
    }

    private func flagged(
        _ handle: CK_OBJECT_HANDLE, _ flag: Directory.Key.Flags, in view: DirectoryView,
        otherwise: Refusal = .keyHandle
    ) throws(Refusal) -> KeySource {
        let source = try source(handle, in: view, otherwise: otherwise)
        if case .token(let number) = source, let key = view.key(number: number), !key.flags.contains(flag) {
            throw Refusal(forbiddenUseOf: key)
        }
        return usable(source, in: view)
    }

    /// Carries out a recipe and remembers it.
    private func make(
        _ recipe: Recipe, _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> CK_OBJECT_HANDLE {
        let object = try addObject(owner: session.handle, recipe: recipe)
        do throws(Refusal) {
            try create(object, in: view)
        } catch {
            _ = objects.remove(object.handle)
            throw error
        }
        return applicationHandle(of: object.handle)
    }

    /// Creates a session object for the first time, as a call of its own.
    func create(_ object: SessionObject, check: CallCheck? = nil, in view: DirectoryView) throws(Refusal) {
        do throws(Refusal) {
            try createFromRecipe(object, check: check, in: view)
        } catch {
            try unwrapWithOtherPaddings(object, after: error, check: check, in: view)
        }
    }

    func createFromRecipe(_ object: SessionObject, check: CallCheck?, in view: DirectoryView)
        throws(Refusal)
    {
        var (call, plan): (ProviderCall, SingleRequest) = object.creation(in: view)
        call.check = check
        let done: CompletedCall
        do throws(CallError) { done = try run(&call, &plan) } catch {
            throw Refusal(error, of: call, createsKey: true)
        }
        try place([object], done, of: view)
    }

    func place(_ made: [SessionObject], _ done: CompletedCall, of view: DirectoryView) throws(Refusal) {
        guard done.reply.body.objects.count == made.count else { throw .device }
        for (endpoint, reply) in [(done.route, done.reply)] + done.otherReplies {
            for (object, reference) in zip(made, reply.body.objects) {
                object.place(reference, on: view.endpoints[endpoint])
            }
        }
    }

    func deriveKey(
        _ session: Session, _ mechanism: UnsafePointer<CK_MECHANISM>?, base: CK_OBJECT_HANDLE,
        _ template: [WireAttribute], into handle: UnsafeMutablePointer<CK_OBJECT_HANDLE>?
    ) throws(Refusal) {
        guard let handle else { throw .arguments }
        handle.pointee = try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            let flat = try self.mechanism(mechanism, in: view)
            let source = try self.flagged(base, .derive, in: view)
            // Nothing but a secret key can be derived, and some modules want to be told.
            let secret = template.adding(CKA_CLASS, ulongBytes(UInt64(CKO_SECRET_KEY)))
            if template.bool(CKA_TOKEN) == true {
                let typed = secret.adding(CKA_KEY_TYPE, ulongBytes(UInt64(CKK_GENERIC_SECRET)))
                return try self.keep(typed, session, in: view) {
                    .derive(
                        base: source, flat, template: $0 + typed.filter { $0.type == UInt64(CKA_VALUE_LEN) })
                }
            }
            let recipe = Recipe.derive(
                base: source, flat, template: try self.sessionTemplate(secret, CKO_SECRET_KEY, in: view))
            if let read = try self.makeToBeRead(recipe, session, in: view) { return read }
            return try self.make(recipe, session, in: view)
        }
    }

    func unwrapKey(
        _ session: Session, _ mechanism: UnsafePointer<CK_MECHANISM>?, unwrappingKey: CK_OBJECT_HANDLE,
        _ wrapped: UnsafeBufferPointer<UInt8>, _ template: [WireAttribute],
        into handle: UnsafeMutablePointer<CK_OBJECT_HANDLE>?
    ) throws(Refusal) {
        guard let handle else { throw .arguments }
        guard !wrapped.isEmpty, wrapped.count <= OperationLimits.dataBytes else {
            throw Refusal(CKR_WRAPPED_KEY_LEN_RANGE)
        }
        let bytes = Array(wrapped)
        handle.pointee = try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            let flat = try self.mechanism(mechanism, in: view)
            let source = try self.flagged(
                unwrappingKey, .unwrap, in: view, otherwise: Refusal(CKR_UNWRAPPING_KEY_HANDLE_INVALID))
            let constrained = try self.constrain(template, by: source, in: view)
            let template = constrained ?? template
            if template.bool(CKA_TOKEN) == true {
                let marker = constrained == nil ? [] : [WireAttribute(CKA.carrier, bytes: [1])]
                return try self.keep(template, session, in: view, isCarrierUsable: constrained == nil) {
                    .unwrap(unwrappingKey: source, flat, wrapped: bytes, template: $0 + marker)
                }
            }
            let complete = try self.sessionTemplate(template, in: view)
            return try self.make(
                .unwrap(unwrappingKey: source, flat, wrapped: bytes, template: complete), session, in: view)
        }
    }

    func createObject(
        _ session: Session, _ template: [WireAttribute],
        into handle: UnsafeMutablePointer<CK_OBJECT_HANDLE>?
    ) throws(Refusal) {
        guard let handle else { throw .arguments }
        guard template.contains(where: { $0.type == UInt64(CKA_CLASS) }) else {
            throw Refusal(CKR_TEMPLATE_INCOMPLETE)
        }
        handle.pointee = try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            if template.bool(CKA_TOKEN) == true {
                guard Self.isSecret(template) else {
                    return try self.createTokenObject(session, template, in: view)
                }
                // Some applications give a private key's point, which no such object has.
                let value = template.filter {
                    SessionObject.value.contains($0.type) && $0.type != UInt64(CKA_EC_POINT)
                }
                return try self.keep(template, session, in: view) { .create(template: $0 + value) }
            }
            return try self.make(
                .create(template: try self.sessionTemplate(template, in: view)), session, in: view)
        }
    }

    func copyObject(
        _ session: Session, _ original: CK_OBJECT_HANDLE, _ template: [WireAttribute],
        into handle: UnsafeMutablePointer<CK_OBJECT_HANDLE>?
    ) throws(Refusal) {
        guard let handle else { throw .arguments }
        handle.pointee = try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            let source = try self.source(original, in: view, otherwise: .objectHandle)
            if template.bool(CKA_ALWAYS_AUTHENTICATE) == false, self.asksForLogin(source, in: view) {
                throw Refusal(CKR_ATTRIBUTE_READ_ONLY)
            }
            // A copy stands where its original stands, unless the template says otherwise.
            let isOfCluster = if case .token = source { true } else { false }
            if template.bool(CKA_TOKEN) ?? isOfCluster {
                return try self.copyIntoCluster(source, template, session, in: view)
            }
            switch source {
            case .token(let number):
                guard let key = view.key(number: number), !key.livesOnTokens,
                    key.sessionTemplate.bool(CKA_COPYABLE) != false
                else {
                    throw Refusal(CKR_ACTION_PROHIBITED)
                }
                try Self.checkPrivacy(ofCopy: template, wasPrivate: key.flags.contains(.isPrivate))
                let opened = try self.unsealed(key, session: session.handle, in: view)
                let recipe = Recipe.create(template: opened.sessionTemplate.changed(by: template))
                return self.applicationHandle(
                    of: try self.addObject(owner: session.handle, recipe: recipe).handle)
            case .session(let object):
                let inherited = template.adding(CKA_PRIVATE, boolByte(object.isPrivate))
                let complete = try self.sessionTemplate(inherited, in: view)
                return try self.make(.copy(source, template: complete), session, in: view)
            }
        }
    }

    func destroyObject(_ session: Session, _ handle: CK_OBJECT_HANDLE) throws(Refusal) {
        try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            let object: SessionObject
            switch try self.source(handle, in: view, otherwise: .objectHandle) {
            case .token(let number): return try self.destroyTokenObject(number, session, in: view)
            case .session(let one): object = one
            }
            guard object.flag(CKA_DESTROYABLE) != false else { throw Refusal(CKR_ACTION_PROHIBITED) }
            guard self.objects.remove(object.handle) != nil else { throw .objectHandle }
            self.placeDependents(of: .session(object), in: view)
            // Objects made from this one may still need its recipe: they hold it. Only its own copies go.
            self.destroyCopies(of: object, in: view)
        }
    }

    /// Destroys a session object on all token hosts other than `kept`.
    func destroyCopies(of object: SessionObject, except kept: [String] = [], in view: DirectoryView) {
        destroy(object.removeCopies(except: kept), of: object, in: view)
    }

    func destroy(_ copies: [SessionObject.Copy], of object: SessionObject, in view: DirectoryView) {
        for copy in copies {
            guard let position = view.endpoints.firstIndex(where: { $0 === copy.endpoint }) else { continue }
            tell(.destroyObject(copy.reference), session: object.owner, to: position, of: view)
        }
    }

    func generateKey(
        _ session: Session, _ mechanism: UnsafePointer<CK_MECHANISM>?, _ template: [WireAttribute],
        into handle: UnsafeMutablePointer<CK_OBJECT_HANDLE>?
    ) throws(Refusal) {
        guard let handle else { throw .arguments }
        handle.pointee = try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            let flat = try self.mechanism(mechanism, in: view)
            if template.bool(CKA_TOKEN) == true {
                return try self.generateTokenKey(session, flat, template, public: nil, in: view)[0]
            }
            let complete = try self.sessionTemplate(
                template, flat.mechanism.generatesDomainParameters ? CKO_DOMAIN_PARAMETERS : CKO_SECRET_KEY,
                in: view)
            let object = try self.generateSessionKey(flat, public: nil, complete, session, in: view)[0]
            return applicationHandle(of: object.handle)
        }
    }

    func generateKeyPair(
        _ session: Session, _ mechanism: UnsafePointer<CK_MECHANISM>?, public publicTemplate: [WireAttribute],
        private privateTemplate: [WireAttribute],
        into publicHandle: UnsafeMutablePointer<CK_OBJECT_HANDLE>?,
        _ privateHandle: UnsafeMutablePointer<CK_OBJECT_HANDLE>?
    ) throws(Refusal) {
        guard let publicHandle, let privateHandle else { throw .arguments }
        let handles = try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            let flat = try self.mechanism(mechanism, in: view)
            // Each half stands where its own template says.
            let isPublicKept = publicTemplate.bool(CKA_TOKEN) == true
            if privateTemplate.bool(CKA_TOKEN) == true {
                let made = try self.generateTokenKey(
                    session, flat, privateTemplate, public: publicTemplate, in: view)
                return isPublicKept ? made : [try self.takeOut(made[0], session), made[1]]
            }
            if isPublicKept { try self.mayChangeToken(session, in: view) }
            let made = try self.generateSessionPair(
                flat, publicTemplate.filter { $0.type != UInt64(CKA_TOKEN) }, privateTemplate, session,
                in: view)
            guard isPublicKept else { return made.map { applicationHandle(of: $0.handle) } }
            defer { _ = self.objects.remove(made[0].handle) }
            let kept = try self.copyIntoCluster(.session(made[0]), [], session, in: view)
            return [kept, applicationHandle(of: made[1].handle)]
        }
        publicHandle.pointee = handles[0]
        privateHandle.pointee = handles[1]
    }

    private func generateSessionPair(
        _ flat: FlatMechanism, _ publicTemplate: [WireAttribute], _ privateTemplate: [WireAttribute],
        _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> [SessionObject] {
        let ofPublic = try sessionTemplate(publicTemplate, CKO_PUBLIC_KEY, in: view)
        let ofPrivate = try sessionTemplate(privateTemplate, CKO_PRIVATE_KEY, in: view)
        return try generateSessionKey(flat, public: ofPublic, ofPrivate, session, in: view)
    }

    func wrapKey(
        _ session: Session, _ mechanism: UnsafePointer<CK_MECHANISM>?, wrappingKey: CK_OBJECT_HANDLE,
        key: CK_OBJECT_HANDLE, into output: UnsafeMutablePointer<UInt8>?,
        length: UnsafeMutablePointer<CK_ULONG>?
    ) throws(Refusal) {
        guard let length else { throw .arguments }
        try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            var flat = try self.mechanism(mechanism, in: view)
            let wrapping = try self.flagged(
                wrappingKey, .wrap, in: view, otherwise: Refusal(CKR_WRAPPING_KEY_HANDLE_INVALID))
            flat.padding = view.otherPadding(for: flat, wrappingKey: wrapping)
            let wanted = try self.source(key, in: view)
            let wrapped: Ciphertext = try self.wrap(
                wanted, with: wrapping, by: flat, session.handle, in: view)
            try handOut(wrapped.bytes, into: output, length: length)
            if output != nil { flat.deliver(wrapped.outputs) }
        }
    }

    func generateRandom(_ session: Session, into output: UnsafeMutableBufferPointer<UInt8>) throws(Refusal) {
        try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            var filled = 0
            while filled < output.count {
                let count = min(output.count - filled, OperationLimits.randomBytes)
                let done = try self.perform(ProviderCall(session: session.handle, view: view)) { _ in
                    .randomBytes(count: UInt32(count))
                }
                guard case .bytes(let bytes) = done.reply.body, bytes.count == count else { throw .device }
                for (index, byte) in bytes.enumerated() { output[filled + index] = byte }
                filled += count
            }
        }
    }

    func seedRandom(_ session: Session, _ seed: UnsafeBufferPointer<UInt8>) throws(Refusal) {
        guard seed.count <= OperationLimits.randomBytes else { throw .arguments }
        let bytes = Array(seed)
        try session.with { state throws(Refusal) in
            let view = try self.view(&state)
            _ = try self.perform(ProviderCall(session: session.handle, view: view)) { _ in .seedRandom(bytes)
            }
        }
    }
}

extension SessionObject {
    /// The call that carries out its recipe.
    func creation(in view: DirectoryView) -> (ProviderCall, SingleRequest) {
        let recipe: Recipe = recipe(under: view)
        let call: ProviderCall = ProviderCall(
            session: owner, view: view, keys: recipe.sources, mechanism: recipe.mechanism,
            allowed: EndpointSet.all.subtracting(view.routes(lackingKeyTypeOf: recipe.template)))
        return (call, SingleRequest { recipe.operation($0) ?? .closeSession })
    }

    /// The secret and public components of a key.
    static let value = ApplicationKey.Kind.secretComponents.union(ApplicationKey.Kind.publicComponents)
}

/// Hands output out by the two-call convention (PKCS#11 v2.40 §5.2): no buffer asks for the length, one that is too
/// small gets the length and CKR_BUFFER_TOO_SMALL.
func handOut(
    _ bytes: [UInt8], into output: UnsafeMutablePointer<UInt8>?, length: UnsafeMutablePointer<CK_ULONG>
) throws(Refusal) {
    let room = length.pointee
    length.pointee = CK_ULONG(bytes.count)
    guard let output else { return }
    guard room >= CK_ULONG(bytes.count) else { throw Refusal(CKR_BUFFER_TOO_SMALL) }
    bytes.withUnsafeBufferPointer { source in
        guard let start = source.baseAddress else { return }
        output.update(from: start, count: source.count)
    }
}
