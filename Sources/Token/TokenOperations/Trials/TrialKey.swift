import ClusterModel
import SoftwareVault

// Describes a trial's key as the leader describes a real one, and predicts its proof if its value is known.

/// One replica in a trial.
struct TrialKey {
    let variant: KeyVariant
    let kind: ApplicationKey.Kind
    var identity: [UInt8]
    /// The CKA_ numbers of what it may do. Each implies its counterpart in the public key.
    var uses: [UInt64]
    var isExtractable: Bool
    var publicAttributes: [ObjectAttribute] = []
    var challenge: [UInt8] = TokenOperator.trialValue()
    /// Nil until it has been computed or predicted.
    var proof: KeyProof?

    private static let counterparts: [UInt64: UInt64] = [
        CKA.SIGN: CKA.VERIFY, CKA.DECRYPT: CKA.ENCRYPT, CKA.UNWRAP: CKA.WRAP,
    ]
    private static let useNames: [UInt64: String] = [
        CKA.SIGN: "sign", CKA.ENCRYPT: "encrypt", CKA.DECRYPT: "decrypt", CKA.UNWRAP: "unwrap",
        CKA.DERIVE: "derive", CKA.WRAP: "wrap",
    ]

    /// Tells the trials of one variant apart.
    var form: String {
        (uses.compactMap { Self.useNames[$0] } + (isExtractable ? ["extractable"] : [])).joined(
            separator: ", ")
    }

    var application: ApplicationKey {
        let size: [ObjectAttribute] = variant.size.map { [$0] } ?? []
        let own: [ObjectAttribute] = uses.map { ObjectAttribute($0, true) }
        let others: [ObjectAttribute] = uses.compactMap { Self.counterparts[$0] }.map {
            ObjectAttribute($0, true)
        }
        var key: ApplicationKey = ApplicationKey(
            mechanism: kind.generation,
            template: kind.isPair ? own : size + own + others.filter { $0.type == CKA.VERIFY },
            publicTemplate: kind.isPair ? size + others : nil)
        key.publicAttributes = publicAttributes
        return key.forReplicas
    }

    var replica: ReplicaSpecification {
        guard let algorithm = variant.masterAlgorithm else {
            return .application(
                ObjectSpecification(
                    identity: identity, label: TrialObjects.label, key: application,
                    isExtractable: isExtractable))
        }
        return .master(
            KeySpecification(
                identity: identity, label: TrialObjects.label, algorithm: algorithm,
                usage: KeyUsage(permittedBy: uses.map { ObjectAttribute($0, true) }),
                isExtractable: isExtractable))
    }

    /// Nil unless it is the key of a block cipher.
    var cipher: KeyAlgorithm? {
        KeyAlgorithm.allCases.first { $0.kind == kind && $0.keyBytes == application.secretBytes }
    }

    /// Makes this a replica of `sample`. RSA and EC keys need no prediction, because their proof fails unless they
    /// match the public key.
    mutating func expect(_ sample: SampleKey) {
        publicAttributes = sample.publicAttributes
        guard let cipher else {
            let hash: MechanismHash = sample.value.count >= KeyAlgorithm.aes256.keyBytes ? .sha256 : .sha1
            if kind == .edwards { expect(digestOf: sample.signature(of: challenge)) }
            if kind == .genericSecret { expect(digestOf: sample.hmac(of: challenge, hash)) }
            return
        }
        // A host in FIPS mode may lack triple DES.
        guard let encrypted = try? SoftwareVault.encrypt(challenge, under: sample.value, cipher),
            let checkValue = try? sample.checkValue(cipher)
        else { return }
        var derived: [UInt8] = encrypted
        guard let probe = try? TokenOperator.probe(ofDerivedValue: &derived) else { return }
        if variant.isMasterKey {
            let bytes: [UInt8] =
                uses.contains(CKA.DERIVE) ? probe : Array(SHA256.hash(encrypted).prefix(probe.count))
            proof = KeyProof(keyCheckValue: Hex.encode(checkValue).uppercased(), probe: Hex.encode(bytes))
            return
        }
        switch kind.descriptor.proof.uses.first(where: application.template.flag) {
        case CKA.ENCRYPT: expect(digestOf: encrypted)
        case CKA.DECRYPT:
            expect(digestOf: challenge)
            challenge = encrypted
        case CKA.SIGN: expect(digestOf: sample.cmac(of: challenge, isTripleDES: cipher.isTripleDES))
        default: expect(digestOf: probe)
        }
    }

    private mutating func expect(digestOf output: [UInt8]?) {
        proof = output.map { TokenOperator.proof(SHA256.hash($0)) }
    }
}

extension SampleKey {
    func checkValue(_ cipher: KeyAlgorithm) throws -> [UInt8] { try Self.checkValue(of: value, cipher) }

    static func checkValue(of value: [UInt8], _ cipher: KeyAlgorithm) throws -> [UInt8] {
        let zeros: [UInt8] = [UInt8](repeating: 0, count: cipher.blockBytes)
        return Array(
            try SoftwareVault.encrypt(zeros, under: value, cipher).prefix(TokenOperator.checkValueBytes))
    }
}
