import ClusterModel
import OperationWire
import PKCS11

// Verifies a sample of the signatures of cluster keys with their public keys. Most signatures are randomized, so a
// second HSM's signature would show nothing.

/// Verifies a multi-part signature while it is computed. Closing its session destroys the public key.
struct StreamVerifier {
    let stream: DataStream
    /// The CKA_ID of the private key.
    let identifier: [UInt8]
    let publicKey: Template

    init(on token: Token, publicKey: Template, identifier: [UInt8], using mechanism: Mechanism) throws {
        let own = DataSession(try token.openSession(readWrite: true))
        stream = DataStream(
            session: own, function: .verify, key: try own.session.createObject(publicKey),
            mechanism: mechanism)
        self.identifier = identifier
        self.publicKey = publicKey
        try stream.begin()
    }
}

extension DataWorker {
    /// Signs, and withholds a sampled signature that is invalid.
    func sampledSignature(
        of input: [UInt8], with key: ObjectHandle, _ identifier: [UInt8], using mechanism: Mechanism,
        _ client: DataClient
    ) throws -> [UInt8] {
        func sign() throws -> [UInt8] { try data(.sign, key, mechanism, input, []) ?? [] }
        let signature = try sign()
        guard let template = try sampledPublicKey(of: key, identifier, client),
            let publicKey = try? ownSession().session.createObject(template)
        else { return signature }
        defer { try? ownSession().session.destroyObject(publicKey) }
        func isValid(_ signature: [UInt8]) -> Bool? {
            Self.verdict(on: signature, by: template) {
                _ = try data(.verify, publicKey, mechanism, input, signature)
            }
        }
        guard isValid(signature) == false else { return signature }
        let second = try sign()
        guard isValid(second) == true else { throw suspicion(identifier, client) }
        noteSuspicion(identifier, client)
        return second
    }

    /// Throws if the signature of a sampled stream is invalid. Its input is gone, so it cannot be signed again here.
    func verify(_ signature: [UInt8], by verifier: StreamVerifier, _ client: DataClient) throws {
        let stream = verifier.stream
        let isValid = Self.verdict(on: signature, by: verifier.publicKey) {
            _ = try stream.end(signature) { try data(.verify, stream.key, stream.mechanism, $0, signature) }
        }
        if isValid == false { throw suspicion(verifier.identifier, client) }
    }

    /// Counts a signature. Returns the template of the public key if it is in the sample and that key is known.
    func sampledPublicKey(of key: ObjectHandle, _ identifier: [UInt8], _ client: DataClient) throws
        -> Template?
    {
        let number = service.signatures.add(1, ordering: .relaxed).newValue
        guard service.policy?.current.resultChecks?.samples(call: number) == true else { return nil }
        let template = try? publicKey(of: key, identifier)
        // The modulus comes from the replica, so another RSA key would confirm its own signatures.
        if let modulus = template?[.modulus], !modulus.isEmpty,
            let expected = service.policy?.current.keys[identifier]?.value(CKA.publicValueRule),
            KeyPolicy.modulusDigest(modulus) != expected
        {
            throw suspicion(identifier, client)
        }
        return template
    }

    /// Nil if the HSM cannot tell.
    private static func verdict(
        on signature: [UInt8], by publicKey: Template, of verification: () throws -> Void
    ) -> Bool? {
        do {
            try verification()
            return true
        } catch {
            if (error as? PKCS11Error)?.returnValue == .signatureInvalid { return false }
            // Tokens report an RSA signature that is not below the modulus with other errors.
            guard let modulus = publicKey[.modulus]?.drop(while: { $0 == 0 }),
                modulus.count == signature.count
            else { return nil }
            return signature.lexicographicallyPrecedes(modulus) ? nil : false
        }
    }

    /// Some tokens sign unusual input that they cannot verify, so a known-answer test must decide.
    private func suspicion(_ identifier: [UInt8], _ client: DataClient) -> DataRefusal {
        noteSuspicion(identifier, client)
        return DataRefusal(.deviceError)
    }

    private func noteSuspicion(_ identifier: [UInt8], _ client: DataClient) {
        let caller = client.isNode(among: service.nodes) ? nil : client.caller(among: service.nodes)
        service.receipts.note(.suspect, identifier, by: caller)
    }

    private func publicKey(of key: ObjectHandle, _ identifier: [UInt8]) throws -> Template? {
        guard let type = try ownSession().session.attribute(.keyType, of: key),
            let pair = ApplicationKey.Kind(keyType: UInt64(type.rawValue))?.pair
        else { return nil }
        var parts = try attributes(key, pair.sharedAttributes).map { ($0.type, $0.value) }
        if let type = pair.publicValue {
            parts.append((type, service.policy?.current.keys[identifier]?.value(CKA.publicValueRule)))
        }
        guard parts.allSatisfy({ $0.1 != nil }) else { return nil }
        return Template { template in
            template[.objectClass] = .publicKey
            template[.keyType] = type
            template[.token] = false
            template[.verify] = true
            for (type, value) in parts {
                template[AttributeKey<[UInt8]>(AttributeType(rawValue: UInt(type)))] = value
            }
        }
    }
}
