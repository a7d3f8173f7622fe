import ClusterModel
import OperationWire
import PKCS11
import RingLink
import SoftwareVault
import TokenOperations

// Verifies the signatures of cluster keys with their public keys. Most signatures are randomized, so a second HSM's
// signature would show nothing. OpenSSL verifies every one that it can, which also proves that the handle has named the
// right key. The HSM verifies a sample of the others.

/// The public half of a cluster key.
struct VerificationKey {
    /// The CKA_ID of the private key.
    let identifier: [UInt8]
    fileprivate let kind: ApplicationKey.Kind
    fileprivate let parts: [ObjectAttribute]
    /// The key policy's `publicValueRule` that it has been checked against.
    fileprivate let rule: [UInt8]?
    /// Nil if OpenSSL lacks the algorithm. OpenSSL lets several threads verify with one key.
    fileprivate let software: PublicKey?

    fileprivate func verification(_ mechanism: Mechanism) -> SignatureVerification? {
        software.flatMap { SignatureVerification($0, mechanism) }
    }

    fileprivate var template: Template {
        Template { template in
            template[.objectClass] = .publicKey
            template[.keyType] = KeyType(rawValue: UInt(kind.keyType))
            template[.token] = false
            template[.verify] = true
            for part in parts { template[AttributeKey<[UInt8]>(AttributeType(UInt(part.type)))] = part.value }
        }
    }
}

/// Verifies a multi-part signature while it is computed.
struct StreamVerifier {
    fileprivate enum Method {
        case software(SignatureVerification)
        /// For what OpenSSL lacks. Closing the stream's session destroys the public key.
        case hsm(DataStream)
    }

    fileprivate let key: VerificationKey
    fileprivate let method: Method

    fileprivate init(
        on token: Token, _ key: VerificationKey, by verification: SignatureVerification?,
        using mechanism: Mechanism
    ) throws {
        self.key = key
        if let verification {
            method = .software(verification)
            return
        }
        let own: DataSession = DataSession(try token.openSession(readWrite: true))
        let stream: DataStream = DataStream(
            session: own, function: .verify, key: try own.session.createObject(key.template),
            mechanism: mechanism)
        try stream.begin()
        method = .hsm(stream)
    }

    /// False if the verification cannot continue.
    func take(_ piece: [UInt8]) -> Bool {
        switch method {
        case .software(let verification):
            verification.add(piece)
            return verification.keptBytes <= DataStream.collectedBytes
        case .hsm(let stream): return (try? stream.take(piece)) != nil
        }
    }
}

extension DataWorker {
    private static let keptKeys: Int = 4_096

    /// Signs, and withholds a signature that is found invalid.
    func verifiedSignature(
        of input: [UInt8], with key: ObjectHandle, _ identifier: [UInt8], using mechanism: Mechanism,
        _ client: DataClient
    ) throws -> [UInt8] {
        func sign(_ key: ObjectHandle) throws -> [UInt8] { try data(.sign, key, mechanism, input, []) ?? [] }
        guard let (publicKey, verification) = try check(of: key, identifier, using: mechanism, client) else {
            return try sign(key)
        }
        let signature: [UInt8] = try sign(verification == nil ? key : key.deferringVerification)
        if let verification {
            verification.add(input)
            if verification.accepts(signature) { return signature }
            // A handle that names another key is not the HSM's fault.
            try ownSession().session.verifyDeferred(key)
        } else if try verdict(on: signature, of: input, publicKey, mechanism) != false {
            return signature
        }
        forgetPublicKey(of: identifier)
        let second: [UInt8] = try sign(key)
        guard try verdict(on: second, of: input, publicKey, mechanism) == true else {
            throw suspicion(identifier, client)
        }
        noteSuspicion(identifier, client)
        return second
    }

    /// Nil if the signature of a multi-part operation is not verified.
    func streamVerifier(
        on token: Token, for key: ObjectHandle, _ identifier: [UInt8], using mechanism: Mechanism,
        _ client: DataClient
    ) throws -> StreamVerifier? {
        try check(of: key, identifier, using: mechanism, client).flatMap {
            try? StreamVerifier(on: token, $0.key, by: $0.verification, using: mechanism)
        }
    }

    /// Throws if the signature of a stream is invalid. Its input is gone, so it cannot be signed again here.
    func verify(_ signature: [UInt8], by verifier: StreamVerifier, _ client: DataClient) throws {
        let isValid: Bool? =
            switch verifier.method {
            case .software(let verification): verification.accepts(signature)
            case .hsm(let stream):
                if let input = stream.collected {
                    try verdict(on: signature, of: input, verifier.key, stream.mechanism)
                } else {
                    try Self.verdictOfHSM {
                        _ = try stream.session.session.finish(.verify, signature: signature)
                    }
                }
            }
        guard isValid == false else { return }
        forgetPublicKey(of: verifier.key.identifier)
        throw suspicion(verifier.key.identifier, client)
    }

