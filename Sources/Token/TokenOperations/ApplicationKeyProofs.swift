// Proving that a copy of an application's key is that key. A secret key computes on the challenge what it is allowed to
// compute, and only a digest of that is told. A private key shows that it fits the public half that the catalog has:
// it signs, decrypts or derives, and OpenSSL computes the public side. The token gets that side only if OpenSSL lacks
// the algorithm. The proof of a pair does not depend on the mechanism that has shown the match.

import ClusterModel
import PKCS11
import SoftwareVault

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

extension MechanismUse {
    /// The proof of an EC key whose public half is unknown: the check value of its agreement with the generator.
    static var agreement: MechanismUse { MechanismUse(CKM.ECDH1_DERIVE, CKF.DERIVE) }
}

extension TokenOperator {
    /// The proof, and the public half of a pair.
    func proveObject(
        _ specification: ObjectSpecification, challenge: [UInt8]
    ) throws -> (KeyProof, [ObjectAttribute]) {
        let kind = try specification.kind()
        let keys = try objects(specification, needsLabel: false, orOriginal: true)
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

    /// The proof of one object. The description of a pair must include its public half.
    func proof(of object: ObjectHandle, _ key: ApplicationKey, _ challenge: [UInt8]) throws -> KeyProof {
        guard let kind = key.kind else {
            throw EndpointFailure(.invalidRequest, detail: "the key's type is unknown")
        }
        return try kind.isPair
            ? pairProof(object, kind, key, key.publicAttributes, challenge)
            : secretProof(object, kind, key, challenge)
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

    /// The result of `body` for the first of a key's proofs that the HSM does not refuse.
    func firstProved<Value>(among choices: [ApplicationKey], _ body: (ApplicationKey) throws -> Value) throws
        -> Value
    {
        for key in choices.dropLast() {
            if let value = try unlessRejected({ try body(key) }) { return value }
        }
        guard let last = choices.last else {
            throw EndpointFailure(.mechanismMissing, detail: "no proof suits the key")
        }
        return try body(last)
    }

    private func computation(
        _ key: ObjectHandle, _ kind: ApplicationKey.Kind, _ asked: ApplicationKey, _ challenge: [UInt8]
    ) throws -> [UInt8] {
        if let use = asked.proofMechanism { return try computation(key, kind, by: use, challenge) }
        guard case .blockCipher(let algorithm) = kind.descriptor.proof else {
            // CKM_SHA256_HMAC; tokens may want a key as long as the digest, so CKM_SHA_1_HMAC for shorter ones.
            let hash: UInt =
                (asked.secretBytes ?? 0) >= HashFunction.sha256.digestBytes
                ? UInt(CKM.SHA256_HMAC) : UInt(CKM.SHA_1_HMAC)
            return try session.sign(challenge, with: key, using: Mechanism(MechanismType(rawValue: hash)))
        }
        return switch asked.provingAttribute {
        case CKA.ENCRYPT: try session.encrypt(challenge, with: key, using: algorithm.codebook)
        case CKA.DECRYPT: try session.decrypt(challenge, with: key, using: algorithm.codebook)
        case CKA.SIGN: try session.sign(challenge, with: key, using: algorithm.cmac)
        default: try probeByDerivation(key, algorithm, challenge)
        }
    }

    /// One of `ApplicationKey.permittedProofs`. Only a digest of the result leaves the token host.
    private func computation(
        _ key: ObjectHandle, _ kind: ApplicationKey.Kind, by use: MechanismUse, _ challenge: [UInt8]
    ) throws -> [UInt8] {
        let type: MechanismType = MechanismType(UInt(use.mechanism))
        let mechanism: Mechanism =
            switch use.mechanism {
            case CKM.AES_CBC, CKM.AES_CBC_PAD: Mechanism(type, parameter: Array(challenge.prefix(16)))
            case CKM.DES3_CBC, CKM.DES3_CBC_PAD: Mechanism(type, parameter: Array(challenge.prefix(8)))
            case CKM.AES_CTR:
                Mechanism(type, structure: [.number(32), .inline(challenge.prefix(12) + [0, 0, 0, 1])])
            case CKM.AES_GCM:
                Mechanism(
                    type,
                    structure: [
                        .pointer(Array(challenge.prefix(12))), .number(12), .number(96), .pointer([]),
                        .number(0),
                        .number(128),
                    ])
            default: Mechanism(type)
            }
        switch use.function {
        case CKF.ENCRYPT: return try session.encrypt(challenge, with: key, using: mechanism)
        case CKF.DECRYPT: return try session.decrypt(challenge, with: key, using: mechanism)
        case CKF.SIGN: return try session.sign(challenge, with: key, using: mechanism)
        case CKF.WRAP:
            var template: Template = Self.throwaway(bytes: nil)
            template[.value] = Array(challenge.prefix(32))
            return try withTemporary(session.createObject(template)) {
                try session.wrapKey($0, under: key, using: mechanism)
            }
        default: return try probeByDerivation(key, kind == .aes ? .aes256 : .desEDE3, challenge)
        }
    }

    // MARK: Pairs

    /// The proof of a private key: a digest of its signature, or of the public attributes that it was shown to match.
    func pairProof(
        _ key: ObjectHandle, _ kind: ApplicationKey.Kind, _ asked: ApplicationKey,
        _ attributes: [ObjectAttribute], _ challenge: [UInt8]
    ) throws -> KeyProof {
        let bytes: [UInt8]
        switch kind.descriptor.proof {
        case _ where asked.proofMechanism == .agreement:
            let parameters: [UInt8] = attributes.value(CKA.EC_PARAMS) ?? []
            let generator: [UInt8] = try EllipticCurve(parameters: parameters).generator()
            bytes = try parameters + agreement(key, with: DER.octetString(generator))
        case .deterministicSignature(let mechanism, let emptyParameter):
            bytes = try signature(of: challenge, with: key, MechanismType(UInt(mechanism)), emptyParameter)
        case .verifiedSignature(let alternative):
            try demandHalves(key, kind, asked, attributes, challenge, otherwise: alternative)
            bytes = attributes.flatMap { ByteOrder.bigEndian($0.type) + $0.value }
        case .verifiedOrDeterministicSignature(let number, let parameter):
            let type = MechanismType(UInt(number))
            if kind.pair?.publicValue.flatMap(attributes.value) == nil {
                bytes = try session.sign(challenge, with: key, using: Mechanism(type, fixed: parameter))
            } else {
                try demandHalves(key, kind, asked, attributes, challenge, otherwise: nil)
                bytes = attributes.flatMap { ByteOrder.bigEndian($0.type) + $0.value }
            }
        case .blockCipher, .hmac:
            throw EndpointFailure(.invalidRequest, detail: "\(kind.name) keys are not pairs")
        }
        return Self.proof(SHA256.hash(bytes))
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
        _ attributes: [ObjectAttribute], _ challenge: [UInt8],
        otherwise alternative: KeyTypeDescriptor.ProofWithoutSigning?
    ) throws {
        let uses = asked.template
        let fit: Bool =
            if uses.flag(CKA.SIGN) || alternative == nil {
                try signs(challenge, key, kind, attributes)
            } else if alternative == .agreement {
                try agrees(key, attributes)
            } else {
                try opens(key, attributes, by: uses.flag(CKA.DECRYPT) ? .decryption : .unwrapping)
            }
        guard fit else { throw EndpointFailure.wrongPrivateKey }
    }

    private func signs(
        _ message: [UInt8], _ key: ObjectHandle, _ kind: ApplicationKey.Kind, _ attributes: [ObjectAttribute]
    ) throws -> Bool {
        try choose(for: .signing(kind), among: SignatureForm.all(for: kind, message: message)) { form in
            let signature: [UInt8] = try session.sign(form.input, with: key, using: form.mechanism)
            guard
                let verification = PublicKey(kind, attributes).flatMap({
                    SignatureVerification($0, form.mechanism)
                })
            else {
                return try withPublicHalf(of: key, kind, attributes) {
                    try session.verify(signature, of: form.input, with: $0, using: form.mechanism)
                }
            }
            verification.add(form.input)
            return verification.accepts(signature)
        }
    }

    /// Runs `body` with an object of these public attributes. A token that takes in no objects has the half that it
    /// made itself.
    private func withPublicHalf<Value>(
        of key: ObjectHandle, _ kind: ApplicationKey.Kind, _ attributes: [ObjectAttribute],
        _ body: (ObjectHandle) throws -> Value
    ) throws -> Value {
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

    /// Whether an RSA key recovers a new secret that was encrypted for its public half.
    private func opens(_ key: ObjectHandle, _ attributes: [ObjectAttribute], by choice: MechanismChoice)
        throws -> Bool
    {
        let secret: [UInt8] = Self.trialValue()
        let paddings: [(PublicKey.Padding, Mechanism)] =
            OAEPHash.allCases.map { (.oaep($0 == .sha256 ? .sha256 : .sha1), .rsaOAEP(hash: $0.function)) }
            + [(.pkcs1, .rsaPKCS)]
        return try choose(for: choice, among: paddings) { padding, mechanism in
            let encrypted: [UInt8] =
                try PublicKey(.rsa, attributes)?.encrypt(secret, padding: padding)
                ?? withPublicHalf(of: key, .rsa, attributes) {
                    try session.encrypt(secret, with: $0, using: mechanism)
                }
            if choice == .decryption {
                return try session.decrypt(encrypted, with: key, using: mechanism) == secret
            }
            let unwrapped: ObjectHandle = try UnwrapForms(
                Self.throwaway(bytes: nil), secretBytes: secret.count
            ).unwrap {
                template throws(PKCS11Error) in
                try session.unwrapKey(encrypted, with: key, using: mechanism, template: template)
            }
            return try withTemporary(unwrapped) {
                try Self.matches(leadingBytes($0, .aes256), secret, .aes256)
            }
        }
    }

    /// For a key that may only derive.
    private func agrees(_ key: ObjectHandle, _ attributes: [ObjectAttribute]) throws -> Bool {
        guard let (point, secret) = PublicKey(.ec, attributes)?.agreeWithNewPair() else {
            return try agreesOnToken(key, attributes)
        }
        let checkValue: [UInt8] = try agreement(key, with: DER.octetString(point))
        let count: Int = Self.agreedBytes
        // Tokens truncate the secret at different ends, and may drop its leading zeros first.
        let values: [ArraySlice<UInt8>] = [
            secret.suffix(count), secret.prefix(count), secret.drop { $0 == 0 }.prefix(count),
        ]
        return try values.contains { try $0.count == count && Self.matches(checkValue, Array($0), .aes128) }
    }

    private static func matches(_ checkValue: [UInt8], _ value: [UInt8], _ algorithm: KeyAlgorithm) throws
        -> Bool
    {
        let zeros: [UInt8] = [UInt8](repeating: 0, count: algorithm.blockBytes)
        return try !checkValue.isEmpty
            && SoftwareVault.encrypt(zeros, under: value, algorithm).starts(with: checkValue)
    }

    /// The key agrees with a pair made for this, from both sides.
    private func agreesOnToken(_ key: ObjectHandle, _ attributes: [ObjectAttribute]) throws -> Bool {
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
