import ClusterModel
import PKCS11
import SoftwareVault

// Tests whether an HSM enforces the attributes of sealed replication, with session objects and as its user. Some HSMs
// store an attribute and ignore it, so every rule is judged by what a call achieves.

struct SealingTrials {
    private let hsm: TokenOperator

    private static let block = [UInt8](repeating: 0, count: 16)

    init(_ hsm: TokenOperator) { self.hsm = hsm }

    /// The first rule that the HSM does not enforce; nil if it enforces all. Throws if the HSM is not working.
    func problem() throws -> String? {
        // A rejected call can leave an incomplete object, which only the end of its session removes.
        guard var other = try? hsm.token.openSession(readWrite: true) else { return try firstProblem() }
        swap(&hsm.session, &other)
        defer { swap(&hsm.session, &other) }
        return try firstProblem()
    }

    private func firstProblem() throws -> String? {
        var key: ObjectHandle?
        if let rejection = try hsm.rejection({ key = try sealedKey() }) {
            return "it rejects CKA_WRAP_WITH_TRUSTED or CKA_ALLOWED_MECHANISMS (\(rejection.reason))"
        }
        guard let key else { return nil }
        return try hsm.withTemporary(key) { key in
            guard try hsm.isSealed(key) else {
                return "it does not store CKA_WRAP_WITH_TRUSTED and CKA_ALLOWED_MECHANISMS"
            }
            return try mechanismProblem(key) ?? changeProblem() ?? transportProblem(key)
        }
    }

    /// A modifiable session key that is sealed like a source replica.
    func sealedKey(_ change: (inout Template) -> Void = { _ in }) throws -> ObjectHandle {
        var template = DerivedTemplate.unreadable(.aes)
        template[.valueLength] = 32
        template[.derive] = true
        template.seal()
        change(&template)
        var source = template
        source[.extractable] = true
        return try unlessPolicyRefuses { try hsm.session.generateKey(.aesKeyGeneration, template: source) }
            ?? hsm.session.generateKey(.aesKeyGeneration, template: template)
    }

    /// Whether the HSM executes the call, and the object that it creates fulfils `condition`.
    private func creates(
        _ create: () throws -> ObjectHandle, _ condition: (ObjectHandle) throws -> Bool = { _ in true }
    ) throws -> Bool {
        try hsm.unlessRejected(create).map { try hsm.withTemporary($0, condition) } ?? false
    }

    private func mechanismProblem(_ key: ObjectHandle) throws -> String? {
        guard try hsm.succeeds({ try !hsm.session.encrypt(Self.block, with: key, using: .aesECB).isEmpty })
        else { return "it rejects an allowed mechanism" }
        let limited = try sealedKey { $0[.allowedMechanisms] = MechanismSet([CKM.AES_CBC]) }
        let ignoresList = try hsm.withTemporary(limited) { limited in
            try hsm.succeeds { try !hsm.session.encrypt(Self.block, with: limited, using: .aesECB).isEmpty }
                || hsm.rejection { try hsm.deriveTemporaryKey(from: limited, .aes256) } == nil
        }
        if ignoresList { return "it ignores CKA_ALLOWED_MECHANISMS" }
        // The standard applies the list only to the base key, and the result does not inherit the seal.
        let concatenation = Mechanism(
            MechanismType(UInt(CKM.CONCATENATE_BASE_AND_KEY)), structure: [.object(key)])
        var template = DerivedTemplate.unreadable(.aes)
        (template[.valueLength], template[.derive]) = (16, true)
        let concatenates = try creates({ try hsm.session.generateKey(.aesKeyGeneration, template: template) })
        {
            base in
            try creates {
                try hsm.session.deriveKey(
                    from: base, using: concatenation,
                    template: Template {
                        $0[.objectClass] = .secretKey
                        $0[.keyType] = .genericSecret
                        $0[.token] = false
                    })
            }
        }
        return concatenates ? "CKM_CONCATENATE_BASE_AND_KEY copies a sealed key into an unsealed one" : nil
    }

    /// Each removes a part of the seal.
    private static var weakenings: [Template] {
        [
            Template { $0[.wrapWithTrusted] = false }, Template { $0[.sensitive] = false },
            Template {
                $0[.allowedMechanisms] = MechanismSet(
                    SealedTemplates.mechanisms.numbers.union([CKM.EXTRACT_KEY_FROM_KEY]))
            },
        ]
    }

    private func changeProblem() throws -> String? {
        let trusting = Template { $0[.trusted] = true }
        for change in [Template()] + Self.weakenings + [trusting] {
            func isWeak(_ key: ObjectHandle) throws -> Bool {
                try !hsm.isSealed(key) || hsm.session.attribute(.trusted, of: key) == true
            }
            let isWeakened = try hsm.withTemporary(sealedKey()) { key in
                if try creates({ try hsm.session.copyObject(key, changing: change) }, isWeak) { return true }
                _ = try hsm.rejection { try hsm.session.setAttributes(change, of: key) }
                return try isWeak(key)
            }
            guard isWeakened else { continue }
            return change.types.first.map { "its user can change \($0) of a sealed key or its copy" }
                ?? "the copy of a sealed key is not sealed"
        }
        return nil
    }

