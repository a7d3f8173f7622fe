import ClusterModel
import PKCS11
import SoftwareVault

// Tries the usual mechanisms that an HSM lists for a key type, as an application would call them, and any other that it
// has refused in service. Each direction is tried even if the other is refused.

/// The trials of the mechanisms of one key variant.
final class UseTrials {
    private typealias Key = (description: TrialKey, object: ObjectHandle)
    private typealias Hash = (function: MechanismHash, maskGeneration: UInt, bytes: Int)

    /// With their CKG_ numbers.
    private static let hashes: [Hash] = [
        (.sha1, 1, 20), (.sha224, 5, 28), (.sha256, 2, 32), (.sha384, 3, 48), (.sha512, 4, 64),
    ]
    private static let ciphers: [String] = ["_ECB", "_CBC", "_CBC_PAD"]
    private static let usualSamples: [MechanismUse] = [CKF.ENCRYPT, CKF.DECRYPT].map {
        MechanismUse(CKM.AES_GCM, $0)
    }
    /// The attribute with which a secret key is created for each function.
    private static let attributes: [UInt64: UInt64] = [
        CKF.ENCRYPT: CKA.ENCRYPT, CKF.DECRYPT: CKA.DECRYPT, CKF.SIGN: CKA.SIGN, CKF.VERIFY: CKA.SIGN,
        CKF.WRAP: CKA.WRAP, CKF.UNWRAP: CKA.UNWRAP, CKF.DERIVE: CKA.DERIVE,
    ]
    private static let explicitRefusals: Set<UInt64> = [
        CKR.MECHANISM_INVALID, CKR.FUNCTION_NOT_SUPPORTED, CKR.KEY_FUNCTION_NOT_PERMITTED,
        CKR.KEY_TYPE_INCONSISTENT, CKR.WRAPPING_KEY_TYPE_INCONSISTENT, CKR.UNWRAPPING_KEY_TYPE_INCONSISTENT,
    ]

    private let trial: KeyTrial
    private let hsm: TokenOperator
    private let rows: [MechanismTable.Row]
    /// The uses to try with a sample parameter, unless they have a trial of their own.
    private let samples: [MechanismUse]
    private var tried: Set<MechanismUse> = []
    private let first: TrialKey
    private let data: [UInt8] = TokenOperator.trialValue()
    /// By the CKA_ number of a use; nil where the HSM creates no such key. Both last for this run.
    private var keys: [UInt64: Key?] = [:]
    private var publicKeys: [UInt64: ObjectHandle?] = [:]

    init(_ trial: KeyTrial, listed: [MechanismType], _ first: TrialKey) {
        self.trial = trial
        self.first = first
        hsm = trial.hsm
        rows = MechanismTable.rows.filter {
            $0.keys.allows(trial.kind.keyType) && listed.contains(MechanismType(UInt($0.type)))
        }
        // Placement depends on the proofs, which some HSMs compute without listing their mechanisms.
        let proofs: [MechanismUse] = trial.kind.descriptor.proof.uses.compactMap { use in
            first.cipher.flatMap { MechanismUse.proof(of: $0, by: use) }
        }
        samples = (Self.usualSamples + (trial.request.uses ?? [])).filter {
            $0.suits(secretKey: trial.request.variant)
                && (listed.contains(MechanismType(UInt($0.mechanism))) || proofs.contains($0))
        }
    }

    func run() throws {
        for row in rows {
            let hash: Hash? = Self.hashes.first { $0.function == row.hash }
            let isSignature: Bool =
                trial.kind.descriptor.signatures.contains { $0.number == row.type }
                || hash != nil && row.family.mechanismForDigest != nil
            if isSignature { try trySignature(row, hash) }
            switch row.family {
            case .pssSignature where row.type == CKM.RSA_PKCS_PSS:
                for hash in Self.hashes { try trySignature(row, hash) }
            case .rsaOAEP: for hash in Self.hashes { try tryRSACipher(row, hash) }
            case .rawRSA: try tryRawRSA(row)
            case .rsaPKCS: try tryRSACipher(row, nil)
            case .cipher, .paddedCipher:
                if Self.ciphers.contains(where: row.name.hasSuffix) { try tryCipher(row) }
            case .derivation, .keyAgreement: try tryDerivation(row)
            default: break
            }
        }
        for use in samples where !tried.contains(use) { try trySample(of: use) }
        for key in keys.values where key?.description.identity != first.identity {
            trial.discard(key?.description)
        }
    }

