// Writes the objects of a partition under their own names, and removes what the cluster has stored on the token. A key
// gets its name last if it can, so that an interrupted call leaves no unusable object under that name.

import ClusterModel
import PKCS11

extension TokenOperator {
    private static let unfinishedLabel: String = ForeignObject.reservedPrefix + "hand-over"
    private static let rejectedAttributes: EndpointFailure = EndpointFailure(
        .mechanismMissing, detail: "hand over: the token rejects the key's attributes")
    /// Some tokens do not know these attributes, or accept them only from a security officer. The comparison that
    /// follows the hand-over reports each one that is missing.
    private static let dispensable: Set<UInt64> = [
        CKA.SIGN_RECOVER, CKA.VERIFY_RECOVER, CKA.PUBLIC_KEY_INFO, CKA.TRUSTED, CKA.START_DATE, CKA.END_DATE,
    ]

    func create(_ object: NativeObject, from source: NativeKeySource?, existing: Int) throws {
        let name: ForeignObject = ForeignObject(object.attributes)
        let changed: EndpointFailure = EndpointFailure(
            .busy, detail: "hand over: another request has changed the objects with this name")
        guard try nativeObjects(name).count == existing else { throw changed }
        var template: Template = Template([ObjectAttribute(CKA.TOKEN, true)] + object.attributes)
        template.unwrapTemplate = Template(object.unwrapTemplate)
        let created: ObjectHandle
        if let source {
            if source.replica.isSealed { template.seal() }
            template[.checkValue] = nil
            created = try createKey(template, from: source)
            try addCheckValue(to: created, object.attributes)
        } else {
            created = try inAcceptedForm(template) { try session.createObject($0) }
        }
        // An earlier request that has missed its deadline may have come in between.
        guard try nativeObjects(name).count > existing + 1 else { return }
        try session.destroyObject(created)
        throw changed
    }

    private func inAcceptedForm(_ template: Template, _ create: (Template) throws -> ObjectHandle) throws
        -> ObjectHandle
    {
        var forms: [Template] = [template]
        for omitted in [[CKA.TRUSTED], Self.dispensable] as [Set<UInt64>] {
            var form: Template = template
            for type in omitted { form[AttributeKey<[UInt8]>(AttributeType(UInt(type)))] = nil }
            if form != forms.last { forms.append(form) }
        }
        for form in forms.dropLast() {
            do {
                return try create(form)
            } catch let error as PKCS11Error where error.rejectsTemplate {
                continue
            } catch let failure as EndpointFailure where failure == Self.rejectedAttributes {
                continue
            }
        }
        return try create(forms[forms.count - 1])
    }

    private func createKey(_ template: Template, from source: NativeKeySource) throws -> ObjectHandle {
        let create: (Template) throws -> ObjectHandle = try creation(from: source)
        func checked(_ template: Template) throws -> ObjectHandle {
            let key: ObjectHandle = try inAcceptedForm(template, create)
            let uses: [AttributeKey<Bool>] = (CKA.ENCRYPT...CKA.DERIVE).map {
                AttributeKey(AttributeType(UInt($0)))
            }
            .filter { template[$0] != nil }
            let found: Template = try session.attributes(of: key, ObjectLimits.described + uses.map(\.type))
            guard found[.sensitive] == true, found[.extractable] == false || template[.extractable] == true
            else {
                try session.destroyObject(key)
                throw EndpointFailure(
                    .keyMismatch,
                    detail: "the token has ignored CKA_SENSITIVE or CKA_EXTRACTABLE; the key was destroyed")
            }
            if source.replica.isSealed { try confirmSeal(of: key) }
            // NSS gives an unwrapped private key every use of its type.
            var changes: Template = Template()
            for use in uses where found[use] == true && template[use] == false { changes[use] = false }
            if !changes.types.isEmpty {
                _ = try unlessRejected { try session.setAttributes(changes, of: key) }
            }
            return key
        }
        guard template[.modifiable] != false, template[.destroyable] != false else {
            return try checked(template)
        }
        var unnamed: Template = template
        unnamed[.label] = Self.unfinishedLabel
        let key: ObjectHandle = try checked(unnamed)
        let label: AttributeKey<[UInt8]> = AttributeKey(AttributeKey<String>.label.type)
        let name: Template = Template { $0[label] = template[label] ?? [] }
        guard try unlessRejected({ try session.setAttributes(name, of: key) }) == nil else { return key }
        try session.destroyObject(key)
        return try checked(template)
    }

