// The source's side of a replication. A fresh AES-256 key wraps the key, and the destination's RSA key wraps that one
// (RSA-OAEP, RFC 8017 §7.1): two steps because a token need not offer both in one (CKM_RSA_AES_KEY_WRAP). Both helpers
// are session objects, and are destroyed before the answer leaves, except as SharedWrappingKeys.swift describes.
// Where the two tokens have no key wrap in common, a secret key stands under the RSA key itself.
//
// OAEP uses SHA-256 where both tokens support it, and otherwise SHA-1, which is all that SoftHSM has.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// The key `identity`, wrapped for the owner of `destination`.
    func exportKey(identity: [UInt8], for destination: TransportPublicKey) throws -> WrappedKey {
        let key = try existingKey(identity: identity)
        guard try session.attribute(.extractable, of: key) == true else {
            throw EndpointFailure(
                .keyNotExtractable,
                detail:
                    "export: the key \(Hex.encode(identity)) is not extractable on this token; "
                    + "replicate it from an endpoint where it is extractable")
        }
        return try wrap(key, for: destination)
    }

    /// An extractable master key, wrapped for the owner of `destination`.
    func wrap(_ key: ObjectHandle, for destination: TransportPublicKey) throws -> WrappedKey {
        try wrap(key, in: [.plain], for: destination) ?? wrapDirectly(key, for: destination)
    }

    /// `key` under a fresh key, in the first of these ways that both tokens have, and that one for `destination`; nil
    /// when they have none in common.
    /// - Parameter identity: That of `key`, if the wrapping key may be one of the `SharedWrappingKeys`.
    func wrap(
        _ key: ObjectHandle, in ways: [KeyWrap], for destination: TransportPublicKey,
        sharingAs identity: [UInt8]? = nil
    ) throws -> WrappedKey? {
        guard let (way, mechanism) = try commonWrap(ways, with: destination) else { return nil }
        if mechanism.type == .rsaAESKeyWrap { return try wrapInOneStep(key, for: destination) }
        func wrap(under wrappingKey: ObjectHandle, encrypted: [UInt8]? = nil) throws -> WrappedKey {
            let encryptedKey = try session.wrapKey(key, under: wrappingKey, using: mechanism)
            return WrappedKey(
                encryptedWrappingKey: try encrypted ?? encrypt(wrappingKey, for: destination),
                encryptedKey: encryptedKey, usesSHA256: try oaepHash(for: destination) == .sha256,
                mechanism: way == .plain ? nil : UInt64(mechanism.type.rawValue), wrap: way)
        }
        let shared: SharedWrappingKeys = cache.sharedWrappingKeys
        if let identity, let (kept, encrypted) = shared.outgoing(for: identity, to: destination),
            let wrapped = try shared.using(kept, { try wrap(under: kept, encrypted: encrypted) })
        {
            shared.keep(kept, as: wrapped.encryptedWrappingKey, for: identity, to: destination)
            return wrapped
        }
        let wrappingKey = try session.generateKey(.aesKeyGeneration, template: WrappingKeyTemplate.source)
        func isKept(_ wrapped: WrappedKey) -> Bool {
            identity.map {
                shared.keep(wrappingKey, as: wrapped.encryptedWrappingKey, for: $0, to: destination)
            } ?? false
        }
        return try withTemporary(wrappingKey, unless: isKept) { try wrap(under: $0) }
    }

    /// The token makes the one-time key itself.
    private func wrapInOneStep(
        _ key: ObjectHandle, for destination: TransportPublicKey
    ) throws -> WrappedKey {
        let both = try wrap(
            key, under: destination, using: .rsaAESKeyWrap(hash: oaepHash(for: destination).function))
        let first = destination.modulus.drop { $0 == 0 }.count
        return WrappedKey(
            encryptedWrappingKey: Array(both.prefix(first)), encryptedKey: Array(both.dropFirst(first)),
            usesSHA256: try oaepHash(for: destination) == .sha256, wrap: .padded)
    }

    /// A secret key without a one-time key.
    func wrapDirectly(_ key: ObjectHandle, for destination: TransportPublicKey) throws -> WrappedKey {
        WrappedKey(
            encryptedWrappingKey: [], encryptedKey: try encrypt(key, for: destination),
            usesSHA256: try oaepHash(for: destination) == .sha256,
            wrap: .direct)
    }

    func encrypt(_ key: ObjectHandle, for destination: TransportPublicKey) throws -> [UInt8] {
        try wrap(key, under: destination, using: .rsaOAEP(hash: oaepHash(for: destination).function))
    }

    func wrap(
        _ key: ObjectHandle, under destination: TransportPublicKey, using mechanism: Mechanism
    ) throws -> [UInt8] {
        if destination.requiresTrust == true {
            return try session.wrapKey(key, under: trustedKey(for: destination), using: mechanism)
        }
        let publicKey = try session.createObject(WrappingKeyTemplate.publicKey(destination))
        return try withTemporary(publicKey) { try session.wrapKey(key, under: $0, using: mechanism) }
    }
}

/// The helpers of a replication; all of them session objects.
enum WrappingKeyTemplate {
    /// The one-time key at the source: it must be extractable, since it travels wrapped.
    static let source = oneTime {
        $0[.valueLength] = UInt(KeyAlgorithm.aes256.keyBytes)
        $0[.extractable] = true
        $0[.wrap] = true
        $0[.unwrap] = false
    }

    /// The one-time key at the destination.
    static let destination = oneTime {
        $0[.extractable] = false
        $0[.wrap] = false
        $0[.unwrap] = true
    }

    /// The destination's transport key at the source.
    static func publicKey(_ key: TransportPublicKey) -> Template {
        Template {
            $0[.objectClass] = .publicKey
            $0[.keyType] = .rsa
            $0[.token] = false
            $0[.modulus] = Array(key.modulus.drop { $0 == 0 })
            $0[.publicExponent] = Array(key.publicExponent.drop { $0 == 0 })
            $0[.wrap] = true
            $0[.encrypt] = false
            $0[.verify] = false
        }
    }

    private static func oneTime(_ change: (inout Template) -> Void) -> Template {
        var template = Template {
            $0[.objectClass] = .secretKey
            $0[.keyType] = .aes
            $0[.token] = false
            $0[.private] = true
            $0[.sensitive] = true
            $0[.encrypt] = false
            $0[.decrypt] = false
            $0[.sign] = false
            $0[.verify] = false
            $0[.derive] = false
        }
        change(&template)
        return template
    }
}
