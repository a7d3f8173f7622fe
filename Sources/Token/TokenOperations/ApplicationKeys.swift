// Keys of applications: made, wrapped, unwrapped and proved like master keys, but of any kind that PKCS#11 can wrap
// with AES (PKCS#11 v2.40 mechanisms, §2.13: RFC 3394 and RFC 5649; of a private key its PKCS #8 form). On the token
// the key bears the cluster's CKA_ID and label, and always CKA_SENSITIVE; what it may do is what the application asked
// for.
//
// The public half of a pair stands as an object only on the endpoint that generated the pair: there a leader that lost
// the answer reads it. All other uses of it are of the catalog's copy.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// Makes the key or pair; true when it stood there already.
    func generateObject(_ specification: ObjectSpecification) throws -> Bool {
        if try adoptObject(specification) != nil { return true }
        let key = specification.key
        let mechanism = Mechanism(MechanismType(rawValue: UInt(key.mechanism)))
        guard try specification.kind().isPair else {
            var template = try template(of: specification)
            // A triple DES key has a fixed length, and tokens refuse to be told it.
            if key.kind?.hasLengthAttribute == true, let length = key.secretBytes {
                template[.valueLength] = UInt(length)
            }
            try confirmObject(try generateKey(mechanism, template), specification)
            return false
        }
        var publicTemplate = try specification.publicTemplate()
        var privateTemplate = try specification.template(namesClass: false)
        if !specification.isExtractable, try privateTransportKeys().isEmpty {
            // Only a token that keeps its keys has no transport key. A TPM rejects templates that deny a use.
            publicTemplate.removeDenials()
            privateTemplate.removeDenials()
        }
        let pair = try generateKeyPair(
            mechanism, publicTemplate: publicTemplate, privateTemplate: privateTemplate)
        do {
            try confirmObject(pair.privateKey, specification)
        } catch {
            try? session.destroyObject(pair.publicKey)
            throw error
        }
        return false
    }

    /// The key, wrapped for the owner of `destination`.
    func exportObject(
        _ specification: ObjectSpecification, for destination: TransportPublicKey
    ) throws -> WrappedKey {
        let key = try existingObject(specification)
        let isShared: Bool = destination.requiresWrapTest != true && sharesWrappingKeys
        let wrapped: Result<WrappedKey, any Error> = Result {
            try export(
                key.deferringVerification, secretBytes: specification.key.secretBytes, for: destination,
                sharingAs: isShared ? specification.identity : nil)
        }
        let isExtractable: Bool?
        do {
            // This read also verifies the handle, so it has to follow the wrapping.
            isExtractable = try session.attribute(.extractable, of: key)
        } catch {
            _ = try wrapped.get()
            throw error
        }
        guard isExtractable == true else {
            throw EndpointFailure(
                .keyNotExtractable,
                detail: "export: \(specification.label) is not extractable on this token; replicate it from "
                    + "an endpoint where it is extractable")
        }
        return try wrapped.get()
    }

    /// An extractable object, wrapped as its kind needs it.
    func export(
        _ object: ObjectHandle, _ key: ApplicationKey, for destination: TransportPublicKey
    ) throws -> WrappedKey {
        try export(object, secretBytes: key.secretBytes, for: destination)
    }

    /// What fits under the smallest transport key with SHA-1: 256 - 42 bytes.
    static let directWrapBytes = 214

    /// The key wraps for a secret key of this length, or for a private key, in order of preference.
    static func wraps(secretBytes: Int?) -> [KeyWrap] {
        guard let secretBytes else { return KeyWrap.ofPrivateKeys }
        // SoftHSM 2.6 pads a key with zeros even for RFC 5649, which changes its value. RSA-OAEP keeps the length.
        if !secretBytes.isMultiple(of: 8), secretBytes <= directWrapBytes { return [] }
        return secretBytes.isMultiple(of: 8) && secretBytes >= 16 ? [.padded, .plain] : [.padded]
    }

    func export(
        _ object: ObjectHandle, secretBytes bytes: Int?, for destination: TransportPublicKey,
        sharingAs identity: [UInt8]? = nil
    ) throws
        -> WrappedKey
    {
        let ways = Self.wraps(secretBytes: bytes)
        let wouldGrow =
            try destination.needsExactLength == true && bytes?.isMultiple(of: 8) == false && !ways.isEmpty
            && appendsZerosWhenWrapping()
        if !wouldGrow, let wrapped = try wrap(object, in: ways, for: destination, sharingAs: identity) {
            return wrapped
        }
        if let bytes, bytes <= Self.directWrapBytes { return try wrapDirectly(object, for: destination) }
        guard let wrapped = try wrap(object, in: [.cbc], for: destination) else {
            throw EndpointFailure(
                .mechanismMissing,
                detail: wouldGrow
                    ? "export: \(KeyWrap.lengthReason); use a multiple of 8 bytes, or at most \(Self.directWrapBytes)"
                    : "export: the two tokens have no common wrapping mechanism for this key")
        }
        return wrapped
    }

    /// Brings the key in; true when it stood there already. Whether that one is the same key is for its proof to say.
    func importObject(_ specification: ObjectSpecification, _ wrapped: WrappedKey) throws -> Bool {
        func create() throws -> ObjectHandle { try unwrapReplica(.application(specification), wrapped) }
        let exists: Bool = try finishReplica(
            .application(specification), restricts: !specification.isExtractable, create: create)
        if exists, try adoptObject(specification) != nil { return true }
        let key = try create()
        // Another node's import may have come in between: leave one object (see ImportKey.swift).
        guard try objects(specification, isExpected: false, needsLabel: false).count > 1 else { return false }
        try session.destroyObject(key)
        guard try adoptObject(specification) != nil else {
            throw EndpointFailure(
                .keyNotFound, detail: "import: conflict with a concurrent import of the same key; retry")
        }
        return true
    }

    /// The key on this token: where it could only be proved by deriving and the token does not derive, it encrypts.
    func template(of specification: ObjectSpecification) throws -> Template {
        var template = try specification.template()
        let kind = try specification.kind()
        if kind.isBlockCipher, template[.derive] == true,
            template[.encrypt] != true, try !derives(kind)
        {
            template[.encrypt] = true
        }
        return template
    }

    // MARK: Finding

    /// The token objects of the secret key or private half.
    func objects(
        _ specification: ObjectSpecification, isExpected: Bool = true, needsLabel: Bool = true,
        orOriginal: Bool = false
    )
        throws -> [ObjectHandle]
    {
        try replicas(
            of: specification.identity, [specification.key.publicTemplateWasAsked ? .privateKey : .secretKey],
            isExpected: isExpected, needsLabel: needsLabel, orOriginal: orOriginal)
    }

    /// One of them: of several, one that may be wrapped.
    func existingObject(_ specification: ObjectSpecification) throws -> ObjectHandle {
        let found = try objects(specification, needsLabel: false, orOriginal: true)
        guard let first = found.first else {
            throw EndpointFailure(
                .keyNotFound,
                detail: "no key on the token has the CKA_ID \(Hex.encode(specification.identity))")
        }
        guard found.count > 1 else { return first }
        return try found.first { try session.attribute(.extractable, of: $0) == true } ?? first
    }

    private func adoptObject(_ specification: ObjectSpecification) throws -> ObjectHandle? {
        guard try !objects(specification, isExpected: false).isEmpty else { return nil }
        let key = try existingObject(specification)
        let attributes = try session.attributes(of: key, ObjectLimits.described)
        guard attributes[.sensitive] == true, attributes[.keyType] == (try specification.keyType()) else {
            throw EndpointFailure(
                .keyMismatch, detail: "a different key has the CKA_ID of \(specification.label)")
        }
        if !specification.isExtractable, attributes[.extractable] != false { try restrict(key) }
        return key
    }

    /// Reads a new object back. A token that ignored what it was told must not keep the key.
    /// - Parameter read: `ObjectLimits.described`, if they have just been read.
    func confirmObject(_ key: ObjectHandle, _ specification: ObjectSpecification, read: Template? = nil)
        throws
    {
        let attributes = try read ?? session.attributes(of: key, ObjectLimits.described)
        guard attributes[.id] == specification.identity,
            attributes[.keyType] == (try specification.keyType()), attributes[.sensitive] == true,
            attributes[.extractable] == specification.isExtractable
        else {
            try session.destroyObject(key)
            throw EndpointFailure(
                .keyMismatch,
                detail: "the token created a key that does not match the template (CKA_ID, type, "
                    + "CKA_SENSITIVE or CKA_EXTRACTABLE); it was destroyed")
        }
        if specification.isSealed == true { try confirmSeal(of: key) }
    }
}

