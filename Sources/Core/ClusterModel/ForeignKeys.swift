// Master keys that this cluster did not make: objects that another program left on a token, and keys that arrive
// wrapped. Both are named by what that program knows of them, not by a CKA_ID of ours.

/// A secret key object of another program on a token.
package struct ForeignKey: Hashable, Sendable, Codable {
    /// Its CKA_LABEL, as the token gives it.
    package var label: String
    /// Its CKA_ID; may be empty.
    package var identity: [UInt8]

    /// Names an object.
    package init(label: String, identity: [UInt8]) {
        self.label = label
        self.identity = identity
    }
}

/// What a token says and computes about a foreign key.
package struct ForeignKeyReport: Hashable, Sendable, Codable {
    /// The algorithm that fits; nil when it is none that a master key has, or when the token does not tell an AES key's
    /// length.
    package var algorithm: KeyAlgorithm?
    /// The check value; nil when the object may neither encrypt nor derive.
    package var keyCheckValue: String?
    /// CKA_EXTRACTABLE.
    package var isExtractable: Bool
    /// Nil from an older token host.
    package var usage: KeyUsage?
    /// What stands for the check value if no HSM can tell it. Nil if the key may not derive.
    package var substitute: String?

    /// The check value, or else its substitute.
    package var identifyingValue: String? { keyCheckValue ?? substitute }

    package init(algorithm: KeyAlgorithm?, keyCheckValue: String?, isExtractable: Bool) {
        self.algorithm = algorithm
        self.keyCheckValue = keyCheckValue
        self.isExtractable = isExtractable
    }
}

/// How a key that arrives from outside is wrapped.
package enum ForeignWrapping: String, Hashable, Sendable, Codable, CaseIterable {
    /// AES key wrap (RFC 3394): CKM_AES_KEY_WRAP.
    case aesKeyWrap = "aes-kw"
    /// AES key wrap with padding (RFC 5649): CKM_AES_KEY_WRAP_KWP.
    case aesKeyWrapWithPadding = "aes-kwp"
    /// RSA-OAEP with SHA-1 and an empty label (RFC 8017 §7.1): CKM_RSA_PKCS_OAEP.
    case rsaOAEP = "rsa-oaep"
    /// The same with SHA-256.
    case rsaOAEPWithSHA256 = "rsa-oaep-sha256"

    /// True where the wrapping key is an RSA private key.
    package var isRSA: Bool { self == .rsaOAEP || self == .rsaOAEPWithSHA256 }
}

/// A master key that arrives wrapped, and for whom it is to be wrapped anew.
package struct WrappedMasterKey: Hashable, Sendable, Codable {
    package var algorithm: KeyAlgorithm
    /// The key, wrapped.
    package var wrapped: [UInt8]
    package var wrapping: ForeignWrapping
    /// The label of the key on a token that unwraps it.
    package var wrappingKey: String
    /// The leading bytes of the encryption of a zero block under the key, as whoever sent it has told.
    package var checkValue: [UInt8]
    /// The transport keys of the endpoints that may receive it.
    package var destinations: [TransportPublicKey]

    package init(
        algorithm: KeyAlgorithm, wrapped: [UInt8], wrapping: ForeignWrapping, wrappingKey: String,
        checkValue: [UInt8], destinations: [TransportPublicKey]
    ) {
        self.algorithm = algorithm
        self.wrapped = wrapped
        self.wrapping = wrapping
        self.wrappingKey = wrappingKey
        self.checkValue = checkValue
        self.destinations = destinations
    }

    /// The most bytes of a wrapped key.
    package static let wrappedBytes = 1_024
}
