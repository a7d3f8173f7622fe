// Proving that a copy of an application's key is that key. A secret key computes on the challenge what it is allowed to
// compute, and only a digest of that is told. A private key shows that it fits the public half that the catalog has:
// the token itself verifies its signature, or opens with it what was closed with the public half. Everything made for
// it dies with the session.

import ClusterModel
import PKCS11

extension Mechanism {
    fileprivate init(_ type: MechanismType, fixed fields: [KeyTypeDescriptor.FixedField]) {
        let structure = fields.map { field -> ParameterField in
            switch field {
            case .number(let number): .number(UInt(number))
            case .pointer: .pointer([])
            }
        }
        self.init(type, structure: structure)
    }
}

extension TokenOperator {
    /// The proof, and the public half of a pair.
    func proveObject(
        _ specification: ObjectSpecification, challenge: [UInt8]
    ) throws -> (KeyProof, [ObjectAttribute]) {
        let kind = try specification.kind()
        let keys = try objects(specification)
        guard !keys.isEmpty else { return (try absent(specification), []) }
        guard kind.isPair else {
            let proofs = try keys.map { try secretProof($0, kind, specification.key, challenge) }
            guard let proof = proofs.first, proofs.allSatisfy({ $0 == proof }) else {
                throw EndpointFailure(
                    .keyMismatch, detail: "different keys have the CKA_ID of \(specification.label)")
            }
            return (proof, [])
        }
        let known = specification.key.publicAttributes
        let attributes = known.isEmpty ? try publicAttributes(specification, kind) : known
        let proofs = try keys.map { try pairProof($0, kind, specification.key, attributes, challenge) }
        return (proofs[0], attributes)
    }

    private func absent(_ specification: ObjectSpecification) throws -> KeyProof {
        throw EndpointFailure(
            .keyNotFound,
            detail: "no key on the token has the CKA_ID \(Hex.encode(specification.identity))")
    }

    static func proof(_ digest: [UInt8]) -> KeyProof {
        KeyProof(
            keyCheckValue: Hex.encode(Array(digest.prefix(3))).uppercased(),
            probe: Hex.encode(Array(digest.dropFirst(3).prefix(16))))
    }

    // MARK: Secret keys

    func secretProof(
        _ key: ObjectHandle, _ kind: ApplicationKey.Kind, _ asked: ApplicationKey, _ challenge: [UInt8]
    ) throws -> KeyProof {
        var output = try computation(key, kind, asked, challenge)
        defer { output.wipe() }
        return Self.proof(SHA256.hash(output))
    }

    private func computation(
        _ key: ObjectHandle, _ kind: ApplicationKey.Kind, _ asked: ApplicationKey, _ challenge: [UInt8]
    ) throws -> [UInt8] {
        let uses = asked.template
        guard case .blockCipher(let algorithm) = kind.descriptor.proof else {
            // CKM_SHA256_HMAC; tokens may want a key as long as the digest, so CKM_SHA_1_HMAC for shorter ones.
            let hash: UInt =
                (asked.secretBytes ?? 0) >= HashFunction.sha256.digestBytes
                ? UInt(CKM.SHA256_HMAC) : UInt(CKM.SHA_1_HMAC)
            return try session.sign(challenge, with: key, using: Mechanism(MechanismType(rawValue: hash)))
        }
        if uses.flag(CKA.ENCRYPT) {
            return try session.encrypt(challenge, with: key, using: algorithm.codebook)
        }
        if uses.flag(CKA.DECRYPT) {
            return try session.decrypt(challenge, with: key, using: algorithm.codebook)
        }
        if uses.flag(CKA.SIGN) {
            return try session.sign(challenge, with: key, using: algorithm.cmac)
        }
        return try probeByDerivation(key, algorithm, challenge)
    }

    // MARK: Pairs

