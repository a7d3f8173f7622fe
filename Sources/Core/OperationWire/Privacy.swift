import ClusterModel

// Which objects exist only for applications that have logged in (PKCS#11 v2.40 §2.4, §4.4: CKA_PRIVATE). Both ends ask
// here: the provider, so that the application hears it at once, and the token host, since a provider may say anything.

extension [WireAttribute] {
    /// CKA_PRIVATE of an object that is made of this template. Tokens complete one that says nothing in different ways;
    /// here public keys and certificates are public then, and everything else is private.
    /// - Parameter objectClass: The CKO_ number where the template need not name it.
    package func isPrivate(_ objectClass: UInt64? = nil) -> Bool {
        if let given = bytes(of: CKA.PRIVATE) { return given.contains { $0 != 0 } }
        let named = bytes(of: CKA.CLASS).flatMap {
            [ObjectAttribute(CKA.CLASS, $0)].number(CKA.CLASS)
        }
        let objectClass = objectClass ?? named
        return objectClass != CKO.PUBLIC_KEY && objectClass != CKO.CERTIFICATE
    }

    /// The same template, which says CKA_PRIVATE.
    package func sayingPrivacy(_ objectClass: UInt64? = nil) -> [WireAttribute] {
        guard bytes(of: CKA.PRIVATE) == nil else { return self }
        return self + [WireAttribute(CKA.PRIVATE, bytes: [isPrivate(objectClass) ? 1 : 0])]
    }

    private func bytes(of type: UInt64) -> [UInt8]? {
        for attribute in self where attribute.type == type {
            if case .bytes(let bytes) = attribute.value { return bytes }
        }
        return nil
    }
}

extension Operation {
    /// The objects that it uses.
    package var objects: [ObjectReference] {
        switch self {
        case .data(_, let key, let mechanism, input: _, signature: _): key.asArray + mechanism.objects
        case .streamBegin(_, _, let key, let mechanism): key.asArray + mechanism.objects
        case .streamUpdateKey(_, let key): [key]
        case .derive(let base, let mechanism, template: _),
            .deriveValue(let base, let mechanism, template: _):
            [base] + mechanism.objects
        case .wrap(let wrappingKey, let mechanism, let key): [wrappingKey, key] + mechanism.objects
        case .unwrap(let unwrappingKey, let mechanism, wrapped: _, template: _):
            [unwrappingKey] + mechanism.objects
        case .copyObject(let object, template: _), .destroyObject(let object),
            .getAttributes(let object, types: _),
            .setAttributes(let object, template: _), .objectSize(let object), .keep(_, _, let object),
            .fingerprint(let object, _):
            [object]
        case .streamUpdate, .streamEnd, .streamRest, .streamAbandon, .randomBytes, .seedRandom, .generateKey,
            .generateKeyPair,
            .createObject, .logIn, .logOut, .closeSession, .objects, .diversify, .clients, .cancel,
            .generatePackaged, .restore, .sealData, .openData, .listObjects, .listPublicObjects,
            .reportResult, .report:
            []
        }
    }

    /// The mechanism that it names.
    package var mechanism: WireMechanism? {
        switch self {
        case .data(_, _, let mechanism, _, _), .streamBegin(_, _, _, let mechanism),
            .derive(_, let mechanism, _),
            .deriveValue(_, let mechanism, _), .wrap(_, let mechanism, _), .unwrap(_, let mechanism, _, _),
            .generateKey(let mechanism, _), .generateKeyPair(let mechanism, _, _):
            mechanism
        case .generatePackaged(let generation, _): generation.mechanism
        default: nil
        }
    }

    /// Whether it includes C_SignInit, C_DecryptInit or the like, to which CKA_ALWAYS_AUTHENTICATE applies.
    package var startsDataFunction: Bool {
        switch self {
        case .data(_, let key, _, _, _), .streamBegin(_, _, let key, _): key != nil
        default: false
        }
    }

    /// CKA_PRIVATE of each object that it makes, in the order of their handles; nil for that of the copied object.
    package var privacyOfMade: [Bool?] {
        switch self {
        case .derive(_, _, let template), .deriveValue(_, _, let template), .generateKey(_, let template):
            [template.isPrivate(CKO.SECRET_KEY)]
        case .unwrap(_, _, wrapped: _, let template), .createObject(let template): [template.isPrivate()]
        case .generateKeyPair(_, let publicTemplate, let privateTemplate):
            [
                publicTemplate.isPrivate(CKO.PUBLIC_KEY),
                privateTemplate.isPrivate(CKO.PRIVATE_KEY),
            ]
        case .generatePackaged(let generation, _): generation.operation.privacyOfMade
        case .copyObject(_, let template):
            [template.contains { $0.type == CKA.PRIVATE } ? template.isPrivate() : nil]
        default: []
        }
    }
}

extension ObjectReference? {
    fileprivate var asArray: [ObjectReference] { map { [$0] } ?? [] }
}