    private func transportProblem(_ key: ObjectHandle) throws -> String? {
        var pair: (publicKey: ObjectHandle, privateKey: ObjectHandle)?
        let rejection = try hsm.rejection {
            pair = try hsm.generate(
                withBits: TransportKeyLimits.minimumBits, or: TransportKeyLimits.preferredBits
            ) { bits in
                try TemplateForms.create(TransportTemplate.publicHalf(bits: bits, isTokenObject: false)) {
                    try hsm.session.generateKeyPair(
                        .rsaKeyPairGeneration, publicTemplate: $0[0],
                        privateTemplate: SealedTemplates.privateTransportKey(isTokenObject: false))
                }
            }
        }
        guard let pair else {
            return "it rejects an unmodifiable key with CKA_UNWRAP_TEMPLATE (\(rejection?.reason ?? ""))"
        }
        var transport = TokenOperator.TrialTransportKey(
            privateKey: pair.privateKey,
            publicKey: TransportPublicKey(modulus: [], publicExponent: [1, 0, 1]),
            temporaries: [pair.publicKey, pair.privateKey])
        defer { hsm.release(transport) }
        transport.publicKey.modulus = try hsm.session.attribute(.modulus, of: pair.publicKey) ?? []
        return try wrappingProblem(key, transport.publicKey) ?? problem(of: transport)
    }

    private func wrappingProblem(_ key: ObjectHandle, _ publicKey: TransportPublicKey) throws -> String? {
        let wrappingKeys: [(Template, [Mechanism])] = [
            (
                WrappingKeyTemplate.publicKey(publicKey),
                OAEPHash.allCases.map { .rsaOAEP(hash: $0.function) } + [.rsaPKCS]
            ),
            (WrappingKeyTemplate.source, [.aesKeyWrap, .aesCBC(initializationVector: Self.block)]),
        ]
        for (var template, mechanisms) in wrappingKeys {
            for claimsTrust in [false, true] {
                template[.trusted] = claimsTrust ? true : nil
                let wraps = try creates({
                    try template[.objectClass] == .publicKey
                        ? hsm.session.createObject(template)
                        : hsm.session.generateKey(.aesKeyGeneration, template: template)
                }) { wrappingKey in
                    try mechanisms.contains { mechanism in
                        try hsm.succeeds {
                            try !hsm.session.wrapKey(key, under: wrappingKey, using: mechanism).isEmpty
                        }
                    }
                }
                if wraps {
                    return claimsTrust ? "its user can set CKA_TRUSTED" : "it ignores CKA_WRAP_WITH_TRUSTED"
                }
            }
        }
        return nil
    }

    /// Why a key that is wrapped for this transport key would not stay sealed; nil if it would.
    func problem(of transport: TokenOperator.TrialTransportKey) throws -> String? {
        let key = transport.privateKey
        let required: [(AttributeKey<Bool>, Bool)] = [
            (.local, true), (.neverExtractable, true), (.alwaysSensitive, true), (.decrypt, false),
            (.sign, false), (.modifiable, false), (.copyable, false),
        ]
        let found = try hsm.session.attributes(
            of: key, required.map(\.0.type) + [AttributeKey<MechanismSet>.allowedMechanisms.type])
        if let (attribute, value) = required.first(where: { found[$0.0] != $0.1 }) {
            return "\(attribute.type) of the transport key is not \(value)"
        }
        guard found[.allowedMechanisms] == SealedTemplates.transportMechanisms else {
            return "the transport key is not limited to RSA-OAEP"
        }
        if try creates({ try hsm.session.copyObject(key) }) { return "the transport key can be copied" }
        _ = try hsm.rejection { try hsm.session.setAttributes(Template { $0[.decrypt] = true }, of: key) }
        var unwraps = false
        for hash in OAEPHash.allCases {
            var destination = transport.publicKey
            destination.hashes = [hash]
            let blob = try SoftwareVault.wrap(TokenOperator.trialValue(), in: [.direct], for: destination)
                .encryptedKey
            let mechanism = Mechanism.rsaOAEP(hash: hash.function)
            if try hsm.succeeds({ try !hsm.session.decrypt(blob, with: key, using: mechanism).isEmpty }) {
                return "the transport key can decrypt"
            }
            func unwrap(_ template: Template) throws -> ObjectHandle {
                try UnwrapForms(template, secretBytes: KeyAlgorithm.aes256.keyBytes).unwrap {
                    form throws(PKCS11Error) in
                    try hsm.session.unwrapKey(blob, with: key, using: mechanism, template: form)
                }
            }
            var sealed = DerivedTemplate.unreadable(.aes)
            sealed.seal()
            guard try creates({ try unwrap(sealed) }, hsm.isSealed) else { continue }
            unwraps = true
            // The check values of ever longer prefixes would reveal the key byte by byte.
            var prefix = sealed
            (prefix[.keyType], prefix[.valueLength]) = (.genericSecret, 4)
            if try creates({ try unwrap(prefix) }, { try hsm.session.attribute(.valueLength, of: $0) == 4 }) {
                return "it shortens a key to the CKA_VALUE_LEN of the unwrap template"
            }
            for template in Self.weakened(sealed)
            where try creates({ try unwrap(template) }, { try !hsm.isSealed($0) }) {
                return "the transport key unwraps keys without sealing them (CKA_UNWRAP_TEMPLATE)"
            }
        }
        return unwraps ? nil : "the transport key cannot unwrap a sealed key"
    }

    /// The template with each attribute of the seal weakened, and with each omitted.
    private static func weakened(_ sealed: Template) -> [Template] {
        weakenings.flatMap { change in
            let attribute = AttributeKey<[UInt8]>(change.types[0])
            return [change[attribute], nil].map { value in
                var template = sealed
                template[attribute] = value
                return template
            }
        }
    }
}
