internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Token objects (PKCS#11 v2.40 §4.1) belong to the cluster. A request for one goes to a token host, from there to the
// node, and to the leader, which makes keys on one endpoint and copies them to the others. It bears an identifier and
// is sent again until its end is known, to another token host when one is lost: the cluster carries it out once. The
// call returns when this machine's directory shows what was made, so that the application can use it at once.
//
// Certificates, public keys and data live in the directory, on no token. An operation with a public key makes a session
// object of it where it is needed.

extension Directory.Key {
    /// Secret and private keys; everything else is complete in the directory.
    var livesOnTokens: Bool {
        objectClass == UInt64(CKO_PRIVATE_KEY) || objectClass == UInt64(CKO_SECRET_KEY)
    }
}

extension ObjectRequest {
    /// The label of the master key that is asked for.
    fileprivate var masterLabel: String? {
        let template: [ObjectAttribute]
        switch self {
        case .generate(let key), .keep(let key, object: _): template = key.template
        case .create, .change, .destroy: return nil
        }
        guard KeyLabel.names(template), let label = template.value(CKA.LABEL) else { return nil }
        return String(decoding: label, as: UTF8.self)
    }
}

extension Library {
    // MARK: Making

    /// Makes a token key, or a pair (then the public half's handle comes first).
    func generateTokenKey(
        _ session: Session, _ mechanism: FlatMechanism, _ template: [WireAttribute],
        public publicTemplate: [WireAttribute]?, in view: DirectoryView
    ) throws(Refusal) -> [CK_OBJECT_HANDLE] {
        try mayChangeToken(session, in: view)
        guard mechanism.mechanism.parameter == .none else { throw .parameter }
        let wantedClass = publicTemplate == nil ? CKO_SECRET_KEY : CKO_PRIVATE_KEY
        if let given = template.number(CKA_CLASS), given != UInt64(wantedClass) {
            throw Refusal(CKR_TEMPLATE_INCONSISTENT)
        }
        let key = ApplicationKey(
            mechanism: mechanism.mechanism.type, template: try Self.flat(template),
            publicTemplate: try publicTemplate.map { part throws(Refusal) in try Self.flat(part) }
        ).completed(within: view.directory.defaultUseLimits)
        if let problem = key.problem { throw Refusal(problem) }
        let numbers = try askCluster(.generate(key), in: view)
        guard numbers.count == (publicTemplate == nil ? 1 : 2) else { throw .device }
        awaitDirectory { view in
            numbers.allSatisfy {
                view.key(number: $0).map { !$0.livesOnTokens || !$0.replicas.isEmpty } ?? false
            }
        }
        return numbers.map { applicationHandle(of: $0) }
    }

    /// Makes the public half of a new token key a session object. The cluster makes both halves.
    func takeOut(_ handle: CK_OBJECT_HANDLE, _ session: Session) throws(Refusal) -> CK_OBJECT_HANDLE {
        let view = try anyView()
        guard let half = view.key(number: number(of: handle)) else { return handle }
        let object = try addObject(owner: session.handle, recipe: .create(template: half.sessionTemplate))
        // One that stays behind does no harm, but a failure would hide the private half.
        try? destroyTokenObject(half.number, session, in: view)
        return applicationHandle(of: object.handle)
    }

    /// True when an object would have a value that must stay secret, which the catalog is no place for.
    static func isSecret(_ template: [WireAttribute]) -> Bool {
        let objectClass = template.number(CKA_CLASS)
        return objectClass == UInt64(CKO_PRIVATE_KEY) || objectClass == UInt64(CKO_SECRET_KEY)
    }

    func createTokenObject(
        _ session: Session, _ template: [WireAttribute], in view: DirectoryView
    ) throws(Refusal) -> CK_OBJECT_HANDLE {
        try mayChangeToken(session, in: view)
        var attributes = try Self.flat(template)
        if attributes.number(UInt64(CKA_CLASS)) == UInt64(CKO_PUBLIC_KEY) {
            let namesUse = (CKA.ENCRYPT...CKA.DERIVE).contains { attributes.flag($0) }
            let isRSA = template.number(CKA_KEY_TYPE) == UInt64(CKK_RSA)
            let uses =
                isRSA && !namesUse ? [CKA_VERIFY, CKA_VERIFY_RECOVER, CKA_ENCRYPT, CKA_WRAP] : [CKA_VERIFY]
            for use in uses where attributes.value(UInt64(use)) == nil {
                attributes.append(ObjectAttribute(UInt64(use), true))
            }
        }
        var fingerprint: Int?
        if template.number(CKA_CLASS) == CKO.DATA, template.isPrivate() {
            fingerprint = attributes.value(CKA.VALUE).hashValue
            attributes = try sealing(attributes, session: session.handle, in: view)
        }
        if let problem = ApplicationObject.problem(attributes) {
            throw Refusal(problem)
        }
        let numbers = try askCluster(.create(attributes), fingerprint: fingerprint, in: view)
        guard let number = numbers.first else { throw .device }
        awaitDirectory { $0.key(number: number) != nil }
        return applicationHandle(of: number)
    }

    func changeTokenObject(
        _ number: UInt64, _ session: Session, _ template: [WireAttribute], in view: DirectoryView
    ) throws(Refusal) {
        try mayChange(number, session, in: view)
        let attributes = try Self.flat(template)
        if let problem = ApplicationObject.problem(ofChange: attributes) {
            throw Refusal(problem)
        }
        for attribute in attributes where attribute.isPermission {
            guard case .value(let old)? = view.key(number: number)?.answer(attribute.type) else {
                throw Refusal(CKR_ATTRIBUTE_TYPE_INVALID)
            }
            guard old != [0] || attribute.value == [0] else { throw Refusal(CKR_ATTRIBUTE_READ_ONLY) }
        }
        _ = try askCluster(.change(number: number, attributes), in: view)
        awaitDirectory { view in
            guard let key = view.key(number: number) else { return true }
            return template.allSatisfy { attribute in
                guard case .value(let value) = key.answer(attribute.type),
                    case .bytes(let wanted) = attribute.value
                else { return false }
                return value == wanted
            }
        }
    }

    func destroyTokenObject(_ number: UInt64, _ session: Session, in view: DirectoryView) throws(Refusal) {
        try mayChange(number, session, in: view)
        placeDependents(of: .token(number), in: view)
        _ = try askCluster(.destroy(number: number), in: view)
        _ = publicKeys.withLock { $0.removeValue(forKey: number) }
        awaitDirectory { $0.key(number: number) == nil }
    }

    func mayChangeToken(_ session: Session, in view: DirectoryView) throws(Refusal) {
        guard session.isReadWrite else { throw .readOnly }
        guard mayUsePrivate(in: view) else { throw .notLoggedIn }
    }

    /// Master keys of the CMS are administered in the cluster.
    private func mayChange(_ number: UInt64, _ session: Session, in view: DirectoryView) throws(Refusal) {
        guard number >= ApplicationObjectLimits.firstNumber else {
            throw Refusal(CKR_TOKEN_WRITE_PROTECTED, "only custodians can change or destroy a master key")
        }
        try mayChangeToken(session, in: view)
    }

    static func flat(_ template: [WireAttribute]) throws(Refusal) -> [ObjectAttribute] {
        var attributes: [ObjectAttribute] = []
        for attribute in template where attribute.type != UInt64(CKA_TOKEN) {
            guard case .bytes(let bytes) = attribute.value else { throw Refusal(CKR_TEMPLATE_INCONSISTENT) }
            guard attribute.type == UInt64(CKA_ALWAYS_AUTHENTICATE) else {
                attributes.append(ObjectAttribute(attribute.type, bytes))
                continue
            }
            if bytes.contains(where: { $0 != 0 }) {
                attributes.append(ObjectAttribute(CKA.storedAlwaysAuthenticate, true))
            }
        }
        return attributes
    }

    // MARK: Asking

    /// Has the cluster do something once, whichever token host passes it on. A request whose end stayed unknown goes on
    /// when the application repeats it.
    /// - Parameters:
    ///   - value: Of a request to keep a key, the session object that has the key's value.
    ///   - fingerprint: That of the value of a private data object.
    func askCluster(
        _ request: ObjectRequest, value: SessionObject? = nil, fingerprint: Int? = nil, in view: DirectoryView
    ) throws(Refusal) -> [UInt64] {
        let wish = UnfinishedRequests.Wish(
            request, value: fingerprint ?? value?.recipe.withLock { $0.fingerprint })
        let now = clock.now()
        var mayBeDone = false
        var sent: UnfinishedRequests.Request = (newRequestID(), request)
        do throws(Refusal) {
            if let earlier = unfinished.take(wish, at: now) {
                (sent, mayBeDone) = (earlier, true)
                let numbers = try ask(sent.id, sent.request, value, in: view, &mayBeDone)
                if try isInEffect(request, numbers) { return numbers }
                (sent, mayBeDone) = ((newRequestID(), request), false)
            }
            return try ask(sent.id, request, value, in: view, &mayBeDone)
        } catch {
            if mayBeDone, error == .device { unfinished.note(wish, sent, at: now) }
            // Whoever numbers master keys looks at the labels again, and must find the one that was in the way.
            if error.code == CKR_ATTRIBUTE_VALUE_INVALID, let label = request.masterLabel {
                awaitDirectory { !$0.directory.keys.keys(label: label).isEmpty }
            }
            throw error
        }
    }

    private func newRequestID() -> RequestID {
        RequestID(high: environment.random(), low: environment.random())
    }

    /// Whether the outcome of an earlier request still holds. Its objects may have been destroyed or changed since.
    private func isInEffect(_ request: ObjectRequest, _ numbers: [UInt64]) throws(Refusal) -> Bool {
        let template: [ObjectAttribute]
        switch request {
        case .destroy: return true
        // Making the change again does no harm.
        case .change: return false
        case .generate(let key), .keep(let key, _): template = key.template
        case .create(let attributes): template = attributes
        }
        guard
            directorySource.synchronize(
                until: clock.now() + .nanoseconds(ProviderLimits.directoryLagNanoseconds))
        else { throw .device }
        return awaitDirectory { view in
            guard let key = numbers.last.flatMap(view.key(number:)) else { return false }
            return numbers.allSatisfy { view.key(number: $0) != nil }
                && template.value(CKA.LABEL) ?? key.labelBytes == key.labelBytes
                && template.value(CKA.ID) ?? key.identifier == key.identifier
        }
    }

    private func ask(
        _ id: RequestID, _ request: ObjectRequest, _ value: SessionObject?, in view: DirectoryView,
        _ mayBeDone: inout Bool
    ) throws(Refusal) -> [UInt64] {
        var time: Duration = CallLimits.change
        // The cluster gives an HSM up to two minutes to find large primes.
        if case .generate(let key) = request, key.publicTemplate?.number(CKA.MODULUS_BITS) ?? 0 > 2_048 {
            time *= 5
        }
        // Without a value, the token host only passes the request on.
        var call: ProviderCall = ProviderCall(
            view: view, keys: value.map { [.session($0)] } ?? [], needsService: value != nil,
            retry: .underRequestID,
            check: CallCheck(), deadline: clock.now() + time,
            requestTimeout: ProviderLimits.changeRequestTimeout)
        var plan: SingleRequest = SingleRequest { references in
            guard case .keep(let key, object: _) = request else { return .objects(id, request) }
            return .keep(id, key, references[0])
        }
        do throws(CallError) {
            if let value { try compareValue(value, of: &call) }
            guard case .handles(let numbers, _) = try run(&call, &plan).reply.body else {
                throw CallError(.deviceError)
            }
            return numbers
        } catch {
            mayBeDone = mayBeDone || error.mayHaveEffect
            // An earlier attempt has destroyed the object.
            if case .destroy = request, mayBeDone, error.reply?.returnValue == CKR.OBJECT_HANDLE_INVALID {
                return []
            }
            throw error == CallError(.outdatedHost) ? .writeProtected : Refusal(error, in: view)
        }
    }

    /// Waits until this machine's node has published what the cluster has done. One that lags for long does not turn
    /// what is done into a failure.
    @discardableResult
    func awaitDirectory(_ isThere: (DirectoryView) -> Bool) -> Bool {
        let begin = clock.now().nanoseconds
        while clock.now().nanoseconds < begin + ProviderLimits.directoryLagNanoseconds {
            _ = try? updateObjects()
            if let view = directories.view(), isThere(view) { return true }
            if clock.now().nanoseconds > begin + ProviderLimits.usualLagNanoseconds {
                transport.connectToAllNodes()
            }
            clock.sleep(nanoseconds: CallLimits.pollPause.lowerBound.wholeNanoseconds)
        }
        return false
    }

    // MARK: Public keys

    /// Attributes of PKCS#11 v2.40, which older tokens reject. The application has no handle to copy or destroy the
    /// session object with. Some HSMs allow each CKA_ID only once, and every application has its own object.
    private static let irrelevantToUse = [CKA.COPYABLE, CKA.DESTROYABLE, UInt64(CKA_PUBLIC_KEY_INFO), CKA.ID]

    /// The source to work with: a public key of the cluster stands on no token, and is made a session object there.
    func usable(_ source: KeySource, in view: DirectoryView) -> KeySource {
        guard case .token(let number) = source, let key = view.key(number: number),
            key.objectClass == UInt64(CKO_PUBLIC_KEY)
        else { return source }
        return .session(
            publicKeys.withLock { known in
                if let object = known[number] { return object }
                let template = key.sessionTemplate.filter { !Self.irrelevantToUse.contains($0.type) }
                let object = SessionObject(handle: 0, owner: 0, recipe: .create(template: template))
                known[number] = object
                return object
            })
    }
}

extension Directory.Key {
    /// The template of a session object that is this public object.
    var sessionTemplate: [WireAttribute] {
        let uses: [CK_ATTRIBUTE_TYPE] =
            isKey ? [CKA_ENCRYPT, CKA_VERIFY, CKA_VERIFY_RECOVER, CKA_WRAP, CKA_DERIVE] : []
        let types =
            [CKA_CLASS, CKA_CERTIFICATE_TYPE, CKA_KEY_TYPE, CKA_LABEL, CKA_ID].map { UInt64($0) }
            + attributes.map { $0.type }.filter { !Self.notGiven.contains($0) } + uses.map { UInt64($0) }
        return Set(types).sorted().compactMap { type in
            // Data objects have no CKA_ID, and tokens older than PKCS#11 v2.40 have neither of the other two.
            if type == CKA.ID, objectClass == CKO.DATA { return nil }
            if type == CKA.COPYABLE || type == CKA.DESTROYABLE, case .value([1]) = answer(type) { return nil }
            guard case .value(let value) = answer(type) else { return nil }
            return WireAttribute(type, bytes: value)
        } + [
            WireAttribute(UInt64(CKA_TOKEN), bytes: boolByte(false)),
            WireAttribute(UInt64(CKA_PRIVATE), bytes: boolByte(flags.contains(.isPrivate))),
        ]
    }

    /// What the token says of an object, and no template: CKA_TRUSTED, CKA_LOCAL, CKA_KEY_GEN_MECHANISM,
    /// CKA_MODULUS_BITS.
    private static let notGiven: Set<UInt64> = [
        CKA.TRUSTED, CKA.MODULUS_BITS, CKA.LOCAL, CKA.KEY_GEN_MECHANISM,
    ]
}