    private func trySignature(_ row: MechanismTable.Row, _ hash: Hash?) throws {
        guard let key = try key(for: CKA.SIGN) else { return }
        let type: MechanismType = MechanismType(UInt(row.type))
        let modulusBytes: Int? = key.description.publicAttributes.value(CKA.MODULUS)?.count
        var mechanism: Mechanism = Mechanism(type)
        var input: [UInt8] = row.family == .rawRSA ? block(for: key) : data
        if row.family == .pssSignature, let hash {
            let salt: Int = max(0, min(hash.bytes, (modulusBytes ?? 0) - hash.bytes - 2))
            mechanism = Mechanism(type, structure: Self.fields(hash) + [.number(UInt(salt))])
            input = Array((data + data).prefix(hash.bytes))
        } else if row.family == .rsaPKCS, let oid = MechanismHash.sha256.identifiers?.oid {
            input = DER.sequence(DER.sequence(DER.objectIdentifier(oid), DER.null), DER.octetString(data))
        }
        let named: Hash? = row.hash == nil ? hash : nil
        var signature: [UInt8]?
        try use(row, .sign, named) {
            do throws(PKCS11Error) {
                signature = try hsm.session.sign(input, with: key.object, using: mechanism)
            } catch {
                guard row.family == .edDSA, error.returnValue == .mechanismParameterInvalid else {
                    throw error
                }
                mechanism = Mechanism(type, structure: [.number(0), .number(0), .pointer([])])
                signature = try hsm.session.sign(input, with: key.object, using: mechanism)
            }
        }
        guard let verifier = try trial.kind.isPair ? publicKey(of: key, for: CKA.VERIFY) : key.object else {
            return
        }
        try use(row, .verify, named, hasValidInput: signature != nil) {
            let offered: [UInt8] = signature ?? [UInt8](repeating: 1, count: modulusBytes ?? 64)
            try hsm.session.checkSignature(offered, of: input, with: verifier, using: mechanism)
        }
    }

    private func tryRSACipher(_ row: MechanismTable.Row, _ hash: Hash?) throws {
        let mechanism: Mechanism =
            hash.map {
                Mechanism(.rsaPKCSOAEP, structure: Self.fields($0) + [.number(1), .pointer([]), .number(0)])
            } ?? .rsaPKCS
        // Nil if the modulus is too short for the hash.
        func ciphertext(for key: Key) -> [UInt8]? {
            PublicKey(.rsa, key.description.publicAttributes)?.encrypt(
                data, padding: hash.map { .oaep($0.function) } ?? .pkcs1)
        }
        if let key = try key(for: CKA.DECRYPT), let ciphertext = ciphertext(for: key) {
            try use(row, .decrypt, hash) {
                guard try hsm.session.decrypt(ciphertext, with: key.object, using: mechanism) == data else {
                    throw KeyTrial.WrongResult(detail: "C_Decrypt has returned a wrong plaintext")
                }
            }
            if let publicKey = try publicKey(of: key, for: CKA.ENCRYPT) {
                try use(row, .encrypt, hash) {
                    _ = try hsm.session.encrypt(data, with: publicKey, using: mechanism)
                }
            }
        }
        guard let key = try key(for: CKA.UNWRAP), let ciphertext = ciphertext(for: key) else { return }
        try use(row, .unwrap, hash) {
            try hsm.session.destroyObject(
                hsm.unwrapOneTimeKey(ciphertext, with: key.object, using: mechanism))
        }
        guard let publicKey = try publicKey(of: key, for: CKA.WRAP) else { return }
        try withKeyToWrap { secret in
            try use(row, .wrap, hash) {
                _ = try hsm.session.wrapKey(secret, under: publicKey, using: mechanism)
            }
        }
    }

