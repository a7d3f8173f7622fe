import ClusterModel

// Wraps a key whose value this process already has, in the format that HSMs use for replication. Importing a key
// therefore needs neither a plaintext C_CreateObject nor an export from any HSM.

extension SoftwareVault {
    /// Wraps a secret key or a PKCS #8 private key in the first of `ways` that the destination supports.
    package static func wrap(_ value: [UInt8], in ways: [KeyWrap], for destination: TransportPublicKey)
        throws(EndpointFailure) -> WrappedKey
    {
        guard let hash = OAEPHash.allCases.first(where: destination.accepts),
            let way = ways.first(where: {
                destination.opens($0) && ($0 != .plain || value.count.isMultiple(of: 8))
            })
        else { return .undeliverable }
        guard way != .direct else {
            return WrappedKey(
                encryptedWrappingKey: [],
                encryptedKey: try Cipher.encrypt(value, for: destination, hash: hash),
                usesSHA256: hash == .sha256, wrap: .direct)
        }
        var oneTime = try Cipher.random(KeyAlgorithm.aes256.keyBytes)
        defer { oneTime.zero() }
        return WrappedKey(
            encryptedWrappingKey: try Cipher.encrypt(oneTime, for: destination, hash: hash),
            encryptedKey: try Cipher.wrap(value, under: oneTime, way), usesSHA256: hash == .sha256, wrap: way)
    }

    /// The PKCS #8 form (RFC 5208) of the RSA, EC or ML-DSA private key in a template; nil if a component is missing.
    package static func privateKeyInfo(_ template: [ObjectAttribute]) -> [UInt8]? {
        let algorithm: [UInt8]
        var key: [UInt8]
        switch template.number(CKA.KEY_TYPE).flatMap({ ApplicationKey.Kind(keyType: $0) }) {
        case .rsa:
            // CKA_PUBLIC_EXPONENT to CKA_COEFFICIENT are in the order of RFC 8017 §A.1.2.
            let parts = ([CKA.MODULUS] + (CKA.PUBLIC_EXPONENT...CKA.COEFFICIENT)).compactMap(template.value)
            guard parts.count == 8 else { return nil }
            algorithm = DER.rsaAlgorithm
            key = DER.sequence(DER.integer([0]), parts.flatMap(DER.integer))
        case .ec:
            guard let curve = template.value(CKA.EC_PARAMS),
                let value = template.value(CKA.VALUE)
            else { return nil }
            algorithm = DER.ecAlgorithm(curve)
            key = DER.sequence(DER.integer([1]), DER.octetString(value))
        case .mlDSA:
            let variant = ApplicationKey.Kind.mlDSA.descriptor.variants.first { $0.matches(template) }
            guard let identifier = variant?.rawPublicKey?.algorithm else { return nil }
            algorithm = DER.sequence(identifier)
            // The three forms of RFC 9881 §6.
            switch (template.value(CKA.SEED), template.value(CKA.VALUE)) {
            case (let seed?, let expanded?):
                key = DER.sequence(DER.octetString(seed), DER.octetString(expanded))
            case (let seed?, nil): key = DER.element(0x80, seed)
            case (nil, let expanded?): key = DER.octetString(expanded)
            case (nil, nil): return nil
            }
        default: return nil
        }
        defer { key.zero() }
        return DER.sequence(DER.integer([0]), algorithm, DER.octetString(key))
    }
}
