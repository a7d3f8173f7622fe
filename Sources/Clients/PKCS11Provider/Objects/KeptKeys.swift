internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Keys of the cluster whose value the application gives (CKA_TOKEN in C_CreateObject, C_UnwrapKey, C_DeriveKey and
// C_CopyObject). The value goes to one token host, as a session object that is made like any other, and leaves that one
// only wrapped, for the other tokens. When the host is lost, the object is made anew elsewhere and the same request
// repeated there. It belongs to a session of its own, with whose end it goes, whatever becomes of the request.

extension SessionObject {
    /// Only the object of `Library.keep` has a session but no handle.
    var becomesTokenKey: Bool { handle == 0 && owner != 0 }
}

extension Library {
    /// Has the cluster keep a key.
    /// - Parameters:
    ///   - template: What the application wants the key to be like.
    ///   - original: The key that it is a copy of.
    ///   - recipe: Makes the session object; given the template for it, which names no value.
    func keep(
        _ template: [WireAttribute], _ session: Session, in view: DirectoryView,
        copyOf original: KeySource? = nil, isCarrierUsable: Bool = true, _ recipe: ([WireAttribute]) -> Recipe
    ) throws(Refusal) -> CK_OBJECT_HANDLE {
        func attempt(adding more: [WireAttribute]) throws(Refusal) -> CK_OBJECT_HANDLE {
            try store(template, session, in: view, copyOf: original, isCarrierUsable: isCarrierUsable) {
                recipe($0 + more)
            }
        }
        let length = template.filter { $0.type == CKA.VALUE_LEN }
        guard case .unwrap = recipe([]), !length.isEmpty else { return try attempt(adding: []) }
        // Formats without padding and some HSMs need the length to unwrap. Other HSMs reject it.
        do throws(Refusal) {
            return try attempt(adding: length)
        } catch {
            let rejections = [CKR_ATTRIBUTE_READ_ONLY, CKR_ATTRIBUTE_TYPE_INVALID, CKR_TEMPLATE_INCONSISTENT]
            guard rejections.contains(error.code) else { throw error }
            return try attempt(adding: [])
        }
    }

    private func store(
        _ template: [WireAttribute], _ session: Session, in view: DirectoryView, copyOf original: KeySource?,
        isCarrierUsable: Bool, _ recipe: ([WireAttribute]) -> Recipe
    ) throws(Refusal) -> CK_OBJECT_HANDLE {
        try mayChangeToken(session, in: view)
        var key = try Self.key(template).completed(within: view.directory.defaultUseLimits)
        let own = try openSession(readWrite: true)
        defer { try? closeSession(own) }
        var value = SessionObject(
            handle: 0, owner: own, recipe: recipe(key.carrier(isSensitive: true)))
        if key.needsLength {
            var length = try self.length(of: value, in: view)
            if length == 0 {
                // Some tokens tell how long an unwrapped key is only where they would tell its value.
                let readable: SessionObject = SessionObject(
                    handle: 0, owner: own, recipe: recipe(key.carrier(isSensitive: false)))
                do throws(Refusal) {
                    length = try self.length(of: readable, in: view)
                } catch {
                    guard key.kind == .aes, !error.isTemporary else { throw error }
                }
                if length > 0 { value = readable }
            }
            if length == 0, key.kind == .aes {
                length = try self.length(of: value, byWrapping: true, in: view)
            }
            guard length > 0 else {
                throw Refusal(
                    CKR_TEMPLATE_INCOMPLETE,
                    "the HSM does not report the key's length; add CKA_VALUE_LEN to the template")
            }
            key.template.append(ObjectAttribute(CKA.VALUE_LEN, number: length))
        }
        if let problem = key.problem { throw Refusal(problem) }
        try unwrap(value, in: view)
        if isCarrierUsable || key.template.value(CKA.CHECK_VALUE) != nil {
            // A copy of a session key may encrypt for this purpose even if its original may not.
            let source: KeySource =
                if case .token(let number)? = original { .token(number) } else { .session(value) }
            try addCheckValue(to: &key, of: source, session: own, in: view)
        }
        let number = try askCluster(.keep(key, object: 0), value: value, in: view).first
        guard let number else { throw .device }
        awaitDirectory { $0.key(number: number).map { !$0.replicas.isEmpty } ?? false }
        return applicationHandle(of: number)
    }

    /// The key as the catalog is to have it, except for the uses that the template omits.
    private static func key(_ template: [WireAttribute]) throws(Refusal) -> ApplicationKey {
        guard let objectClass = template.number(CKA_CLASS), let keyType = template.number(CKA_KEY_TYPE)
        else { throw Refusal(CKR_TEMPLATE_INCOMPLETE) }
        guard let kind = ApplicationKey.Kind(keyType: keyType) else {
            throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID)
        }
        var key = ApplicationKey(
            mechanism: kind.generation,
            template: try flat(template.filter { !SessionObject.value.contains($0.type) }),
            publicTemplate: nil)
        key.isImported = true
        guard kind.isPair == (objectClass == UInt64(CKO_PRIVATE_KEY)) else {
            throw Refusal(CKR_TEMPLATE_INCONSISTENT)
        }
        if let bytes = template.bytes(CKA_VALUE)?.count, !kind.isPair {
            guard bytes == template.number(CKA_VALUE_LEN).map({ Int(clamping: $0) }) ?? bytes else {
                throw Refusal(CKR_TEMPLATE_INCONSISTENT)
            }
            guard bytes == kind.fixedBytes ?? bytes else { throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID) }
            if key.needsLength {
                key.template.append(ObjectAttribute(CKA.VALUE_LEN, number: UInt64(bytes)))
            }
        }
        return key
    }

    /// Other objects are created when they are first used, but only a call of its own can reject a wrapped key.
    private func unwrap(_ object: SessionObject, in view: DirectoryView) throws(Refusal) {
        guard case .unwrap(let key, let mechanism, _, _) = object.recipe.withLock({ $0 }),
            object.placements.withLock({ $0.isEmpty })
        else { return }
        // A private key is never compared, so only its rejection needs a second HSM.
        let isExempt: Bool =
            view.masterKeyRule != .required && view.comesFromMasterKey(key)
            && !view.comesFromMasterKey(.session(object))
        var check: CallCheck = CallCheck()
        (check.type, check.valueForBadInput) = (
            CallType(mechanism: mechanism.mechanism.type), CKR.WRAPPED_KEY_INVALID
        )
        try create(object, check: isExempt ? check : nil, in: view)
    }

    private func length(of object: SessionObject, byWrapping: Bool = false, in view: DirectoryView)
        throws(Refusal) -> UInt64
    {
        try unwrap(object, in: view)
        let type = UInt64(CKA_VALUE_LEN)
        let answer = try attributes(
            of: object, byWrapping ? [type, CKA.carrier] : [type], session: object.owner, in: view
        ).first
        guard case .value(let bytes)? = answer else { return 0 }
        return [ObjectAttribute(type, bytes)].number(type) ?? 0
    }

    /// Compares the check value that the application gives with the real one. A key for a block cipher gets it
    /// whenever an HSM can compute it.
    private func addCheckValue(
        to key: inout ApplicationKey, of source: KeySource, session: UInt64, in view: DirectoryView
    ) throws(Refusal) {
        let type = UInt64(CKA_CHECK_VALUE)
        let given = key.template.value(type)
        guard let kind = key.kind, !kind.isPair, given != [] else { return }
        if given == nil, kind == .genericSecret { return }
        let computed: [UInt8]
        if case .token(let number) = source, let original = view.key(number: number) {
            computed = try checkValue(of: original, session: session, in: view)
        } else {
            do throws(Refusal) {
                computed = try checkValue(of: source, keyType: kind.keyType, session: session, in: view)
            } catch {
                // An HSM in FIPS mode stores triple DES keys without encrypting with them.
                guard !error.isTemporary, error.cause != nil else { throw error }
                guard let given else { return }
                guard
                    case .value(let own)? = try answers(of: source, [type], session: session, in: view).first,
                    own.count == given.count
                else {
                    throw Refusal(
                        error.code,
                        "no HSM can compute the key's check value; omit CKA_CHECK_VALUE from the template")
                }
                computed = own
            }
        }
        guard given == nil || given == computed else { throw Refusal(CKR_ATTRIBUTE_VALUE_INVALID) }
        if !computed.isEmpty { key.template.set(ObjectAttribute(type, computed)) }
    }

    // MARK: Copies

    /// C_CopyObject into the cluster, of a session object or of a key of the cluster.
    func copyIntoCluster(
        _ source: KeySource, _ template: [WireAttribute], _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> CK_OBJECT_HANDLE {
        try mayChangeToken(session, in: view)
        func read(_ types: [UInt64]) throws(Refusal) -> [WireAttribute] {
            let answers = try answers(of: source, types, session: session.handle, in: view)
            return zip(types, answers).compactMap { type, answer in
                guard case .value(let bytes) = answer, !bytes.isEmpty else { return nil }
                return WireAttribute(type, bytes: bytes)
            }
        }
        let rights = try read([UInt64(CKA_CLASS), UInt64(CKA_COPYABLE), UInt64(CKA_EXTRACTABLE)])
        let isSecret = Self.isSecret(rights)
        guard rights.bool(CKA_COPYABLE) != false else { throw Refusal(CKR_ACTION_PROHIBITED) }
        if case .session(let object) = source, isSecret, rights.bool(CKA_EXTRACTABLE) == false,
            !object.hasPackage
        {
            throw Refusal(CKR_KEY_UNEXTRACTABLE)
        }
        // SoftHSM gives keys that it derives a check value of another method; the right one is computed.
        var kept = try read(Self.copied + (isSecret ? [] : [UInt64(CKA_VALUE), UInt64(CKA_CHECK_VALUE)]))
        kept += try read([CKA.MODIFIABLE, CKA.DESTROYABLE]).filter {
            $0.value == .bytes([0])
        }
        // opencryptoki reports no length for a key whose template had only the value.
        if kept.number(CKA_VALUE_LEN) ?? 0 == 0, case .session(let object) = source,
            kept.number(CKA_KEY_TYPE).flatMap({ ApplicationKey.Kind(keyType: $0) })?.hasLengthAttribute
                == true,
            let length = object.requested({ $0.bytes(CKA_VALUE)?.count })
        {
            kept = kept.changed(by: [WireAttribute(CKA.VALUE_LEN, bytes: ulongBytes(UInt64(length)))])
        }
        if !isSecret {
            kept += try read([CKA.PRIVATE])
            try Self.checkPrivacy(ofCopy: template, wasPrivate: kept.isPrivate())
        }
        if isSecret, rights.bool(CKA_EXTRACTABLE) == true { kept = kept.adding(CKA_EXTRACTABLE, [1]) }
        kept.removeAll { one in template.contains { $0.type == one.type } }
        guard isSecret else { return try createTokenObject(session, kept + template, in: view) }
        return try keep(kept + template, session, in: view, copyOf: source) { carrier in
            // What it is cannot be said again of a copy, nor how well it is kept.
            .copy(source, template: carrier.filter { !Self.settled.contains($0.type) })
        }
    }

    /// A copy of a private object cannot be public.
    static func checkPrivacy(ofCopy template: [WireAttribute], wasPrivate: Bool) throws(Refusal) {
        if wasPrivate, template.bool(CKA_PRIVATE) == false { throw Refusal(CKR_TEMPLATE_INCONSISTENT) }
    }

    /// What a copy has from its original, whatever a template says.
    private static let settled: Set<UInt64> = [
        UInt64(CKA_CLASS), UInt64(CKA_KEY_TYPE), UInt64(CKA_PRIVATE), UInt64(CKA_SENSITIVE),
        UInt64(CKA_EXTRACTABLE),
    ]

    /// What a copy has of its original: CKA_CLASS, names, what a certificate says, CKA_KEY_TYPE, uses,
    /// dates, and what is public of a key.
    private static let copied: [UInt64] =
        [
            CKA.CLASS, CKA.LABEL, CKA.APPLICATION, CKA.OBJECT_ID, CKA.CERTIFICATE_TYPE, CKA.ISSUER,
            CKA.SERIAL_NUMBER, CKA.CERTIFICATE_CATEGORY, CKA.KEY_TYPE, CKA.SUBJECT, CKA.ID,
        ]
        + Array(CKA.ENCRYPT...CKA.DERIVE) + [CKA.START_DATE, CKA.END_DATE, CKA.VALUE_LEN]
        + ApplicationKey.Kind.publicComponents + [CKA.ALLOWED_MECHANISMS]

    // MARK: Asking for it

    /// Compares a value that comes from a master key, and limits the call to the routes that agree on it.
    func compareValue(_ value: SessionObject, of call: inout ProviderCall) throws(CallError) {
        guard call.view.checksMasterKey(call.keys) else { return }
        call.allowed = call.eligibleRoutes
        let use: ProviderCall = ProviderCall(session: value.owner, view: call.view)
        if try !compare(.session(value), among: &call.allowed, for: use), value.canBeRemade {
            // A token host whose fingerprint came too late would take its object for checked. A new one needs a proof.
            value.placements.withLock { $0 = [:] }
        }
    }
}

