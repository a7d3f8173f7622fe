// Takes over objects of other applications. The original is never modified: the cluster's replica is a copy on the same
// token with a label and CKA_ID of its own, so an application that is connected directly keeps working.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// The attributes that certificates and public keys keep, apart from their uses.
    private static let publicTypes: [UInt64] =
        [
            CKA.CLASS, CKA.LABEL, CKA.VALUE, CKA.CERTIFICATE_TYPE, CKA.ISSUER, CKA.SERIAL_NUMBER,
            CKA.KEY_TYPE,
            CKA.SUBJECT, CKA.ID,
        ] + ApplicationKey.Kind.publicComponents

    func listForeign() throws -> [ForeignObject] {
        let classes = CKO.CERTIFICATE...CKO.SECRET_KEY
        return try allObjects().compactMap { entry in
            guard let object = entry.object, let number = entry.objectClass.map({ UInt64($0.rawValue) }),
                classes.contains(number),
                !object.label.hasPrefix("HSMCluster "), KeyLabel.read(object.label) == .other
            else { return nil }
            return ForeignObject(
                objectClass: number, name: ForeignKey(label: object.label, identity: object.identity))
        }
    }

    /// - Parameter choices: A secret key with each proof to try.
    func describe(_ foreign: ForeignObject, challenge: [UInt8], choices: (ApplicationKey) -> [ApplicationKey])
        throws -> HSMReply
    {
        let object = try foreignObject(foreign.name, ObjectClass(rawValue: UInt(foreign.objectClass)))
        guard foreign.objectClass >= CKO.PRIVATE_KEY else {
            return .publicObject(
                try values(of: object, Self.publicTypes + [CKA.ENCRYPT, CKA.VERIFY, CKA.WRAP]))
        }
        // These restrictions would be lost on other HSMs.
        guard
            try values(of: object, [CKA.ALWAYS_AUTHENTICATE, CKA.WRAP_WITH_TRUSTED]).allSatisfy({
                $0.value == [0]
            }),
            try [CKA.WRAP_TEMPLATE, CKA.UNWRAP_TEMPLATE].allSatisfy({
                try session.length(of: AttributeType(UInt($0)), in: object) ?? 0 == 0
            })
        else {
            throw EndpointFailure(
                .mechanismMissing,
                detail:
                    "the key has CKA_ALWAYS_AUTHENTICATE, CKA_WRAP_WITH_TRUSTED or a wrap template, which its replicas would lose"
            )
        }
        var (key, kind) = try describe(object, DecoratedLabel.plain(foreign.name.label), publicHalves())
        key.template += try values(
            of: object,
            [CKA.ID, CKA.MODIFIABLE, CKA.COPYABLE, CKA.DESTROYABLE, CKA.ALLOWED_MECHANISMS])
        let isExtractable = try session.attribute(.extractable, of: object) == true
        guard let pair = kind.pair else {
            // The provider computes the check value only with a block cipher key that may encrypt.
            if !kind.isBlockCipher || !key.template.flag(CKA.ENCRYPT) {
                key.template += try values(of: object, [CKA.CHECK_VALUE])
            }
            return try firstProved(among: choices(key)) { key in
                let proof: KeyProof = try withProvingKey(object, key, isExtractable: isExtractable) {
                    try secretProof($0, kind, key, challenge)
                }
                return .foreignKey(key, proof, isExtractable: isExtractable)
            }
        }
        if pair.publicValue != nil, let half = try? foreignObject(foreign.name, .publicKey) {
            key.publicAttributes = try values(of: half, pair.publicAttributes)
        } else {
            key.publicAttributes = try publicHalf(of: object, kind)
        }
        return .foreignKey(
            key, try pairProof(object, kind, key, key.publicAttributes, challenge),
            isExtractable: isExtractable)
    }

    /// Runs `body` with the original, or with a session copy that has the further use which its replicas will get.
    private func withProvingKey(
        _ original: ObjectHandle, _ key: ApplicationKey, isExtractable: Bool,
        _ body: (ObjectHandle) throws -> KeyProof
    ) throws -> KeyProof {
        guard key.forReplicas != key else { return try body(original) }
        var template: Template = try ObjectSpecification(
            identity: session.randomBytes(16), label: TrialRun.label, key: key.forReplicas,
            isExtractable: isExtractable
        ).template()
        template[.token] = false
        return try withTemporary(duplicate(original, as: template, secretBytes: key.secretBytes), body)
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
        _ = try copy()
        return false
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
            _ = try copy()
            return false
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

    /// Copies a key on its token with C_CopyObject, or else by wrapping it for the token itself.
    private func duplicate(
        _ original: ObjectHandle, as template: Template, secretBytes: Int?, publicHalf: [ObjectAttribute] = []
    ) throws -> ObjectHandle {
        let flags = ([.token, .private, .sensitive] + KeyUsage().permissions.map(\.0)).filter {
            template[$0] != nil
        }
        let current = try session.attributes(of: original, flags.map(\.type))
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
        var own = try transportKey()
        own.hashes = OAEPHash.allCases
        return try unwrap(
            export(original, secretBytes: secretBytes, for: own), template: template,
            secretBytes: secretBytes, publicHalf: publicHalf)
    }

    func values(of object: ObjectHandle, _ numbers: [UInt64]) throws -> [ObjectAttribute] {
        let types = numbers.map { AttributeType(rawValue: UInt($0)) }
        let found = try session.attributes(of: object, types)
        return zip(numbers, types).compactMap { number, type in
            found[AttributeKey<[UInt8]>(type)].flatMap { $0.isEmpty ? nil : ObjectAttribute(number, $0) }
        }
    }
}
