// Wraps generated session keys for other endpoints in the format used for replication. An application waits for this,
// so the intermediate AES key is generated and wrapped for each transport key once, and shared by the sessions.

import ClusterModel
import PKCS11

/// An AES session key that wraps other keys, and its own wrapped form for each transport key.
struct IntermediateKey {
    var handle: ObjectHandle
    var epoch: UInt64
    var wrapped: [TransportPublicKey: [UInt8]] = [:]
}

extension TokenOperator {
    /// Wraps an extractable session key for each destination that has a key wrap in common with this token.
    /// - Parameters:
    ///   - secretBytes: The length of a secret key; nil for a private key.
    ///   - epoch: The intermediate key is wrapped again when this changes.
    package func wrapSessionKey(
        _ key: ObjectHandle, secretBytes: Int?, for destinations: [String: TransportPublicKey], epoch: UInt64
    ) throws -> [String: WrappedKey] {
        // Unlike a replica, a restored key is not compared with the original, so padding would go unnoticed.
        if let bytes = secretBytes, bytes == 0 || bytes > Self.directWrapBytes && !bytes.isMultiple(of: 8) {
            return [:]
        }
        // The caller has the turn of a borrowed session. The intermediate key cannot be used there.
        if var borrowed = session.borrowed(for: key) {
            swap(&session, &borrowed)
            let kept: IntermediateKey? = intermediateKey.take()
            defer {
                if let temporary = exchange(&intermediateKey, with: kept) {
                    try? session.destroyObject(temporary.handle)
                }
                swap(&session, &borrowed)
            }
            return try wrapSessionKey(key, secretBytes: secretBytes, for: destinations, epoch: epoch)
        }
        if intermediateKey?.handle.isValid == false { intermediateKey = nil }
        if intermediateKey == nil, !session.registry.hidesSessionObjects {
            intermediateKey = cache.intermediateKey.withLock { $0?.handle.isValid == true ? $0 : nil }
        }
        var encrypted: [KeyWrap: [UInt8]] = [:]
        return try destinations.compactMapValues { destination in
            try EndpointRequest.transportKey.validate(destination)
            guard try canWrap(for: destination) else { return nil }
            guard
                let (way, mechanism) = try commonWrap(
                    Self.wraps(secretBytes: secretBytes), with: destination),
                mechanism.type != .rsaAESKeyWrap
            else {
                do {
                    return try export(key, secretBytes: secretBytes, for: destination)
                } catch let failure as EndpointFailure where failure.kind == .mechanismMissing {
                    return nil
                }
            }
            let (handle, wrappedIntermediate) = try intermediate(for: destination, epoch: epoch)
            let bytes = try encrypted[way] ?? session.wrapKey(key, under: handle, using: mechanism)
            encrypted[way] = bytes
            return WrappedKey(
                encryptedWrappingKey: wrappedIntermediate, encryptedKey: bytes,
                usesSHA256: try oaepHash(for: destination) == .sha256, wrap: way)
        }
    }

    /// Unwraps a session key in `owner`, the session whose lifetime it shares.
    package func unwrapSessionKey(
        _ wrapped: WrappedKey, template: Template, secretBytes: Int?, publicHalf: [ObjectAttribute],
        in owner: inout Session
    ) throws -> ObjectHandle {
        swap(&session, &owner)
        defer { swap(&session, &owner) }
        return try unwrap(wrapped, template: template, secretBytes: secretBytes, publicHalf: publicHalf)
    }

    /// The length of an extractable AES key, for a token that reports none. Nil if the token has no AES key wrap.
    package func lengthByWrapping(_ key: ObjectHandle) throws -> Int? {
        guard try session.attribute(.keyType, of: key) == .aes,
            let mechanism = try mechanism(for: .plain) ?? mechanism(for: .padded),
            mechanism.type != .rsaAESKeyWrap
        else { return nil }
        return try withTemporary(session.generateKey(.aesKeyGeneration, template: WrappingKeyTemplate.source))
        {
            try session.wrapKey(key, under: $0, using: mechanism).count - 8
        }
    }

    private func intermediate(for destination: TransportPublicKey, epoch: UInt64) throws -> (
        ObjectHandle, [UInt8]
    ) {
        var key =
            try intermediateKey
            ?? IntermediateKey(
                handle: session.generateKey(.aesKeyGeneration, template: WrappingKeyTemplate.source),
                epoch: epoch)
        if key.epoch != epoch { (key.epoch, key.wrapped) = (epoch, [:]) }
        intermediateKey = key
        if let wrapped = key.wrapped[destination] { return (key.handle, wrapped) }
        let wrapped: [UInt8] = try encrypt(key.handle, for: destination)
        key.wrapped[destination] = wrapped
        intermediateKey = key
        cache.intermediateKey.withLock { $0 = key }
        return (key.handle, wrapped)
    }
}
