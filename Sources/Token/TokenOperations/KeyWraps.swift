// By which mechanism this token wraps a key in a certain way. A number does not say it: CKM_AES_KEY_WRAP_PAD is RFC
// 5649 in SoftHSM and a padding of its own in NSS, vendors have numbers of their own, and some tokens list for wrapping
// what only encrypts there. So all but CKM_AES_KEY_WRAP are tried, with two keys that exist for this moment: one of 32
// bytes comes out 8 bytes longer with RFC 5649 and 16 with PKCS #7, and has to go in again.
//
// A token may do RFC 5649 only together with RSA-OAEP, as CKM_RSA_AES_KEY_WRAP. What that gives is the one-time key's
// package and the key's, one after the other, so such a token exchanges keys with all others.

import ClusterModel
import PKCS11

extension TokenOperator {
    private static let wrapTrialPause = Duration.seconds(10)

    /// What wraps and unwraps in this way; nil when the token has nothing.
    func mechanism(for wrap: KeyWrap) throws -> Mechanism? {
        try cache.trialTurn.result {
            cache.wrapTrials.withLock { $0[wrap] }.flatMap { known in
                known.due.map { .now < $0 } ?? true ? known : nil
            }
        } trial: {
            try runTrial(of: wrap)
        }.mechanism
    }

    private func runTrial(of wrap: KeyWrap) throws -> TokenCache.WrapTrial {
        let listed = try token.mechanisms()
        let found = try wrap.numbers.first { number in
            guard listed.contains(number) else { return false }
            if number == .rsaAESKeyWrap { return try wrapsInOneStep() }
            return try number == .aesKeyWrap || wrapsAsExpected(wrap, wrap.mechanism(number))
        }
        let mechanism = found.map(wrap.mechanism)
        let hasFailed = found == nil && wrap.numbers.contains(where: listed.contains)
        let trial: TokenCache.WrapTrial = TokenCache.WrapTrial(
            mechanism: mechanism, due: hasFailed ? .now + Self.wrapTrialPause : nil)
        cache.wrapTrials.withLock { $0[wrap] = trial }
        return trial
    }

    /// The trial in `mechanism(for:)` also wraps, and a token that fails at that may still receive keys.
    func unwrappingMechanism(for wrap: KeyWrap) throws -> Mechanism? {
        if let mechanism = try mechanism(for: wrap) { return mechanism }
        let listed: [MechanismType] = try token.mechanisms()
        return try wrap.numbers.filter { $0 != .rsaAESKeyWrap && listed.contains($0) }.map(wrap.mechanism)
            .first { mechanism in try succeeds { try unwraps(wrap, using: mechanism) } }
    }

    /// The first of these ways that both this token and the destination have.
    func commonWrap(
        _ ways: [KeyWrap], with destination: TransportPublicKey
    ) throws -> (way: KeyWrap, mechanism: Mechanism)? {
        for way in ways where destination.opens(way) {
            if let mechanism = try mechanism(for: way) { return (way, mechanism) }
        }
        return nil
    }

    /// The ways that others may use for keys sent here; nil for the usual ones.
    func wrapsOpened() throws -> [KeyWrap]? {
        let wraps = try KeyWrap.allCases.filter { try $0 != .direct && mechanism(for: $0) != nil }
        return wraps == TransportPublicKey.usualWraps ? nil : wraps
    }

    /// Whether RFC 5649 on this token extends a secret to a multiple of 8 bytes, as SoftHSM's does.
    func appendsZerosWhenWrapping() throws -> Bool {
        guard let mechanism = try mechanism(for: .padded), mechanism.type != .rsaAESKeyWrap else {
            return false
        }
        // HMAC itself appends zeros to a key of up to 64 bytes.
        let bytes = 65
        func mac(_ key: ObjectHandle) throws -> [UInt8] {
            try session.sign([0], with: key, using: Mechanism(MechanismType(UInt(CKM.SHA256_HMAC))))
        }
        var wrapping = WrappingKeyTemplate.source
        wrapping[.unwrap] = true
        var copy = WrappingKeyTemplate.destination
        (copy[.keyType], copy[.unwrap], copy[.sign]) = (.genericSecret, false, true)
        var original = copy
        (original[.valueLength], original[.extractable]) = (UInt(bytes), true)
        return try succeeds {
            try withTemporary(try session.generateKey(.aesKeyGeneration, template: wrapping)) { wrappingKey in
                try withTemporary(try session.generateKey(.genericSecretKeyGeneration, template: original)) {
                    key in
                    let wrapped = try session.wrapKey(key, under: wrappingKey, using: mechanism)
                    let unwrapped = try UnwrapForms(copy, secretBytes: bytes).unwrap {
                        template throws(PKCS11Error) in
                        try session.unwrapKey(
                            wrapped, with: wrappingKey, using: mechanism, template: template)
                    }
                    return try withTemporary(unwrapped) { try mac($0) != mac(key) }
                }
            }
        }
    }

    private func wrapsAsExpected(_ wrap: KeyWrap, _ mechanism: Mechanism) throws -> Bool {
        try succeeds {
            var template = WrappingKeyTemplate.source
            template[.unwrap] = true
            let wrappingKey = try session.generateKey(.aesKeyGeneration, template: template)
            return try withTemporary(wrappingKey) { wrappingKey in
                let subject = try session.generateKey(
                    .aesKeyGeneration, template: WrappingKeyTemplate.source)
                return try withTemporary(subject) { subject in
                    let wrapped: [UInt8]
                    do throws(PKCS11Error) {
                        wrapped = try session.wrapKey(subject, under: wrappingKey, using: mechanism)
                    } catch {
                        guard
                            [.keyNotWrappable, .keyUnextractable, .actionProhibited].contains(
                                error.returnValue)
                        else { throw error }
                        return try unwraps(wrap, using: mechanism)
                    }
                    guard wrapped.count == KeyAlgorithm.aes256.keyBytes + wrap.growth else { return false }
                    try session.destroyObject(unwrapOneTimeKey(wrapped, with: wrappingKey, using: mechanism))
                    return true
                }
            }
        }
    }

    private func wrapsInOneStep() throws -> Bool {
        try OAEPHash.allCases.contains { hash in
            try succeeds {
                let transport = try trialTransportKey()
                defer { release(transport) }
                return try crosses(to: transport, using: .rsaAESKeyWrap(hash: hash.function))
                    == transport.publicKey.modulus.drop { $0 == 0 }.count + KeyAlgorithm.aes256.keyBytes
                    + KeyWrap.padded.growth
            }
        }
    }
}

extension KeyWrap {
    fileprivate var numbers: [MechanismType] { mechanisms.map { MechanismType(UInt($0)) } }

    fileprivate func mechanism(_ number: MechanismType) -> Mechanism {
        guard number != .rsaAESKeyWrap else { return .rsaAESKeyWrap(hash: .sha1) }
        return Mechanism(number, parameter: self == .cbc ? [UInt8](repeating: 0, count: 16) : [])
    }

    /// How much longer a key of whole blocks gets.
    fileprivate var growth: Int { self == .cbc ? 16 : 8 }
}