    /// How the next signature is verified: in software, or else by the HSM. Nil if it is not.
    private func check(
        of key: ObjectHandle, _ identifier: [UInt8], using mechanism: Mechanism, _ client: DataClient
    ) throws -> (key: VerificationKey, verification: SignatureVerification?)? {
        guard let settings = service.policy?.current.resultChecks, settings.sample > 0 else { return nil }
        let rule: [UInt8]? = policyEntry(of: identifier).value(CKA.publicValueRule)
        var isSampled: Bool { settings.samples(call: service.signatures.add(1, ordering: .relaxed).newValue) }
        let known: VerificationKey?? = service.verificationKeys.withLock { $0[identifier] }
        if case let known?? = known, known.rule == rule {
            let verification: SignatureVerification? = known.verification(mechanism)
            return verification != nil || isSampled ? (known, verification) : nil
        }
        // Only the sample tries again to read a public key that the HSM has not revealed.
        let wasHidden: Bool = if case .some(nil) = known { true } else { false }
        guard !wasHidden || isSampled else { return nil }
        let found: VerificationKey? = try checkedPublicKey(of: key, identifier, rule: rule, client)
        service.verificationKeys.withLock { keys in
            if keys.count >= Self.keptKeys { keys = [:] }
            keys[identifier] = .some(found)
        }
        guard let found else { return nil }
        let verification: SignatureVerification? = found.verification(mechanism)
        return verification != nil || wasHidden || isSampled ? (found, verification) : nil
    }

    private func forgetPublicKey(of identifier: [UInt8]) {
        service.verificationKeys.withLock { _ = $0.removeValue(forKey: identifier) }
    }

    private func checkedPublicKey(
        of key: ObjectHandle, _ identifier: [UInt8], rule: [UInt8]?, _ client: DataClient
    ) throws -> VerificationKey? {
        var known: VerificationKey?
        do {
            known = try self.publicKey(of: key, identifier, rule: rule)
        } catch let error as PKCS11Error where !error.isTransient && !error.isInvalidHandle {
            // An HSM that does not reveal the public key must still be able to sign.
        }
        guard let publicKey = known else { return nil }
        // The modulus comes from the replica, so another RSA key would confirm its own signatures.
        if let modulus = publicKey.parts.value(CKA.MODULUS), !modulus.isEmpty,
            let rule, KeyPolicy.modulusDigest(modulus) != rule
        {
            throw suspicion(identifier, client)
        }
        return publicKey
    }

    /// Nil if neither OpenSSL nor the HSM verifies such signatures.
    private func verdict(
        on signature: [UInt8], of input: [UInt8], _ key: VerificationKey, _ mechanism: Mechanism
    )
        throws
        -> Bool?
    {
        if let verification = key.verification(mechanism) {
            verification.add(input)
            return verification.accepts(signature)
        }
        guard let object = try? ownSession().session.createObject(key.template) else { return nil }
        defer { try? ownSession().session.destroyObject(object) }
        return try Self.verdictOfHSM { _ = try data(.verify, object, mechanism, input, signature) }
    }

    /// Nil if the HSM does not look at the signature. Once it has, any error withholds the signature, because tokens
    /// report a malformed one in many ways.
    private static func verdictOfHSM(_ verification: () throws -> Void) throws -> Bool? {
        do {
            return try unlessPolicyRefuses(verification).map { true }
        } catch let error as PKCS11Error {
            if error.function == .verifyInit { return nil }
            guard CKR.blamesInput(UInt64(error.returnValue.rawValue)) else {
                throw error.isTransient
                    ? error : DataRefusal(.deviceError, "the HSM failed to verify its signature")
            }
            return false
        }
    }

    /// Some tokens sign unusual input in their own way, so a known-answer test must decide.
    private func suspicion(_ identifier: [UInt8], _ client: DataClient) -> DataRefusal {
        noteSuspicion(identifier, client)
        return DataRefusal(.deviceError)
    }

    private func noteSuspicion(_ identifier: [UInt8], _ client: DataClient) {
        let caller = client.isNode(among: service.nodes) ? nil : client.caller(among: service.nodes)
        service.receipts.note(.suspect, identifier, by: caller)
    }

    private func publicKey(of key: ObjectHandle, _ identifier: [UInt8], rule: [UInt8]?) throws
        -> VerificationKey?
    {
        guard let type = try key.shape.keyType ?? ownSession().session.attribute(.keyType, of: key),
            let kind = ApplicationKey.Kind(keyType: UInt64(type.rawValue)), let pair = kind.pair
        else { return nil }
        var parts = try attributes(key, pair.sharedAttributes).map { ($0.type, $0.value) }
        if let type = pair.publicValue { parts.append((type, rule)) }
        guard parts.allSatisfy({ $0.1 != nil }) else { return nil }
        let known: [ObjectAttribute] = parts.map { ObjectAttribute($0.0, $0.1 ?? []) }
        return VerificationKey(
            identifier: identifier, kind: kind, parts: known, rule: rule, software: PublicKey(kind, known))
    }
}