extension SessionObject {
    /// Whether a token host can restore it for replication although it is not extractable.
    fileprivate var hasPackage: Bool {
        switch recipe.withLock({ $0 }) {
        case .restore: true
        case .copy(.session(let original), _): original.hasPackage
        default: false
        }
    }
}

extension ApplicationKey {
    fileprivate var needsLength: Bool {
        kind?.hasLengthAttribute == true && template.value(CKA.VALUE_LEN) == nil
    }

    /// The template of the session object that brings the value: it may leave the token host, wrapped, and may do what
    /// the key may. With a little more, its check value can be computed, or its public half; and master keys prove
    /// themselves by a derivation.
    fileprivate func carrier(isSensitive: Bool) -> [WireAttribute] {
        var helping: [UInt64] = kind?.pair?.publicValue == nil ? [] : [CKA.SIGN]
        if kind?.isBlockCipher == true {
            helping = KeyLabel.names(template) ? [CKA.ENCRYPT, CKA.DERIVE] : [CKA.ENCRYPT]
        }
        // The node may choose any proof. Some HSMs refuse a key that wraps and decrypts, and a carrier wraps nothing.
        let choices: [ApplicationKey] = proofChoices
        let decrypts: Bool = choices.contains { $0.provingAttribute == CKA.DECRYPT }
        if decrypts { helping.append(CKA.DECRYPT) }
        if choices.contains(where: { $0.chosenProof == CKA.SIGN }) { helping.append(CKA.SIGN) }
        let omitsWrap: Bool = decrypts && !template.flag(CKA.DECRYPT)
        let uses = (kind?.uses ?? []) + (kind?.isPair == true ? [CKA.SIGN_RECOVER] : [])
        let asked = (choices.first ?? self).forReplicas.template.filter {
            uses.contains($0.type) && !helping.contains($0.type)
        }
        .map { WireAttribute($0.type, bytes: omitsWrap && $0.type == CKA.WRAP ? boolByte(false) : $0.value) }
        return [
            WireAttribute(
                CKA.CLASS, bytes: ulongBytes(kind?.isPair == true ? CKO.PRIVATE_KEY : CKO.SECRET_KEY)),
            WireAttribute(CKA.KEY_TYPE, bytes: ulongBytes(kind?.keyType ?? 0)),
            WireAttribute(CKA.TOKEN, bytes: boolByte(false)),
            WireAttribute(CKA.PRIVATE, bytes: boolByte(true)),
            WireAttribute(CKA.SENSITIVE, bytes: boolByte(isSensitive)),
            WireAttribute(CKA.EXTRACTABLE, bytes: boolByte(true)),
        ] + asked + helping.map { WireAttribute($0, bytes: boolByte(true)) }
    }
}
