// Finds and reads the objects that applications have on a token under their own names. Nothing here changes them.

import ClusterModel
import PKCS11

extension TokenOperator {
    func carryOut(_ request: NativeRequest) throws -> NativeReply {
        switch request {
        case .list(let listing): return .listing(try listAll(listing))
        case .read(let name, let proofs): return .objects(try read(name, expecting: proofs))
        case .create(let object, let source, let existing):
            try create(object, from: source, existing: existing)
            return .created
        case .eraseHelpers: return .erased(remaining: try eraseHelpers())
        case .sealData(let value, let key, let slot):
            return .data(try sealData(value, storageKey: key, in: slot))
        case .openData(let sealed, let key, let slot):
            return .data(try openData(sealed, storageKey: key, in: slot))
        }
    }

    /// The token objects with this class, label and CKA_ID. The label may lack a vendor's suffix.
    /// - Parameter bindsValue: The identity of each handle includes the key's check value or modulus, if it has one.
    func nativeObjects(_ object: ForeignObject, bindsValue: Bool = false) throws -> [ObjectHandle] {
        let (name, objectClass): (ForeignKey, ObjectClass) = (
            object.name, ObjectClass(rawValue: UInt(object.objectClass))
        )
        var read: [SizedAttribute] = Session.keyIdentity.filter { ObjectShape(objectClass).mayHave($0.type) }
        if (CKO.PUBLIC_KEY...CKO.SECRET_KEY).contains(object.objectClass) {
            read.append((AttributeKey<KeyType>.keyType.type, MemoryLayout<UInt>.size))
        }
        func hasLabel(_ found: ObjectHandle) -> Bool {
            let label: String = ReplicaLabel.original(found.identity[.label] ?? "")
            return label == name.label || DecoratedLabel.withoutSuffix(label) == name.label
        }
        func search(byLabel: Bool) throws -> [ObjectHandle] {
            let template: Template = Template {
                $0[.objectClass] = objectClass
                if byLabel { $0[.label] = name.label }
                if !name.identity.isEmpty { $0[.id] = name.identity }
            }
            return try session.findTokenObjects(matching: template, limit: Limits.foundObjects) {
                session, found throws(PKCS11Error) in
                var identity: Template = try session.attributes(of: found, sized: read)
                guard bindsValue, objectClass == .secretKey || identity[.keyType] == .rsa else {
                    return identity
                }
                let value: AttributeKey<[UInt8]> = objectClass == .secretKey ? .checkValue : .modulus
                do throws(PKCS11Error) {
                    identity[value] = try session.attribute(value, of: found).flatMap {
                        $0.allSatisfy { $0 == 0 } ? nil : $0
                    }
                } catch {
                    // Not every HSM has a check value.
                    if error.isTransient { throw error }
                }
                return identity
            }.filter { $0.identity[.id] ?? [] == name.identity && hasLabel($0) }
        }
        var found: [ObjectHandle] = try search(byLabel: true)
        // A label may be unset, not text, or listed with a suffix by which the module does not find it.
        if found.isEmpty,
            !name.identity.isEmpty || name.label.isEmpty || name.label.unicodeScalars.contains("\u{FFFD}")
        {
            found = try search(byLabel: false)
        }
        // Scans name a replica of another catalog by its identity, whichever CKA_ID it has.
        if found.isEmpty, KeyIdentity(bytes: name.identity) != nil, object.hasSecret {
            found = try replicas(of: name.identity, [objectClass]).filter(hasLabel)
            if found.isEmpty, !bindsValue { found = try referencedOriginals(listedAs: name, [objectClass]) }
        }
        return found
    }

    /// The portable attributes that an object has.
    func portableAttributes(of object: ObjectHandle, class objectClass: UInt64) throws -> [ObjectAttribute] {
        let isKey: Bool = (CKO.PUBLIC_KEY...CKO.SECRET_KEY).contains(objectClass)
        let keyType: KeyType? =
            try object.identity[.keyType] ?? (isKey ? session.attribute(.keyType, of: object) : nil)
        var types: [UInt64] = ObjectAttribute.portableTypes(
            ofClass: objectClass, keyType: keyType.map { UInt64($0.rawValue) })
        // Every object has this one, so its absence shows a module that has stopped at one that the object lacks.
        types = types.filter { $0 != CKA.PRIVATE } + [CKA.PRIVATE]
        let all: [ObjectAttribute]
        do {
            all = try values(of: object, types)
        } catch let error as PKCS11Error where error.returnValue == .generalError {
            // SoftHSM cannot read the dates of a private object back.
            types.removeAll { $0 == CKA.START_DATE || $0 == CKA.END_DATE }
            all = try values(of: object, types)
        }
        guard all.value(CKA.PRIVATE) == nil || all.value(CKA.CLASS) == nil else { return all }
        return try types.flatMap { try values(of: object, [$0]) }
    }

