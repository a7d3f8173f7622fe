// The parameters of the standard mechanisms, from the mechanism chapters of PKCS#11 v2.40 to v3.2.

extension ParameterLayout {
    static func iv(_ bytes: Int) -> Self { .bytes(bytes...bytes) }
    /// CKM_AES_KEY_WRAP_PAD is RFC 5649 to some tokens and RFC 3394 with padding to others.
    static let paddedWrapIV = Self.bytes(4...8)
    /// The mechanism takes no parameter, but applications pass an IV, which some tokens use for a MAC.
    static let unneededIV = Self(plain: 1...16, isOptional: true, ignoresOthers: true)
    /// The other party's Diffie-Hellman value: up to 16,384 bits and a leading zero.
    static let publicValue = Self.bytes(1...2_049)
    /// The DER encoding of a GOST parameter set.
    static let objectIdentifier = Self.bytes(3...16)
    /// CK_VERSION.
    static let protocolVersion = Self(plain: 2...2)

    /// CK_MAC_GENERAL_PARAMS, CK_EXTRACT_PARAMS and the structures of RC2 and RC5 that have only numbers.
    package static func numbers(_ count: Int) -> Self {
        .structure(.packed, [Field](repeating: .number, count: count))
    }
    /// CK_RSA_PKCS_PSS_PARAMS, for which some tokens have defaults.
    static let pss = Self.structure(.packed, [.number, .number, .number], isOptional: true)
    /// CK_AES_CTR_PARAMS and CK_CAMELLIA_CTR_PARAMS.
    package static let counter = Self.structure(.packed, [.number, .inline(16)])
    /// CK_EDDSA_PARAMS.
    static let edDSA = Self.structure(.packed, [.byte, .length, .pointer(limit: 255)], isOptional: true)
    /// CK_SIGN_ADDITIONAL_CONTEXT.
    static let signingContext = Self.structure(
        .packed, [.number, .pointer(limit: 255), .length], isOptional: true)
    /// CK_HASH_SIGN_ADDITIONAL_CONTEXT.
    static let hashSigningContext = Self.structure(.general, signingContext.fields + [.number])

    /// CK_RSA_PKCS_OAEP_PARAMS. Strict tokens demand CKZ_DATA_SPECIFIED even for an empty label.
    static let oaep = Self.structure(.oaep, [.number, .number, .constant(1), .pointer, .length])
    /// CK_RSA_AES_KEY_WRAP_PARAMS.
    static let rsaAESKeyWrap = Self.structure(.rsaAESKeyWrap, [.number, .structure(oaep.fields)])

    /// CK_GCM_PARAMS, which the first v2.40 headers had without the IV's length in bits. Some HSMs choose the IV.
    package static let gcm = Self(
        fields: [.output, .length, .number, .pointer, .length, .number],
        variant: [.output, .length, .impliedBits, .pointer, .length, .number], encoding: .gcm)
    /// A 12-byte IV (v2.40) or CK_GCM_PARAMS (v3.0). The module receives the form that the application chose.
    package static let gmac = Self(fields: gcm.fields, variant: gcm.variant, encoding: .gcm, plain: 12...12)
    /// CK_CCM_PARAMS.
    package static let ccm = Self.structure(.ccm, [.number, .pointer, .length, .pointer, .length, .number])
    /// CK_CHACHA20_PARAMS.
    static let chaCha20 = Self.structure(.general, [.pointer, .bits, .pointer, .bits])
    /// CK_SALSA20_CHACHA20_POLY1305_PARAMS.
    static let poly1305AEAD = Self.structure(.general, [.pointer, .length, .pointer, .length])
    /// CK_RC2_CBC_PARAMS.
    static let rc2CBC = Self.structure(.general, [.number, .inline(8)])
    /// CK_RC5_CBC_PARAMS.
    static let rc5CBC = Self.structure(.general, [.number, .number, .pointer, .length])

    /// CK_OBJECT_HANDLE.
    package static let key = Self.structure(.object, [.key])
    /// CK_KEY_DERIVATION_STRING_DATA.
    package static let stringData = Self.structure(.stringData, [.pointer, .length])
    /// CK_AES_CBC_ENCRYPT_DATA_PARAMS and its equivalents for other ciphers.
    package static func cbcData(ivBytes: Int) -> Self {
        .structure(.cbcData, [.inline(ivBytes), .pointer, .length])
    }
    /// CK_ECDH1_DERIVE_PARAMS and CK_X9_42_DH1_DERIVE_PARAMS.
    static let keyAgreement = Self.structure(.ecdh, [.number, .length, .pointer, .length, .pointer])
    /// CK_ECDH_AES_KEY_WRAP_PARAMS.
    static let ecdhAESKeyWrap = Self.structure(.general, [.number, .number, .length, .pointer])
    /// CK_HKDF_PARAMS. The salt is a key if its type is CKF_HKDF_SALT_KEY.
    package static let hkdf = Self.structure(
        .general,
        [
            .byte, .byte, .number, .number, .pointer, .length, .selectedKey(field: 3, value: 4), .pointer,
            .length,
        ])

    /// CK_SP800_108_KDF_PARAMS. Additional derived keys would be objects that no request has authorized.
    package static let counterKDF = Self.structure(
        .counterKDF, [.number, .length, prfData(iteration: counterFormat), .zero, .null])
    package static let doublePipelineKDF = Self.structure(
        .general, [.number, .length, prfData(iteration: []), .zero, .null])
    /// CK_SP800_108_FEEDBACK_KDF_PARAMS.
    package static let feedbackKDF = Self.structure(
        .general, [.number, .length, prfData(iteration: []), .length, .pointer, .zero, .null])

    /// CK_SP800_108_COUNTER_FORMAT.
    private static let counterFormat: [Field] = [.byte, .number]

    /// CK_PRF_DATA_PARAM with the data types of v3.0. Later types can contain key handles.
    private static func prfData(iteration: [Field]) -> Field {
        let choices = [
            Choice(1, iteration), Choice(2, counterFormat), Choice(3, [.number, .byte, .number]), Choice(4),
        ]
        return .array([.number, .choice(choices), .length])
    }
}