    /// The proof of a private key: a digest of its signature, or of the public attributes that it was shown to match.
    func pairProof(
        _ key: ObjectHandle, _ kind: ApplicationKey.Kind, _ asked: ApplicationKey,
        _ attributes: [ObjectAttribute], _ challenge: [UInt8]
    ) throws -> KeyProof {
        let bytes: [UInt8]
        switch kind.descriptor.proof {
        case .deterministicSignature(let mechanism, let emptyParameter):
            bytes = try signature(of: challenge, with: key, MechanismType(UInt(mechanism)), emptyParameter)
        case .verifiedSignature(let mechanism, let alternative):
            let signing = Mechanism(MechanismType(UInt(mechanism)))
            try demandHalves(key, kind, asked, attributes, challenge, signing, otherwise: alternative)
            bytes = attributes.flatMap { ByteOrder.bigEndian($0.type) + $0.value }
        case .verifiedOrDeterministicSignature(let number, let parameter):
            let type = MechanismType(UInt(number))
            if kind.pair?.publicValue.flatMap(attributes.value) == nil {
                bytes = try session.sign(challenge, with: key, using: Mechanism(type, fixed: parameter))
            } else {
                try demandHalves(key, kind, asked, attributes, challenge, Mechanism(type), otherwise: nil)
                bytes = attributes.flatMap { ByteOrder.bigEndian($0.type) + $0.value }
            }
        case .blockCipher, .hmac:
            throw EndpointFailure(.invalidRequest, detail: "\(kind.name) keys are not pairs")
        }
        return Self.proof(try session.digest(bytes, using: .digest(.sha256)))
    }

    private func signature(
        of challenge: [UInt8], with key: ObjectHandle, _ type: MechanismType,
        _ emptyParameter: [KeyTypeDescriptor.FixedField]
    ) throws -> [UInt8] {
        do {
            return try session.sign(challenge, with: key, using: Mechanism(type))
        } catch  where error.returnValue == .mechanismParameterInvalid {
            return try session.sign(challenge, with: key, using: Mechanism(type, fixed: emptyParameter))
        }
    }

    /// The public half as the token has it since the pair was generated there.
    private func publicAttributes(
        _ specification: ObjectSpecification, _ kind: ApplicationKey.Kind
    ) throws -> [ObjectAttribute] {
        guard let key = try keys(.publicKey, identity: specification.identity).first else {
            throw EndpointFailure(
                .keyNotFound, detail: "the public key of \(specification.label) is missing from the token")
        }
        let types = (kind.pair?.publicAttributes ?? []).map { AttributeKey<[UInt8]>(AttributeType(UInt($0))) }
        let found = try session.attributes(of: key, types.map(\.type))
        return try types.map { type in
            guard let value = found[type], !value.isEmpty else {
                throw EndpointFailure(
                    .keyMismatch, detail: "the public key of \(specification.label) is incomplete")
            }
            return ObjectAttribute(UInt64(type.type.rawValue), value)
        }
    }

    /// Throws unless the private key and the public attributes are halves of one pair.
    private func demandHalves(
        _ key: ObjectHandle, _ kind: ApplicationKey.Kind, _ asked: ApplicationKey,
        _ attributes: [ObjectAttribute], _ challenge: [UInt8], _ mechanism: Mechanism,
        otherwise alternative: KeyTypeDescriptor.ProofWithoutSigning?
    ) throws {
        let uses = asked.template
        let fit = try withPublicHalf(of: key, kind, attributes) { publicKey in
            if uses.flag(CKA.SIGN) || alternative == nil {
                let digest = try session.digest(challenge, using: .digest(.sha256))
                let signature = try session.sign(digest, with: key, using: mechanism)
                return try session.verify(signature, of: digest, with: publicKey, using: mechanism)
            }
            if alternative == .agreement { return try agree(key, attributes) }
            if uses.flag(CKA.DECRYPT) {
                let closed = try session.encrypt(challenge, with: publicKey, using: .rsaPKCS)
                return try session.decrypt(closed, with: key, using: .rsaPKCS) == challenge
            }
            return try unwrapsForPublicHalf(key, publicKey)
        }
        guard fit else {
            throw EndpointFailure(
                .keyMismatch, detail: "the private key on the token does not match the public key")
        }
    }

