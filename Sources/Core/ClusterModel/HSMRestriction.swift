// Restrictions that an HSM's policy or firmware imposes. They are found by trials with temporary keys, because PKCS#11
// has no way to ask for them.

/// An operation that an HSM rejects.
package enum HSMRestriction: String, Hashable, Sendable, CaseIterable {
    case noSessionObjects = "no-session-objects"
    case noDerive = "no-derive"
    case noReadableKeys = "no-readable-keys"
    case noPlainImport = "no-plain-import"
    case noImport = "no-import"
    case noExport = "no-export"
    case noPrivateExport = "no-private-export"
    case noLargeWrappingKeys = "no-rsa3072-wrap"
    case noOAEPWithSHA1 = "no-oaep-sha1"
    case alwaysPrivate = "always-private"
    case alwaysModifiable = "always-modifiable"
    case noCopy = "no-copy"
    case noWrapWithDecrypt = "no-wrap-decrypt"
    case uniqueID = "unique-id"
    case noTokenKeys = "no-token-keys"
    case noExtractableTokenKeys = "no-extractable-token-keys"
    case noDestroy = "no-destroy"
    case invalidation
    case noTransportKey = "no-transport-key"

    /// Whether its trial creates a token object.
    package var needsTokenObject: Bool {
        [.noTokenKeys, .noExtractableTokenKeys, .noDestroy, .invalidation].contains(self)
    }

    /// What it means for the cluster.
    package var effect: String {
        switch self {
        case .noSessionObjects: "master keys cannot be used or replicated"
        case .noDerive: "replicas of keys that derive also get CKA_ENCRYPT"
        case .noReadableKeys: "card keys can be computed only from master keys that may encrypt or sign"
        case .noPlainImport: "key values are imported by unwrapping instead"
        case .noImport: "no key can be imported or replicated to this HSM"
        case .noTransportKey: "the token has lost its transport key, so no key can be copied to it"
        case .noExport, .noExtractableTokenKeys: "keys cannot be replicated from this HSM"
        case .noPrivateExport: "private keys cannot be replicated from this HSM"
        case .noLargeWrappingKeys:
            "keys cannot be replicated from this HSM to one with a larger transport key"
        case .noOAEPWithSHA1: "keys can be exchanged only with HSMs that support RSA-OAEP with SHA-256"
        case .alwaysPrivate: "public keys are created as private objects"
        case .alwaysModifiable: "replicas and the transport key remain modifiable"
        case .noCopy: "an adopted key that this HSM cannot wrap and unwrap needs its original"
        case .noWrapWithDecrypt: "a key cannot have both CKA_WRAP and CKA_DECRYPT on this HSM"
        case .uniqueID: "the cluster does not need duplicate IDs"
        case .noTokenKeys: "no key can be generated on this HSM"
        case .noDestroy: "destroyed keys and orphans remain on this HSM"
        case .invalidation: "deleted keys occupy space, and restored replicas get another CKA_ID"
        }
    }

    /// The policy to change; nil if no change is needed or possible.
    package var remedy: String? {
        switch self {
        case .noSessionObjects: "Allow session objects (Primus: Session objects)."
        case .noReadableKeys:
            "Create master keys with --use derive,encrypt,sign. An application that reads derived keys needs "
                + "plaintext export (Primus: Key export and Key extract)."
        case .noImport:
            "Allow unwrapping with RSA-OAEP (Primus: Key import; Luna: secret and private key unwrapping)."
        case .noExport:
            "Allow wrapping (Primus: Key export and Key extract; Luna: secret key wrapping), import the keys, or declare "
                + "vendor replication with 'hsmcluster endpoints share'."
        case .noPrivateExport:
            "Allow private key wrapping (Luna: Key Export mode, which disables cloning of private keys), import the "
                + "keys, or declare vendor replication with 'hsmcluster endpoints share'."
        case .noLargeWrappingKeys: "Allow RSA keys of 3,072 bits, or import the keys."
        case .noTransportKey: "Remove and enable the endpoint, which enrols a new transport key."
        case .noWrapWithDecrypt: "Use separate keys for wrapping and for decryption."
        case .noTokenKeys: "Log in as a user who may create keys."
        case .noExtractableTokenKeys:
            "Allow extractable token keys (nShield: CKNFAST_OVERRIDE_SECURITY_ASSURANCES=tokenkeys), import the keys, "
                + "or declare vendor replication with 'hsmcluster endpoints share'."
        case .noDestroy: "Allow object destruction, or have the HSM's administrator delete such objects."
        case .invalidation:
            "Purge invalidated keys regularly, or turn invalidation off (Primus: Key invalidation)."
        case .noDerive, .noPlainImport, .noOAEPWithSHA1, .alwaysPrivate, .alwaysModifiable, .noCopy,
            .uniqueID:
            nil
        }
    }
}

extension EndpointProfile {
    package func has(_ restriction: HSMRestriction) -> Bool {
        restrictions?.contains(restriction.rawValue) == true
    }
}

extension EndpointFailure {
    /// Return values that reject an attribute, a template, a mechanism or a use of a key (PKCS#11 v2.40 §5.1), and the
    /// Primus values for a duplicate, for import and for session objects.
    private static let policyValues: Set<UInt64> = [
        CKR.ATTRIBUTE_READ_ONLY, CKR.ATTRIBUTE_SENSITIVE, CKR.ATTRIBUTE_TYPE_INVALID,
        CKR.ATTRIBUTE_VALUE_INVALID, CKR.ACTION_PROHIBITED, CKR.FUNCTION_NOT_SUPPORTED, CKR.KEY_SIZE_RANGE,
        CKR.KEY_TYPE_INCONSISTENT, CKR.KEY_FUNCTION_NOT_PERMITTED, CKR.KEY_NOT_WRAPPABLE,
        CKR.KEY_UNEXTRACTABLE, CKR.MECHANISM_INVALID, CKR.MECHANISM_PARAM_INVALID, CKR.TEMPLATE_INCOMPLETE,
        CKR.TEMPLATE_INCONSISTENT, CKR.TOKEN_WRITE_PROTECTED, CKR.DOMAIN_PARAMS_INVALID,
        CKR.CURVE_NOT_SUPPORTED,
        CKR.FUNCTION_REJECTED, CKR.Primus.duplicateKey, CKR.Primus.importDisabled,
        CKR.Primus.sessionObjectsDisabled,
    ]

    /// Whether the HSM works but does not allow the request, so that repeating it is pointless.
    package var isPolicyRefusal: Bool {
        kind == .mechanismMissing || kind == .keyNotExtractable
            || returnValue.map { Self.policyValues.contains($0 & 0xFFFF_FFFF) } == true
    }
}

/// The hash function of RSA-OAEP and its mask generation function.
package enum OAEPHash: String, Hashable, Sendable, Codable, CaseIterable {
    // In order of preference.
    case sha256, sha1
}

extension TransportPublicKey {
    /// Whether its owner unwraps RSA-OAEP with this hash.
    package func accepts(_ hash: OAEPHash) -> Bool { hashes?.contains(hash) ?? (hash == .sha1) }
}