    private func tryRawRSA(_ row: MechanismTable.Row) throws {
        try trySignature(row, nil)
        guard let key = try key(for: CKA.DECRYPT) else { return }
        let mechanism: Mechanism = Mechanism(MechanismType(UInt(row.type)))
        try use(row, .decrypt) {
            _ = try hsm.session.decrypt(block(for: key), with: key.object, using: mechanism)
        }
        guard let publicKey = try publicKey(of: key, for: CKA.ENCRYPT) else { return }
        try use(row, .encrypt) {
            _ = try hsm.session.encrypt(block(for: key), with: publicKey, using: mechanism)
        }
    }

    /// A number that is as long as the modulus, and smaller.
    private func block(for key: Key) -> [UInt8] {
        (key.description.publicAttributes.value(CKA.MODULUS) ?? []).drop { $0 == 0 }.map { $0 >> 1 }
    }

    private func tryCipher(_ row: MechanismTable.Row) throws {
        let vector: [UInt8] =
            row.name.hasSuffix("_ECB") ? [] : Array(data.prefix(first.cipher?.blockBytes ?? 0))
        let mechanism: Mechanism = Mechanism(MechanismType(UInt(row.type)), parameter: vector)
        let decrypting: Key? = try key(for: CKA.DECRYPT)
        let isOneKey: Bool = decrypting?.description.uses.contains(CKA.ENCRYPT) == true
        var ciphertext: [UInt8]?
        // If no key that encrypts has a proof, the error of a key that may not encrypt is as true.
        if let key = try isOneKey ? decrypting : key(for: CKA.ENCRYPT) ?? decrypting {
            try use(row, .encrypt) {
                ciphertext = try hsm.session.encrypt(data, with: key.object, using: mechanism)
            }
        }
        guard let decrypting else { return }
        try use(row, .decrypt, hasValidInput: row.family == .cipher || isOneKey && ciphertext != nil) {
            let plaintext: [UInt8] = try hsm.session.decrypt(
                ciphertext ?? data, with: decrypting.object, using: mechanism)
            guard plaintext == data || !isOneKey || ciphertext == nil else {
                throw KeyTrial.WrongResult(detail: "C_Decrypt does not reverse C_Encrypt")
            }
        }
    }

    /// Vendors differ in the parameters and templates that they accept, so only a refusal of the use itself counts.
    private func trySample(of sample: MechanismUse) throws {
        guard let attribute = Self.attributes[sample.function], let key = try key(for: attribute)?.object,
            let mechanism = Mechanism(
                sampleOf: sample.mechanism, data: data, key: key, keyType: trial.kind.keyType)
        else { return }
        func attempt(hasValidInput: Bool = true, _ body: () throws -> Void) throws {
            try use(sample, hasValidInput: hasValidInput) {
                do {
                    try body()
                } catch let error as PKCS11Error
                    where !Self.explicitRefusals.contains(UInt64(error.returnValue.rawValue))
                    && ErrorEvidence(EndpointFailure(error, during: "")) != .transient
                {
                    return
                }
            }
        }
        switch sample.function {
        case CKF.ENCRYPT: try attempt { _ = try hsm.session.encrypt(data, with: key, using: mechanism) }
        case CKF.SIGN: try attempt { _ = try hsm.session.sign(data, with: key, using: mechanism) }
        case CKF.DERIVE: try attempt { try hsm.deriveTemporaryKey(from: key, using: mechanism) }
        case CKF.WRAP:
            try withKeyToWrap { secret in
                try attempt { _ = try hsm.session.wrapKey(secret, under: key, using: mechanism) }
            }
        case CKF.DECRYPT:
            try attempt(hasValidInput: false) {
                _ = try hsm.session.decrypt(data, with: key, using: mechanism)
            }
        case CKF.VERIFY:
            try attempt(hasValidInput: false) {
                try hsm.session.checkSignature(data, of: data, with: key, using: mechanism)
            }
        default:
            try attempt(hasValidInput: false) {
                try hsm.session.destroyObject(hsm.unwrapOneTimeKey(data, with: key, using: mechanism))
            }
        }
    }