    /// Runs `body` with an object of these public attributes. A token that takes in no objects has the half that it
    /// made itself.
    private func withPublicHalf(
        of key: ObjectHandle, _ kind: ApplicationKey.Kind, _ attributes: [ObjectAttribute],
        _ body: (ObjectHandle) throws -> Bool
    ) throws -> Bool {
        let publicKey: ObjectHandle
        do {
            publicKey = try TemplateForms.create(Self.publicKey(kind, attributes)) {
                try session.createObject($0[0])
            }
        } catch {
            let identity = try session.attribute(.id, of: key) ?? []
            guard let made = try keys(.publicKey, identity: identity).first else { throw error }
            let types = attributes.map { AttributeKey<[UInt8]>(AttributeType(rawValue: UInt($0.type))) }
            let found = try session.attributes(of: made, types.map(\.type))
            guard zip(types, attributes).allSatisfy({ found[$0] == $1.value }) else { throw error }
            return try body(made)
        }
        return try withTemporary(publicKey, body)
    }

    private static func publicKey(_ kind: ApplicationKey.Kind, _ attributes: [ObjectAttribute]) -> Template {
        var template = Template {
            $0[.objectClass] = .publicKey
            $0[.keyType] = KeyType(rawValue: UInt(kind.keyType))
            $0[.token] = false
            $0[.private] = false
        }
        for use in kind.pair?.publicUses ?? [] {
            template[AttributeKey<Bool>(AttributeType(UInt(use)))] = true
        }
        for attribute in attributes {
            template[AttributeKey<[UInt8]>(AttributeType(rawValue: UInt(attribute.type)))] = attribute.value
        }
        return template
    }

    /// For a key that may only unwrap: a secret made for this crosses from the public half to the private one.
    private func unwrapsForPublicHalf(_ key: ObjectHandle, _ publicKey: ObjectHandle) throws -> Bool {
        let secret = try session.generateKey(.aesKeyGeneration, template: Self.throwaway(bytes: 32))
        return try withTemporary(secret) { secret in
            let wrapped = try session.wrapKey(secret, under: publicKey, using: .rsaPKCS)
            let unwrapped = try UnwrapForms(Self.throwaway(bytes: nil), secretBytes: 32).unwrap {
                template throws(PKCS11Error) in
                try session.unwrapKey(wrapped, with: key, using: .rsaPKCS, template: template)
            }
            return try withTemporary(unwrapped) {
                try leadingBytes($0, .aes256) == leadingBytes(secret, .aes256)
            }
        }
    }

    /// For a key that may only derive: it agrees with a pair made for this, from both sides.
    private func agree(_ key: ObjectHandle, _ attributes: [ObjectAttribute]) throws -> Bool {
        guard let parameters = attributes.value(CKA.EC_PARAMS),
            let point = attributes.value(CKA.EC_POINT)
        else { return false }
        let pair = try generateKeyPair(
            .ecKeyPairGeneration,
            publicTemplate: Template {
                $0[.token] = false
                $0[.private] = false
                $0[.ecParameters] = parameters
            },
            privateTemplate: Template {
                $0[.token] = false
                $0[.derive] = true
            })
        return try withTemporary(pair.privateKey) { own in
            try withTemporary(pair.publicKey) { publicKey in
                let theirs = try session.attribute(.ecPoint, of: publicKey) ?? []
                let one = try agreement(own, with: point)
                let other = try agreement(key, with: theirs)
                return !one.isEmpty && one == other
            }
        }
    }

    func agreement(_ key: ObjectHandle, with point: [UInt8]) throws -> [UInt8] {
        let raw = ECPoint.bare(point)
        // CK_ECDH1_DERIVE_PARAMS with CKD_NULL.
        let mechanism = Mechanism(
            MechanismType(rawValue: UInt(CKM.ECDH1_DERIVE)),
            structure: [
                .number(1), .number(0), .pointer([]), .number(UInt(raw.count)), .pointer(raw),
            ])
        let secret = try session.deriveKey(
            from: key, using: mechanism, template: Self.throwaway(bytes: Self.agreedBytes))
        return try withTemporary(secret) { try leadingBytes($0, .aes128) }
    }

    private static var agreedBytes: Int { 16 }

    /// A secret that protects nothing: it is compared, and destroyed.
    private static func throwaway(bytes: Int?) -> Template {
        Template {
            $0[.objectClass] = .secretKey
            $0[.keyType] = .aes
            if let bytes { $0[.valueLength] = UInt(bytes) }
            $0[.token] = false
            $0[.sensitive] = true
            $0[.encrypt] = true
            $0[.extractable] = true
        }
    }
}
