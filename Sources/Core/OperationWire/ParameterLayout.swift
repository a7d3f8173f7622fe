import ClusterModel

// The provider uses this table to read a CK_MECHANISM. The token host uses it to reject a parameter of any other form,
// because the module would interpret bytes chosen by the client as object handles or pointers, or read beyond their
// end. The entries follow the mechanism chapters of PKCS#11 v2.40 and v3.1.

/// The memory layout of a mechanism parameter.
package enum ParameterLayout: Hashable, Sendable {
    /// Bytes without a structure, of one of these lengths.
    case plain(ClosedRange<Int>)
    case structure(ParameterStructure)
    case oaep, gcm, ccm, stringData, cbcData(ivBytes: Int), ecdh, object, rsaAESKeyWrap, counterKDF
    /// A 12-byte IV (v2.40) or CK_GCM_PARAMS (v3.0 and later). The module receives the form that the application chose.
    case gmac

    package static let gmacIVBytes = 12

    private static func fields(_ fields: ParameterStructure.Field..., isOptional: Bool = false) -> Self {
        .structure(ParameterStructure(fields: fields, isOptional: isOptional))
    }

    package init?(_ type: UInt64) {
        switch type {
        case CKM.RSA_PKCS_OAEP: self = .oaep
        case CKM.AES_GCM: self = .gcm
        case CKM.AES_CCM: self = .ccm
        case CKM.AES_GMAC: self = .gmac
        case CKM.DES_ECB_ENCRYPT_DATA, CKM.DES3_ECB_ENCRYPT_DATA, CKM.AES_ECB_ENCRYPT_DATA,
            CKM.CONCATENATE_BASE_AND_DATA, CKM.CONCATENATE_DATA_AND_BASE, CKM.XOR_BASE_AND_DATA:
            self = .stringData
        case CKM.DES_CBC_ENCRYPT_DATA, CKM.DES3_CBC_ENCRYPT_DATA: self = .cbcData(ivBytes: 8)
        case CKM.AES_CBC_ENCRYPT_DATA: self = .cbcData(ivBytes: 16)
        case CKM.ECDH1_DERIVE, CKM.ECDH1_COFACTOR_DERIVE: self = .ecdh
        case CKM.CONCATENATE_BASE_AND_KEY: self = .object
        case CKM.RSA_AES_KEY_WRAP: self = .rsaAESKeyWrap
        case CKM.EDDSA: self = .fields(.flag, .length, .pointer(limit: 255), isOptional: true)
        case CKM.ML_DSA: self = .fields(.number, .pointer(limit: 255), .length, isOptional: true)
        case CKM.SP800_108_COUNTER_KDF: self = .counterKDF
        case CKM.AES_CTR: self = .fields(.number, .inline(16))
        case CKM.RSA_PKCS_PSS, CKM.SHA1_RSA_PKCS_PSS, CKM.SHA256_RSA_PKCS_PSS...CKM.SHA512_RSA_PKCS_PSS,
            CKM.SHA224_RSA_PKCS_PSS, CKM.SHA3_256_RSA_PKCS_PSS...CKM.SHA3_512_RSA_PKCS_PSS,
            CKM.SHA3_224_RSA_PKCS_PSS:
            self = .fields(.number, .number, .number, isOptional: true)
        // CK_MAC_GENERAL_PARAMS and CK_EXTRACT_PARAMS.
        case CKM.SHA512_224_HMAC_GENERAL, CKM.SHA512_256_HMAC_GENERAL, CKM.SHA512_T_HMAC_GENERAL,
            CKM.DES_MAC_GENERAL, CKM.DES3_MAC_GENERAL, CKM.DES3_CMAC_GENERAL, CKM.MD2_HMAC_GENERAL,
            CKM.MD5_HMAC_GENERAL, CKM.SHA_1_HMAC_GENERAL, CKM.RIPEMD128_HMAC_GENERAL,
            CKM.RIPEMD160_HMAC_GENERAL, CKM.SHA256_HMAC_GENERAL,
            CKM.SHA224_HMAC_GENERAL, CKM.SHA384_HMAC_GENERAL, CKM.SHA512_HMAC_GENERAL,
            CKM.SHA3_256_HMAC_GENERAL, CKM.SHA3_224_HMAC_GENERAL, CKM.SHA3_384_HMAC_GENERAL,
            CKM.SHA3_512_HMAC_GENERAL, CKM.EXTRACT_KEY_FROM_KEY, CKM.CAMELLIA_MAC_GENERAL,
            CKM.ARIA_MAC_GENERAL, CKM.SEED_MAC_GENERAL, CKM.AES_MAC_GENERAL,
            CKM.AES_CMAC_GENERAL:
            self = .fields(.number)
        // The same for CDMF, CAST and IDEA, and CK_RC2_PARAMS.
        case CKM.CDMF_MAC_GENERAL, CKM.CAST_MAC_GENERAL, CKM.CAST3_MAC_GENERAL, CKM.CAST5_MAC_GENERAL,
            CKM.IDEA_MAC_GENERAL, CKM.RC2_ECB, CKM.RC2_MAC:
            self = .fields(.number)
        // CK_RC2_MAC_GENERAL_PARAMS, CK_RC5_PARAMS and CK_RC5_MAC_GENERAL_PARAMS.
        case CKM.RC2_MAC_GENERAL, CKM.RC5_ECB, CKM.RC5_MAC: self = .fields(.number, .number)
        case CKM.RC5_MAC_GENERAL: self = .fields(.number, .number, .number)
        // The other party's Diffie-Hellman value: up to 16,384 bits and a leading zero.
        case CKM.DH_PKCS_DERIVE: self = .plain(1...2_049)
        // The IV of DES and triple DES, and the initial value of AES key wrap.
        case CKM.DES_CBC, CKM.DES_CBC_PAD, CKM.DES3_CBC, CKM.DES3_CBC_PAD, CKM.DES_OFB64...CKM.DES_CFB8,
            CKM.AES_KEY_WRAP, CKM.AES_KEY_WRAP_PKCS7:
            self = .plain(8...8)
        // The IV of Camellia, ARIA, SEED and AES, and the tweak of XTS.
        case CKM.CAMELLIA_CBC, CKM.CAMELLIA_CBC_PAD, CKM.ARIA_CBC, CKM.ARIA_CBC_PAD, CKM.SEED_CBC,
            CKM.SEED_CBC_PAD, CKM.AES_XTS, CKM.AES_CBC, CKM.AES_CBC_PAD, CKM.AES_CTS,
            CKM.AES_OFB...CKM.AES_CFB1:
            self = .plain(16...16)
        // CKM_AES_KEY_WRAP_PAD means RFC 5649 to some tokens and RFC 3394 with padding to others.
        case CKM.AES_KEY_WRAP_PAD: self = .plain(4...8)
        case CKM.AES_KEY_WRAP_KWP: self = .plain(4...4)
        // These take no parameter, but applications pass an IV, which some tokens ignore and others use for a MAC.
        case CKM.SHA224_RSA_PKCS, CKM.DES_MAC, CKM.DES3_ECB, CKM.DES3_MAC, CKM.DES3_CMAC, CKM.CAMELLIA_MAC,
            CKM.ARIA_MAC, CKM.SEED_MAC, CKM.AES_ECB, CKM.AES_MAC, CKM.AES_CMAC, CKM.BLOWFISH_KEY_GEN:
            self = .plain(1...16)
        default: return nil
        }
    }
}