extension ApplicationKey {
    var publicTemplateWasAsked: Bool { kind?.isPair == true }
}

extension ObjectSpecification {
    /// The kind; a key that the cluster cannot copy is no valid request.
    func kind() throws -> ApplicationKey.Kind {
        guard let kind = key.kind else {
            throw EndpointFailure(.invalidRequest, detail: "keys of this mechanism cannot be copied")
        }
        return kind
    }

    func keyType() throws -> KeyType { KeyType(rawValue: UInt(try kind().keyType)) }

    /// The secret key or private half on the token. Permissions are written down, also those it lacks.
    func template(namesClass: Bool = true) throws -> Template {
        let kind = try kind()
        var template = Template()
        if namesClass {
            template[.objectClass] = kind.isPair ? .privateKey : .secretKey
            template[.keyType] = try keyType()
        }
        template[.token] = true
        template[.private] = true
        template[.label] = label
        template[.id] = identity
        template[.sensitive] = true
        template[.extractable] = isExtractable
        for use in kind.uses { template[Self.flag(use)] = key.template.flag(use) }
        let signRecover = CKA.SIGN_RECOVER
        if key.template.flag(signRecover) { template[Self.flag(signRecover)] = true }
        if isSealed == true { template.seal() }
        // Last: SoftHSM, unwrapping, refuses whatever follows a false CKA_MODIFIABLE.
        template[.modifiable] = isExtractable || isRenamable == true
        return template
    }

