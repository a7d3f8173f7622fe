// Takes over objects of other applications. The original is never modified: the cluster's replica is a copy on the same
// token with a label and CKA_ID of its own, so an application that is connected directly keeps working. Where the HSM
// makes no copy, an `OriginalReference` takes its place.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// The attributes of certificates and public keys that nodes before `NativeRequest.version` keep.
    private static let publicTypes: [UInt64] =
        [
            CKA.CLASS, CKA.LABEL, CKA.VALUE, CKA.CERTIFICATE_TYPE, CKA.ISSUER, CKA.SERIAL_NUMBER,
            CKA.KEY_TYPE,
            CKA.SUBJECT, CKA.ID, CKA.ENCRYPT, CKA.VERIFY, CKA.WRAP,
        ] + ApplicationKey.Kind.publicComponents

    func listForeign() throws -> [ForeignObject] {
        try allObjects().compactMap(\.name).filter {
            (CKO.CERTIFICATE...CKO.SECRET_KEY).contains($0.objectClass)
                && !$0.name.label.hasPrefix(ForeignObject.reservedPrefix)
                && KeyLabel.read($0.name.label) == .other
        }
    }

    /// - Parameter choices: A secret key with each proof to try.
    func describe(
        _ object: ObjectHandle, named foreign: ForeignObject, challenge: [UInt8],
        options: DescriptionOptions?,
        choices: (ApplicationKey) -> [ApplicationKey]
    ) throws -> HSMReply {
        let attributes: [ObjectAttribute] = try portableAttributes(of: object, class: foreign.objectClass)
        guard foreign.hasSecret else {
            return .publicObject(attributes.filter { Self.publicTypes.contains($0.type) })
        }
        // These restrictions would be lost on other HSMs. A node that sends options has checked the templates.
        guard !attributes.flag(CKA.ALWAYS_AUTHENTICATE),
            try options != nil
                || !attributes.flag(CKA.WRAP_WITH_TRUSTED)
                    && session.filledTypes(
                        among: [CKA.WRAP_TEMPLATE, CKA.UNWRAP_TEMPLATE].map { AttributeType(UInt($0)) },
                        in: object
                    ).isEmpty
        else {
            throw EndpointFailure(
                .mechanismMissing,
                detail:
                    "the key has CKA_ALWAYS_AUTHENTICATE, CKA_WRAP_WITH_TRUSTED or a wrap template, which its replicas would lose"
            )
        }
        let isExtractable: Bool = attributes.isWrappable
        var (key, kind) = try describe(
            object, DecoratedLabel.plain(foreign.name.label),
            isExtractable || options == nil ? publicHalves() : nil)
        key.template += attributes.filter {
            [CKA.ID, CKA.MODIFIABLE, CKA.COPYABLE, CKA.DESTROYABLE, CKA.ALLOWED_MECHANISMS].contains($0.type)
        }
        if options?.triesCopy == true {
            guard
                let copy = try unlessPolicyRefuses({
                    try twin(of: object, as: key, isExtractable: isExtractable)
                })
            else { throw EndpointFailure(.keyNotExtractable, detail: "the HSM does not copy this key") }
            try session.destroyObject(copy)
        }
        guard let pair = kind.pair else {
            // The provider could compute the check value only while the key may encrypt in ECB mode.
            key.template += attributes.filter { $0.type == CKA.CHECK_VALUE }
            return try firstProved(among: choices(key)) { key in
                let proof: KeyProof = try withProvingKey(object, attributes, as: key.forReplicas) {
                    try secretProof($0, kind, key, challenge)
                }
                return .foreignKey(key, proof, isExtractable: isExtractable)
            }
        }
        // A key keeps the proof with which it was adopted, even if its public half can be had by now.
        let half: [ObjectAttribute]? =
            choices(key).first?.proofMechanism == .agreement
            ? nil : try publicHalf(ofOriginal: object, named: foreign.name, key, attributes)
        key.publicAttributes = half ?? attributes.filter { pair.sharedAttributes.contains($0.type) }
        if half == nil { key.proofMechanism = .agreement }
        return .foreignKey(
            key, try pairProof(object, kind, key, key.publicAttributes, challenge),
            isExtractable: isExtractable)
    }

    /// Nil for an EC key that only derives, if neither an object nor a copy that signs reveals its point.
    private func publicHalf(
        ofOriginal object: ObjectHandle, named name: ForeignKey, _ key: ApplicationKey,
        _ attributes: [ObjectAttribute]
    ) throws -> [ObjectAttribute]? {
        guard let kind = key.kind, let pair = kind.pair else { return [] }
        let halves: [ObjectHandle] =
            pair.publicValue == nil
            ? [] : try nativeObjects(ForeignObject(objectClass: CKO.PUBLIC_KEY, name: name))
        if halves.count == 1 { return try values(of: halves[0], pair.publicAttributes) }
        guard kind == .ec, attributes.flag(CKA.DERIVE), !attributes.flag(CKA.SIGN) else {
            return try publicHalf(of: object, kind)
        }
        return try unlessRejected { try publicHalf(of: object, kind) }
            ?? withSigningCopy(of: object, attributes, as: key) { copy, _ in try publicHalf(of: copy, kind) }
    }

    /// Runs `body` with a session copy of a private key that may sign. Nil if the HSM refuses that.
    func withSigningCopy<Value>(
        of original: ObjectHandle, _ attributes: [ObjectAttribute], as key: ApplicationKey,
        _ body: (ObjectHandle, ApplicationKey) throws -> Value
    ) throws -> Value? {
        var signing: ApplicationKey = key
        signing.template.set(ObjectAttribute(CKA.SIGN, true))
        return try unlessRejected {
            try withTemporary(twin(of: original, as: signing, isExtractable: attributes.isWrappable)) {
                try body($0, signing)
            }
        }
    }

    /// Runs `body` with the original. Takes a session copy instead if the replicas have a use that the original lacks,
    /// or if they will be free of its CKA_ALLOWED_MECHANISMS.
    func withProvingKey(
        _ original: ObjectHandle, _ attributes: [ObjectAttribute], as replica: ApplicationKey,
        _ body: (ObjectHandle) throws -> KeyProof
    ) throws -> KeyProof {
        let lacksUse: Bool = replica.provingAttribute.map { !attributes.flag($0) } ?? false
        let isRestricted: Bool = attributes.value(CKA.ALLOWED_MECHANISMS) != nil && attributes.isWrappable
        guard replica.proofMechanism == nil, lacksUse || isRestricted else { return try body(original) }
        return try withTemporary(twin(of: original, as: replica, isExtractable: attributes.isWrappable), body)
    }

    /// A session object that is made as the replica would be.
    private func twin(of original: ObjectHandle, as key: ApplicationKey, isExtractable: Bool) throws
        -> ObjectHandle
    {
        var template: Template = try ObjectSpecification(
            identity: session.randomBytes(16), label: TrialRun.label, key: key, isExtractable: isExtractable
        ).template()
        template[.token] = false
        // Where the HSM does not report it, the length selects only a wrapping mechanism.
        return try duplicate(
            original, as: template, secretBytes: key.kind?.isPair == true ? nil : key.secretBytes ?? 16)
    }

    /// Copies a foreign key to a replica; true if the replica already existed.
    func adoptObject(_ specification: ObjectSpecification, from foreign: ForeignKey) throws -> Bool {
        func copy() throws -> ObjectHandle {
            let key = specification.key
            let original = try foreignObject(foreign, key.kind?.isPair == true ? .privateKey : .secretKey)
            var expected = specification
            expected.isExtractable = try session.attribute(.extractable, of: original) == true
            return try createReplica(of: specification.identity) { identifier in
                expected.identity = identifier
                let copy = try duplicate(
                    original, as: expected.template(), secretBytes: key.secretBytes,
                    publicHalf: key.publicAttributes)
                try confirmObject(copy, expected)
                return copy
            }
        }
        if try finishReplica(.application(specification), create: copy) { return true }
        guard try unlessPolicyRefuses(copy) == nil else { return false }
        let objectClass: UInt64 = specification.key.kind?.isPair == true ? CKO.PRIVATE_KEY : CKO.SECRET_KEY
        return try refer(
            to: ForeignObject(objectClass: objectClass, name: foreign), as: specification.identity,
            label: specification.label
        ) { attributes in
            let wanted: [ObjectAttribute] = specification.key.effectiveTemplate
            return (specification.key.kind?.uses ?? []).allSatisfy { attributes.flag($0) || !wanted.flag($0) }
        }
    }

    /// Copies a foreign master key to a replica; true if the replica already existed.
    func adoptKey(_ specification: KeySpecification, from foreign: ForeignKey) throws -> Bool {
        func copy() throws -> ObjectHandle {
            let original = try foreignObject(foreign)
            try demand(original, is: specification.algorithm, identity: foreign.identity)
            var expected = specification
            expected.isExtractable = try session.attribute(.extractable, of: original) == true
            expected.label = try replicaLabel(specification)
            return try createReplica(of: specification.identity) { identifier in
                expected.identity = identifier
                let copy = try duplicate(
                    original, as: template(of: expected), secretBytes: specification.algorithm.keyBytes)
                try confirm(copy, expected)
                return copy
            }
        }
        guard try finishReplica(.master(specification), create: copy), let existing = try adopt(specification)
        else {
            guard try unlessPolicyRefuses(copy) == nil else { return false }
            return try refer(
                to: ForeignObject(objectClass: CKO.SECRET_KEY, name: foreign), as: specification.identity,
                label: specification.label
            ) { KeyUsage(permittedBy: $0).isSuperset(of: specification.usage) }
        }
        try align(existing, with: specification, replacement: copy)
        return true
    }

    /// Gives an existing replica the uses and the label that it should have. One that cannot be modified is replaced,
    /// and is destroyed only after its replacement exists.
    func align(
        _ replica: ObjectHandle, with specification: KeySpecification, replacement: () throws -> ObjectHandle
    ) throws {
        let wanted = specification.usage.permissions.filter(\.isGiven).map(\.0)
        let current = try session.attributes(
            of: replica, wanted.map(\.type) + [AttributeKey<String>.label.type])
        var changes = Template()
        for use in wanted where current[use] == false { changes[use] = true }
        let label = try replicaLabel(specification)
        if label != specification.label, current[.label].map(DecoratedLabel.plain) != label {
            changes[.label] = label
        }
        guard !changes.types.isEmpty else { return }
        guard try unlessPolicyRefuses({ try session.setAttributes(changes, of: replica) }) == nil else {
            return
        }
        let new = try replacement()
        do {
            try demandSameKey(replica, new, specification)
        } catch {
            try? session.destroyObject(new)
            throw error
        }
        try session.destroyObject(replica)
    }

    /// Copies a key on its token with C_CopyObject, or else by wrapping it for the token itself. Wrapping comes first
    /// for a key with CKA_ALLOWED_MECHANISMS, which a copy would inherit. The token hosts enforce that list.
    private func duplicate(
        _ original: ObjectHandle, as template: Template, secretBytes: Int?, publicHalf: [ObjectAttribute] = []
    ) throws -> ObjectHandle {
        let flags = ([.token, .private, .sensitive] + KeyUsage().permissions.map(\.0)).filter {
            template[$0] != nil
        }
        let current = try session.attributes(
            of: original, flags.map(\.type) + [AttributeKey<MechanismSet>.allowedMechanisms.type])
        func rewrap() throws -> ObjectHandle {
            var own = try transportKey()
            own.hashes = OAEPHash.allCases
            return try unwrap(
                export(original, secretBytes: secretBytes, for: own), template: template,
                secretBytes: secretBytes, publicHalf: publicHalf)
        }
        if template[.extractable] == true, current[.allowedMechanisms]?.numbers.isEmpty == false,
            let copy = try unlessPolicyRefuses(rewrap)
        {
            return copy
        }
        // Only differences: SoftHSM refuses to make a sensitive key sensitive.
        let changes = Template {
            $0[.label] = template[.label]
            $0[.id] = template[.id]
            for flag in flags where current[flag] != template[flag] { $0[flag] = template[flag] }
        }
        do throws(PKCS11Error) {
            return try session.copyObject(original, changing: changes)
        } catch {
            guard EndpointFailure(error, during: "").isPolicyRefusal, !error.isPrimusDuplicate else {
                throw error
            }
        }
        guard template[.extractable] == true else {
            throw EndpointFailure(
                .keyNotExtractable,
                detail: "adopt: the HSM does not copy this key (C_CopyObject), and the key is not extractable"
            )
        }
        return try rewrap()
    }
}