extension WireMechanism {
    /// Whether the parameter has the layout that the mechanism defines.
    package var hasExpectedLayout: Bool {
        switch (parameter, ParameterLayout(type)) {
        // Some tokens have defaults for these. For the others, NSS would follow the null pointer.
        case (.none, nil), (.none, .plain?): true
        case (.none, .structure(let structure)?): structure.isOptional
        case (.oaep, .oaep?), (.gcm, .gcm?), (.gcm, .gmac?), (.ccm, .ccm?),
            (.stringData, .stringData?),
            (.ecdh1, .ecdh?), (.object, .object?), (.rsaAESKeyWrap, .rsaAESKeyWrap?):
            true
        case (.bytes(let bytes), .plain(let lengths)?): lengths.contains(bytes.count)
        case (.bytes(let bytes), .structure(let structure)?): structure.lengths.contains(bytes.count)
        case (.bytes(let bytes), .gmac?): bytes.count == ParameterLayout.gmacIVBytes
        case (.cbcEncryptData(let iv, _), .cbcData(let ivBytes)?): iv.count == ivBytes
        case (.counterKDF(_, let parts), .counterKDF?): parts.allSatisfy { $0.hasExpectedLayout }
        default: false
        }
    }
}

extension WireMechanism.DerivationPart {
    /// The data types of PKCS#11 v3.0. Later and vendor-defined types can contain key handles.
    fileprivate var hasExpectedLayout: Bool {
        switch type {
        // CK_SP800_108_COUNTER_FORMAT, CK_SP800_108_DKM_LENGTH_FORMAT and a byte array.
        case 1, 2: value.count == 16
        case 3: value.count == 24
        case 4: true
        default: false
        }
    }
}