    /// The public half, for the generation.
    func publicTemplate() throws -> Template {
        let asked = key.publicTemplate ?? []
        var template = Template()
        template[.token] = true
        template[.private] = false
        template[.label] = label
        template[.id] = identity
        let size = try kind().pair?.sizeAttribute
        if size == CKA.MODULUS_BITS {
            template[.modulusBits] = UInt(asked.number(CKA.MODULUS_BITS) ?? 0)
            template[.publicExponent] = asked.value(CKA.PUBLIC_EXPONENT) ?? [1, 0, 1]
        } else if let size {
            template[AttributeKey<[UInt8]>(AttributeType(UInt(size)))] = asked.value(size) ?? []
        }
        // NSS tests each use of a new RSA private key with this object, which applications never use.
        for (use, counterpart) in [
            (CKA.ENCRYPT, CKA.DECRYPT), (CKA.VERIFY, CKA.SIGN), (CKA.WRAP, CKA.UNWRAP),
        ] {
            template[Self.flag(use)] = asked.flag(use) || key.kind == .rsa && key.template.flag(counterpart)
        }
        return template
    }

    private static func flag(_ type: UInt64) -> AttributeKey<Bool> {
        AttributeKey<Bool>(AttributeType(rawValue: UInt(type)))
    }
}

extension Template {
    /// Leaves out which uses a key does not have.
    fileprivate mutating func removeDenials() {
        for use in [AttributeKey<Bool>.encrypt, .decrypt, .sign, .verify, .wrap, .unwrap, .derive]
        where self[use] == false { self[use] = nil }
    }
}