    private func read(_ name: ForeignObject, expecting proofs: [ExpectedProof]) throws -> [NativeObject] {
        let found: [ObjectHandle] = try nativeObjects(name)
        let tooMany: EndpointFailure = EndpointFailure(
            .keyMismatch, detail: "too many objects (\(found.count)) have this class, label and CKA_ID")
        guard found.count <= NativeObject.groupLimit.objects else { throw tooMany }
        var bytes: Int = 0
        return try found.map { handle in
            var object: NativeObject = NativeObject(
                try portableAttributes(of: handle, class: name.objectClass))
            bytes += object.attributes.reduce(0) { $0 + $1.value.count }
            guard bytes <= NativeObject.groupLimit.bytes else { throw tooMany }
            try readTemplates(of: handle, into: &object)
            object.matches = try proofs.map { try matches(handle, object.attributes, $0) }
            return object
        }
    }

    private func readTemplates(of handle: ObjectHandle, into object: inout NativeObject) throws {
        guard object.attributes.value(CKA.KEY_TYPE) != nil else { return }
        var types: [UInt64] = [CKA.WRAP_TEMPLATE, CKA.UNWRAP_TEMPLATE]
        if object.attributes.number(CKA.CLASS) != CKO.PUBLIC_KEY { types.append(CKA.DERIVE_TEMPLATE) }
        for type in try session.filledTypes(among: types.map { AttributeType(UInt($0)) }, in: handle) {
            if type.rawValue == CKA.UNWRAP_TEMPLATE, let nested = try session.nestedTemplate(type, of: handle)
            {
                object.unwrapTemplate = nested.objectAttributes
            } else {
                object.unreadTemplates.append(UInt64(type.rawValue))
            }
        }
    }

    /// Whether a key with these attributes reproduces a proof; nil if its HSM refuses the computation.
    func matches(_ object: ObjectHandle, _ attributes: [ObjectAttribute], _ expected: ExpectedProof) throws
        -> Bool?
    {
        // Its use would need a second login.
        guard !attributes.flag(CKA.ALWAYS_AUTHENTICATE) else { return nil }
        let keyType: UInt64? = attributes.number(CKA.KEY_TYPE)
        switch expected.replica {
        case .master(_, let algorithm):
            guard let algorithm, keyType == algorithm.kind.keyType else { return false }
            return try unlessRejected {
                try proof(of: object, algorithm, challenge: expected.challenge)
            }?.matches(expected.proof)
        case .application(let specification):
            let kind: ApplicationKey.Kind = try specification.kind()
            guard keyType == kind.keyType else { return false }
            var key: ApplicationKey = specification.key
            guard kind.isPair else {
                return try unlessRejected {
                    try withProvingKey(object, attributes, as: key) {
                        try secretProof($0, kind, key, expected.challenge)
                    }
                }?.matches(expected.proof)
            }
            // The proof of a pair does not depend on the use that has shown the match.
            key.template = attributes
            func isSame(_ object: ObjectHandle, _ key: ApplicationKey) throws -> Bool {
                do {
                    return try proof(of: object, key, expected.challenge).matches(expected.proof)
                } catch let failure as EndpointFailure where failure == .wrongPrivateKey {
                    return false
                }
            }
            // A signing key that was handed over after its deactivation has no use left.
            return try unlessRejected { try isSame(object, key) }
                ?? withSigningCopy(of: object, attributes, as: key, isSame)
        }
    }

    func values(of object: ObjectHandle, _ numbers: [UInt64]) throws -> [ObjectAttribute] {
        try session.attributes(of: object, numbers.map { AttributeType(UInt($0)) }).objectAttributes.filter {
            !$0.value.isEmpty
        }
    }
}

extension Template {
    init(_ attributes: [ObjectAttribute]) {
        self.init()
        for attribute in attributes {
            self[AttributeKey<[UInt8]>(AttributeType(UInt(attribute.type)))] = attribute.value
        }
    }

    var objectAttributes: [ObjectAttribute] {
        types.map { ObjectAttribute(UInt64($0.rawValue), self[AttributeKey<[UInt8]>($0)] ?? []) }
    }
}