    /// SoftHSM leaves the CKA_CHECK_VALUE of an unwrapped key empty, but accepts the right one afterwards.
    private func addCheckValue(to key: ObjectHandle, _ attributes: [ObjectAttribute]) throws {
        guard attributes.number(CKA.CLASS) == CKO.SECRET_KEY,
            try session.attribute(.checkValue, of: key)?.isEmpty == true
        else { return }
        let kind: ApplicationKey.Kind? = attributes.number(CKA.KEY_TYPE).flatMap {
            ApplicationKey.Kind(keyType: $0)
        }
        _ = try unlessRejected {
            var value: [UInt8]? = attributes.value(CKA.CHECK_VALUE)
            if value == nil, kind?.isBlockCipher == true, attributes.flag(CKA.ENCRYPT) {
                let cipher: KeyAlgorithm = kind == .aes ? .aes256 : .desEDE3
                let zeros: [UInt8] = [UInt8](repeating: 0, count: cipher.blockBytes)
                value = Array(
                    try session.encrypt(zeros, with: key, using: cipher.codebook).prefix(Self.checkValueBytes)
                )
            }
            guard let value else { return }
            try session.setAttributes(Template { $0[.checkValue] = value }, of: key)
        }
    }

    /// How to create an object with the key's value. That value has passed the key's proof, which the new object
    /// may be too restricted to compute.
    private func creation(from source: NativeKeySource) throws -> (Template) throws -> ObjectHandle {
        func prove(_ key: ObjectHandle) throws {
            guard try proof(of: key, source.replica, source.proof.challenge).matches(source.proof.proof)
            else {
                throw EndpointFailure(.keyMismatch, detail: "hand over: the key does not reproduce its proof")
            }
        }
        guard let wrapped = source.wrapped else {
            guard let replica = try objects(of: source.replica).first else {
                throw EndpointFailure(.keyNotFound, detail: "hand over: the token has no replica of the key")
            }
            try prove(replica)
            return { [self] in try copy(replica, as: $0) }
        }
        var twin: Template
        let (secretBytes, publicHalf): (Int?, [ObjectAttribute])
        switch source.replica {
        case .master(let key):
            (twin, secretBytes, publicHalf) = (try template(of: key), key.algorithm.keyBytes, [])
        case .application(let object):
            (twin, secretBytes, publicHalf) = (
                try template(of: object), object.key.secretBytes, object.key.publicAttributes
            )
        }
        (twin[.token], twin[.label], twin[.id]) = (false, TrialRun.label, try session.randomBytes(16))
        twin[.modifiable] = nil
        try withTemporary(
            unwrap(wrapped, template: twin, secretBytes: secretBytes, publicHalf: publicHalf), prove)
        return { [self] in
            do {
                return try unwrap(wrapped, template: $0, secretBytes: secretBytes, publicHalf: publicHalf)
            } catch let failure as EndpointFailure where failure.kind == .invalidRequest {
                // The same blob has just been unwrapped with other attributes.
                throw Self.rejectedAttributes
            }
        }
    }

    /// Names only the differences, because tokens refuse to set some attributes even to their present value.
    private func copy(_ replica: ObjectHandle, as template: Template) throws -> ObjectHandle {
        let current: [ObjectAttribute] = try values(of: replica, template.objectAttributes.map(\.type))
        var changes: Template = Template(
            template.objectAttributes.filter { current.value($0.type) != $0.value })
        changes.unwrapTemplate = template.unwrapTemplate
        return try session.copyObject(replica, changing: changes)
    }

    /// Returns the labels of the objects that the HSM refuses to destroy.
    func eraseHelpers() throws -> [String] {
        // The leader marks a token again for as long as it has the transport key.
        func order(_ label: String) -> Int {
            label == OwnerMarker.label ? 2 : label == Self.transportLabel ? 1 : 0
        }
        let helpers: Set<ForeignObject> = Set(
            try allObjects().compactMap(\.name).filter {
                $0.name.label.hasPrefix(ForeignObject.reservedPrefix)
                    && !$0.name.label.hasPrefix(ObjectLabel.prefix)
            })
        var remaining: [String] = []
        for helper in helpers.sorted(by: { order($0.name.label) < order($1.name.label) }) {
            for object in try nativeObjects(helper)
            where try unlessRejected({ try session.destroyObject(object) }) == nil {
                remaining.append(helper.name.label)
            }
        }
        return remaining
    }
}
