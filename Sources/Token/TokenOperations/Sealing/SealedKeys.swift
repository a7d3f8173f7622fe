import ClusterModel
import PKCS11

// The token objects of sealed replication: the sealed transport key, the trusted keys and sealed replicas. The ordinary
// transport key remains for all other keys, and is never trusted.

extension TokenOperator {
    func carryOut(_ request: SealingRequest) throws -> SealingReply {
        switch request {
        case .test: return .endpoint(EndpointSealing(problem: try SealingTrials(self).problem()))
        case .prepare:
            if let problem = try SealingTrials(self).problem() {
                return .endpoint(EndpointSealing(problem: problem))
            }
            if try sealedTransportKeys().isEmpty { try generateSealedTransportKey() }
            return .endpoint(try survey(sealedTransportKeys().first?.publicKey))
        case .survey(let fingerprint):
            let keys = try sealedTransportKeys().map(\.publicKey)
            return .endpoint(try survey(keys.first { $0.fingerprint == fingerprint }))
        case .inspectReplica(let identity):
            let objects = try replicas(of: identity, orOriginal: true)
            guard !objects.isEmpty else {
                throw EndpointFailure(
                    .keyNotFound, detail: "no key on the token has the CKA_ID \(Hex.encode(identity))")
            }
            return .replica(isSealed: try objects.allSatisfy(isSealed))
        case .excludeOriginal(let original):
            try exclude(original)
            return .noOriginal
        }
    }

    private func exclude(_ original: ForeignKey) throws {
        var searches = [Template { $0[.label] = DecoratedLabel.plain(original.label) }]
        if !original.identity.isEmpty { searches.append(Template { $0[.id] = original.identity }) }
        for var search in searches {
            search[.objectClass] = .secretKey
            for object in try session.findTokenObjects(matching: search, limit: ObjectLimits.duplicates)
            where KeyIdentity(bytes: ReplicaIdentifier.identity(of: object.identity[.id] ?? [])) == nil
                || object.identity[.id] == original.identity
            {
                throw EndpointFailure(
                    .keyMismatch, detail: "the original '\(object.identity[.label] ?? "")' is still on an HSM"
                )
            }
        }
    }

    func isSealed(_ key: ObjectHandle) throws -> Bool {
        try session.attributes(of: key, SealedTemplates.attributes).isSealed
    }

    /// Destroys a new object if the token has ignored the attributes.
    func confirmSeal(of key: ObjectHandle) throws {
        guard try !isSealed(key) else { return }
        try session.destroyObject(key)
        throw EndpointFailure(
            .keyMismatch, detail: "the token created a key that is not sealed; it was destroyed")
    }

    // MARK: The transport key

    /// In the order of their moduli, so that all paths to a token choose the same one.
    func sealedTransportKeys() throws -> [TrialTransportKey] {
        try privateTransportKeys(labelled: SealedTemplates.transportLabel).compactMap { key in
            try publicHalf(ofTransportKey: key).map { TrialTransportKey(privateKey: key, publicKey: $0) }
        }.sorted { $0.publicKey.modulus.lexicographicallyPrecedes($1.publicKey.modulus) }
    }

    private func generateSealedTransportKey() throws {
        try generateTransportPair(
            SealedTemplates.privateTransportKey(isTokenObject: true), label: SealedTemplates.transportLabel
        ) { publicHalf, privateHalf in
            // Only the public half may be adapted to the token's rules.
            _ = try TemplateForms.create(publicHalf) {
                try session.generateKeyPair(
                    .rsaKeyPairGeneration, publicTemplate: $0[0], privateTemplate: privateHalf)
            }
        }
    }

    // MARK: Trusted keys

    /// A wrapping key that a security officer has marked.
    struct TrustedKey {
        var object: ObjectHandle
        /// The fingerprint of an RSA key, or else the quoted label.
        var name: String
        /// Whether `SecurityOfficer` has created it.
        var isOwn: Bool
    }

    /// All of them, whichever application they were meant for: each can wrap a sealed key.
    func trustedKeys() throws -> [TrustedKey] {
        let types = [
            AttributeKey<Bool>.trusted.type, AttributeKey<[UInt8]>.modulus.type,
            AttributeKey<[UInt8]>.publicExponent.type,
        ]
        return try [ObjectClass.publicKey, .secretKey].flatMap { objectClass in
            let template = Template {
                $0[.objectClass] = objectClass
                $0[.trusted] = true
            }
            return try session.findTokenObjects(matching: template, limit: EndpointSealing.trustedLimit)
        }.compactMap { object in
            let found = try session.attributes(of: object, types)
            guard found[.trusted] == true else { return nil }
            let label = DecoratedLabel.plain(object.identity[.label] ?? "")
            // The fingerprint does not cover the exponent.
            guard let modulus = found[.modulus],
                found[.publicExponent]?.drop(while: { $0 == 0 }) == [1, 0, 1]
            else { return TrustedKey(object: object, name: "'\(label)'", isOwn: false) }
            return TrustedKey(
                object: object, name: TransportPublicKey(modulus: modulus, publicExponent: []).fingerprint,
                isOwn: label == SealedTemplates.trustedLabel)
        }
    }

    func trustedKey(for destination: TransportPublicKey) throws -> ObjectHandle {
        let fingerprint = destination.fingerprint
        guard let key = try trustedKeys().first(where: { $0.isOwn && $0.name == fingerprint }) else {
            throw EndpointFailure(
                .keyNotExtractable,
                detail: "the key is sealed, and the HSM that has it does not trust the key \(fingerprint); "
                    + "its security officer must run 'hsmcluster sealing trust'")
        }
        return key.object
    }

    /// One of the cluster's trusted keys counts only if it has wrapped a sealed key, because sealing relies on that.
    private func survey(_ transportKey: TransportPublicKey?) throws -> EndpointSealing {
        var result = EndpointSealing()
        result.transportKey = transportKey
        let names = try trustedKeys().filter { key in
            try !key.isOwn
                || OAEPHash.allCases.contains { hash in
                    try succeeds {
                        try withTemporary(SealingTrials(self).sealedKey()) {
                            try !session.wrapKey($0, under: key.object, using: .rsaOAEP(hash: hash.function))
                                .isEmpty
                        }
                    }
                }
        }.map { $0.isOwn ? $0.name : "\($0.name) (of another application)" }
        result.trusted = Set(names).sorted()
        return result
    }
}
