// Each endpoint has an RSA key pair of its own under which keys are sent to it. The private half can do one thing,
// unwrap: with CKA_DECRYPT as well, whoever may use the token could decrypt a one-time wrapping key, and with it a
// master key, into the clear.
//
// Several nodes may ask at the same time and each make a pair. So every pair has a CKA_ID of its own, the answer is
// always the pair with the smallest modulus, and an import tries all private halves.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// The label of both halves.
    package static let transportLabel = "HSMCluster transport"

    /// The public half of the transport key, made on first use.
    func transportKey() throws -> TransportPublicKey {
        if try publicHalves().isEmpty { try generateTransportKey() }
        guard var key = try publicHalves().first else {
            throw EndpointFailure(
                .keyNotFound, detail: "the token cannot find the transport key that it just generated")
        }
        key.wraps = try wrapsOpened()
        return key
    }

    /// The private halves on the token.
    func privateTransportKeys(labelled label: String = TokenOperator.transportLabel) throws -> [ObjectHandle]
    {
        if let standInTransportKey, label == Self.transportLabel { return [standInTransportKey.privateKey] }
        let template = Template {
            $0[.objectClass] = .privateKey
            $0[.keyType] = .rsa
            $0[.token] = true
            $0[.label] = label
        }
        // A key of that label which can be taken out or decrypts is none of ours, whoever planted it there.
        return try session.findTokenObjects(matching: template, limit: TransportKeyLimits.keysPerToken).filter
        {
            key in
            guard key.identity[.label].map(DecoratedLabel.plain) == label else { return false }
            let attributes = try session.attributes(
                of: key,
                [
                    AttributeKey<Bool>.extractable.type, AttributeKey<Bool>.sensitive.type,
                    AttributeKey<Bool>.unwrap.type, AttributeKey<Bool>.decrypt.type,
                ])
            return attributes[.extractable] == false && attributes[.sensitive] == true
                && attributes[.unwrap] == true && attributes[.decrypt] == false
        }
    }

    // Read from the private objects: an RSA private key object shows modulus and exponent (PKCS#11 v2.40 mechanisms,
    // §2.1.3), and only a pair whose private half is here is of use.
    func publicHalves() throws -> [TransportPublicKey] {
        try privateTransportKeys().compactMap(publicHalf(ofTransportKey:)).sorted {
            $0.modulus.lexicographicallyPrecedes($1.modulus)
        }
    }

    func publicHalf(ofTransportKey key: ObjectHandle) throws -> TransportPublicKey? {
        if key == standInTransportKey?.privateKey { return standInTransportKey?.publicKey }
        let types = [
            AttributeKey<[UInt8]>.modulus.type, AttributeKey<[UInt8]>.publicExponent.type,
            AttributeKey<[UInt8]>.id.type,
        ]
        let attributes = try session.attributes(of: key, types)
        guard let modulus = attributes[.modulus], let identity = attributes[.id] else { return nil }
        let exponent = try attributes[.publicExponent] ?? publicExponent(identity: identity)
        return exponent.map { TransportPublicKey(modulus: modulus, publicExponent: $0) }
    }

    private func publicExponent(identity: [UInt8]) throws -> [UInt8]? {
        guard let key = try keys(.publicKey, identity: identity).first else { return nil }
        return try session.attribute(.publicExponent, of: key)
    }

    private func generateTransportKey() throws {
        try generateTransportPair(
            TransportTemplate.privateHalf(isTokenObject: true), label: Self.transportLabel
        ) {
            _ = try generateKeyPair(.rsaKeyPairGeneration, publicTemplate: $0, privateTemplate: $1)
        }
    }

    /// Runs `generate` with the second size if the token refuses the first. The mechanism list has only a range.
    func generate<Value>(withBits first: UInt, or second: UInt, _ generate: (UInt) throws -> Value) throws
        -> Value
    {
        if first != second, let made: Value = try unlessRejected({ try generate(first) }) { return made }
        return try generate(second)
    }

    /// - Parameter create: Gets the public and the private template of the new pair.
    func generateTransportPair(
        _ privateKey: Template, label: String, by create: (Template, Template) throws -> Void
    ) throws {
        let identity = try session.randomBytes(Self.transportIdentityBytes)
        let largest = try token.info(of: .rsaKeyPairGeneration).maximumKeySize
        guard largest >= TransportKeyLimits.minimumBits else {
            throw EndpointFailure(
                .mechanismMissing, detail: "the token generates RSA keys of at most \(largest) bits")
        }
        try generate(withBits: min(largest, transportKeyBits), or: TransportKeyLimits.minimumBits) { bits in
            var (publicHalf, privateHalf) = (
                TransportTemplate.publicHalf(bits: bits, isTokenObject: true), privateKey
            )
            (publicHalf[.label], publicHalf[.id]) = (label, identity)
            (privateHalf[.label], privateHalf[.id]) = (label, identity)
            try create(publicHalf, privateHalf)
        }
    }

    private static var transportIdentityBytes: Int { 16 }
}

/// What a transport key may do: unwrap, and nothing else.
enum TransportTemplate {
    static func publicHalf(bits: UInt, isTokenObject: Bool) -> Template {
        Template {
            $0[.token] = isTokenObject
            $0[.modulusBits] = bits
            $0[.publicExponent] = [1, 0, 1]
            $0[.wrap] = true
            $0[.encrypt] = false
            $0[.verify] = false
            $0[.modifiable] = false
        }
    }

    static func privateHalf(isTokenObject: Bool) -> Template {
        Template {
            $0[.token] = isTokenObject
            $0[.private] = true
            $0[.sensitive] = true
            $0[.extractable] = false
            $0[.unwrap] = true
            $0[.decrypt] = false
            $0[.sign] = false
            $0[.derive] = false
            $0[.modifiable] = false
        }
    }
}