    private func withKeyToWrap(_ body: (ObjectHandle) throws -> Void) throws {
        let secret: ObjectHandle? = try hsm.unlessRejected {
            try hsm.generateKey(.aesKeyGeneration, WrappingKeyTemplate.source)
        }
        if let secret { try hsm.withTemporary(secret, body) }
    }

    private func tryDerivation(_ row: MechanismTable.Row) throws {
        if let cipher = first.cipher, cipher.derivation(data: []).type == MechanismType(UInt(row.type)),
            let key = try key(for: CKA.DERIVE)
        {
            try use(row, .derive) { try hsm.deriveTemporaryKey(from: key.object, cipher) }
        } else if row.type == CKM.ECDH1_DERIVE, let point = first.publicAttributes.value(CKA.EC_POINT),
            let key = try key(for: CKA.DERIVE)
        {
            try use(row, .derive) { _ = try hsm.agreement(key.object, with: point) }
        }
    }

    private func use(
        _ row: MechanismTable.Row, _ function: MechanismFlags, _ hash: Hash? = nil,
        hasValidInput: Bool = true,
        _ body: () throws -> Void
    ) throws {
        let digest: UInt64? = hash.flatMap { MechanismTable.digest($0.function) }
        try use(
            MechanismUse(row.type, UInt64(function.rawValue), hash: digest), hasValidInput: hasValidInput,
            body)
    }

    /// - Parameter hasValidInput: If false, the call is expected to fail, and only an early or explicit refusal counts.
    private func use(_ use: MechanismUse, hasValidInput: Bool, _ body: () throws -> Void) throws {
        tried.insert(use)
        try trial.step(use.reportName) {
            do {
                try Self.repeatingRefusals(body)
            } catch let error as PKCS11Error
                where !hasValidInput && ![.verifyInit, .decryptInit].contains(error.function)
                && !EndpointFailure(error, during: "").isPolicyRefusal
            {
                return
            } catch let error as PKCS11Error where error.returnValue == .signatureInvalid {
                throw KeyTrial.WrongResult(detail: "the HSM calls its own signature invalid")
            }
        }
        trial.refuse(.use(use), because: trial.rejection)
    }

    /// A recorded refusal keeps most calls from the HSM, so an occasional one must not count.
    private static func repeatingRefusals(_ body: () throws -> Void) throws {
        for _ in 0..<2 {
            do {
                return try body()
            } catch let error as PKCS11Error
                where ErrorEvidence(EndpointFailure(error, during: "")) == .rejection
            {
                continue
            }
        }
        try body()
    }

    /// One key with all uses saves calls, but some HSMs allow a key only one purpose.
    private func key(for use: UInt64) throws -> Key? {
        if let known = keys[use] { return known }
        let all: [UInt64] = trial.kind.descriptor.proof.uses
        var key: TrialKey? = first.uses.contains(use) ? first : nil
        if key == nil, all.contains(use), keys.keys.allSatisfy(first.uses.contains) {
            key = try trial.obtainKey(all)
        }
        // A master key needs the use with which it is proved.
        if key == nil { key = try trial.obtainKey((first.variant.isMasterKey ? first.uses : []) + [use]) }
        // The HSM may refuse this use itself, so another one must prove the key.
        if key == nil, !first.variant.isMasterKey { key = try trial.obtainKey(first.uses + [use]) }
        let found: Key? = try key.flatMap { key in try hsm.objects(of: key.replica).first.map { (key, $0) } }
        for use in key?.uses ?? [use] where keys[use] == nil { keys[use] = .some(found) }
        return found
    }

    private func publicKey(of key: Key, for use: UInt64) throws -> ObjectHandle? {
        if let known = publicKeys[use] { return known }
        let template: Template = Template(publicKey: trial.kind, key.description.publicAttributes, use: use)
        let object: ObjectHandle? =
            try hsm.unlessRejected { try hsm.session.createObject(template) }
            ?? hsm.keys(.publicKey, identity: key.description.identity).first
        publicKeys[use] = .some(object)
        return object
    }

    /// The fields with which the parameters of OAEP and PSS begin.
    private static func fields(_ hash: Hash) -> [ParameterField] {
        [.number(UInt(MechanismTable.digest(hash.function) ?? 0)), .number(hash.maskGeneration)]
    }
}
