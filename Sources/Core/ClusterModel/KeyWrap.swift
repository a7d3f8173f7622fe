// How keys are wrapped on their way from token to token, by algorithm: one CKM_ number means different paddings in
// different tokens, and one algorithm has different numbers.

/// A way to wrap a key under a one-time AES key.
package enum KeyWrap: String, Hashable, Sendable, Codable, CaseIterable {
    /// AES key wrap (RFC 3394), for whole blocks of 8 bytes.
    case plain = "rfc3394"
    /// AES key wrap with padding (RFC 5649).
    case padded = "rfc5649"
    /// AES-CBC with PKCS #7 padding. The vector is zero, since each key wraps once.
    case cbc = "cbc-pkcs7"
    /// No one-time key at all: the key itself stands under RSA-OAEP. Every endpoint that takes keys can do this, and
    /// only secret keys are short enough.
    case direct = "rsa-oaep"

    /// What may take a private key, the best first. AES key wrap without padding does where the token pads by itself
    /// (SoftHSM) or the key happens to have whole blocks.
    package static let ofPrivateKeys: [KeyWrap] = [.padded, .cbc, .plain]

    /// The CKM_ numbers that may mean it: those of PKCS#11, then Thales Luna's, then AWS CloudHSM's.
    package var mechanisms: [UInt64] {
        switch self {
        case .plain: [CKM.AES_KEY_WRAP, CKM.Luna.aesKeyWrap, CKM.CloudHSM.aesKeyWrap]
        case .padded:
            [
                CKM.AES_KEY_WRAP_KWP, CKM.AES_KEY_WRAP_PAD, CKM.Luna.aesKeyWrapPadded,
                CKM.CloudHSM.aesKeyWrapPadded, CKM.RSA_AES_KEY_WRAP,
            ]
        case .cbc: [CKM.AES_CBC_PAD]
        case .direct: []
        }
    }

    /// `Directory.Endpoint.paddingGroup` of an HSM whose CKM_AES_KEY_WRAP_PAD is known to be RFC 5649.
    package static let rfc5649PaddingGroup: UInt8 = 17

    /// Part of the reason of a failure that only another key length avoids.
    package static let lengthReason = "the HSM would change the key's length"
}

extension TransportPublicKey {
    /// Whether its owner opens keys that are wrapped like this.
    package func opens(_ wrap: KeyWrap) -> Bool {
        wrap == .direct || (wraps ?? Self.usualWraps).contains(wrap)
    }

    /// This key as the destination of a replica.
    package var forReplicas: TransportPublicKey {
        var key = self
        key.needsExactLength = true
        return key
    }

    /// Those of endpoints that do not say otherwise.
    package static let usualWraps: [KeyWrap] = [.plain, .padded]
}

extension WrappedKey {
    /// How the key is wrapped, also where an earlier version only gave a number.
    package var way: KeyWrap {
        wrap ?? (mechanism == nil || mechanism == CKM.AES_KEY_WRAP ? .plain : .padded)
    }

    /// False when the package shows that the key in it has another length than `bytes`. AES key wrap fills up to whole
    /// blocks of 8 bytes and adds one; the other ways show nothing.
    package func mayHold(bytes: Int) -> Bool {
        showsLength ? encryptedKey.count == (bytes + 7) / 8 * 8 + 8 : true
    }

    /// Whether the length of the package is that of the key, in blocks of 8 bytes, and one more.
    package var showsLength: Bool { way == .plain || way == .padded }

    /// In a list of packages, the place of a destination that has no way of wrapping in common with the source.
    package static let undeliverable = WrappedKey(
        encryptedWrappingKey: [], encryptedKey: [], usesSHA256: false)

    package var isUndeliverable: Bool { encryptedKey.isEmpty }
}

extension WrappedKey {
    /// Identifies a wrapped copy in the catalog and in backups.
    package var digest: String {
        Hex.encode(Array(SHA256.hash(encryptedWrappingKey + encryptedKey).prefix(8)))
    }
}
