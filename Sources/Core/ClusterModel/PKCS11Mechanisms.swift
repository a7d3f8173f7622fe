// The PKCS#11 constants for key types and mechanisms. PKCS11Constants.swift explains the conventions.

// swift-format-ignore-file: AlwaysUseLowerCamelCase

/// Key types.
package enum CKK: PKCS11Names {
    @inlinable package static var RSA: UInt64 { 0x0 }
    @inlinable package static var EC: UInt64 { 0x3 }
    @inlinable package static var GENERIC_SECRET: UInt64 { 0x10 }
    @inlinable package static var DES2: UInt64 { 0x14 }
    @inlinable package static var DES3: UInt64 { 0x15 }
    @inlinable package static var AES: UInt64 { 0x1F }
    @inlinable package static var EC_EDWARDS: UInt64 { 0x40 }
    @inlinable package static var ML_DSA: UInt64 { 0x4A }

    package static var prefix: String { "CKK_" }
    package static let names: [UInt64: String] = [
        RSA: "RSA", EC: "EC", GENERIC_SECRET: "GENERIC_SECRET", DES2: "DES2", DES3: "DES3", AES: "AES",
        EC_EDWARDS: "EC_EDWARDS", ML_DSA: "ML_DSA",
    ]
}

/// Mechanism flags.
package enum CKF {
    @inlinable package static var FIND_OBJECTS: UInt64 { 0x40 }
    @inlinable package static var ENCRYPT: UInt64 { 0x100 }
    @inlinable package static var WRAP: UInt64 { 0x20000 }
    @inlinable package static var UNWRAP: UInt64 { 0x40000 }
    @inlinable package static var DERIVE: UInt64 { 0x80000 }
}

/// Mask generation functions.
package enum CKG {
    @inlinable package static var MGF1_SHA256: UInt64 { 0x2 }
    @inlinable package static var MGF1_SHA384: UInt64 { 0x3 }
    @inlinable package static var MGF1_SHA512: UInt64 { 0x4 }
    @inlinable package static var MGF1_SHA224: UInt64 { 0x5 }
}

/// Mechanisms.
package enum CKM: PKCS11Names {
    @inlinable package static var RSA_PKCS_KEY_PAIR_GEN: UInt64 { 0x0 }
    @inlinable package static var RSA_PKCS: UInt64 { 0x1 }
    @inlinable package static var RSA_X_509: UInt64 { 0x3 }
    @inlinable package static var RSA_PKCS_OAEP: UInt64 { 0x9 }
    @inlinable package static var RSA_PKCS_PSS: UInt64 { 0xD }
    @inlinable package static var SHA1_RSA_PKCS_PSS: UInt64 { 0xE }
    @inlinable package static var DSA_KEY_PAIR_GEN: UInt64 { 0x10 }
    @inlinable package static var ML_DSA_KEY_PAIR_GEN: UInt64 { 0x1C }
    @inlinable package static var ML_DSA: UInt64 { 0x1D }
    @inlinable package static var DH_PKCS_KEY_PAIR_GEN: UInt64 { 0x20 }
    @inlinable package static var DH_PKCS_DERIVE: UInt64 { 0x21 }
    @inlinable package static var X9_42_DH_DERIVE: UInt64 { 0x31 }
    @inlinable package static var X9_42_MQV_DERIVE: UInt64 { 0x33 }
    @inlinable package static var SHA256_RSA_PKCS: UInt64 { 0x40 }
    @inlinable package static var SHA384_RSA_PKCS: UInt64 { 0x41 }
    @inlinable package static var SHA512_RSA_PKCS: UInt64 { 0x42 }
    @inlinable package static var SHA256_RSA_PKCS_PSS: UInt64 { 0x43 }
    @inlinable package static var SHA384_RSA_PKCS_PSS: UInt64 { 0x44 }
    @inlinable package static var SHA512_RSA_PKCS_PSS: UInt64 { 0x45 }
    @inlinable package static var SHA224_RSA_PKCS: UInt64 { 0x46 }
    @inlinable package static var SHA224_RSA_PKCS_PSS: UInt64 { 0x47 }
    @inlinable package static var SHA512_224_HMAC_GENERAL: UInt64 { 0x4A }
    @inlinable package static var SHA512_256_HMAC_GENERAL: UInt64 { 0x4E }
    @inlinable package static var SHA512_T_HMAC_GENERAL: UInt64 { 0x52 }
    @inlinable package static var SHA3_256_RSA_PKCS_PSS: UInt64 { 0x63 }
    @inlinable package static var SHA3_512_RSA_PKCS_PSS: UInt64 { 0x65 }
    @inlinable package static var SHA3_224_RSA_PKCS_PSS: UInt64 { 0x67 }
    @inlinable package static var RC2_ECB: UInt64 { 0x101 }
    @inlinable package static var RC2_MAC: UInt64 { 0x103 }
    @inlinable package static var RC2_MAC_GENERAL: UInt64 { 0x104 }
    @inlinable package static var DES_CBC: UInt64 { 0x122 }
    @inlinable package static var DES_MAC: UInt64 { 0x123 }
    @inlinable package static var DES_MAC_GENERAL: UInt64 { 0x124 }
    @inlinable package static var DES_CBC_PAD: UInt64 { 0x125 }
    @inlinable package static var DES2_KEY_GEN: UInt64 { 0x130 }
    @inlinable package static var DES3_KEY_GEN: UInt64 { 0x131 }
    @inlinable package static var DES3_ECB: UInt64 { 0x132 }
    @inlinable package static var DES3_CBC: UInt64 { 0x133 }
    @inlinable package static var DES3_MAC: UInt64 { 0x134 }
    @inlinable package static var DES3_MAC_GENERAL: UInt64 { 0x135 }
    @inlinable package static var DES3_CBC_PAD: UInt64 { 0x136 }
    @inlinable package static var DES3_CMAC_GENERAL: UInt64 { 0x137 }
    @inlinable package static var DES3_CMAC: UInt64 { 0x138 }
    @inlinable package static var CDMF_MAC_GENERAL: UInt64 { 0x144 }
    @inlinable package static var DES_OFB64: UInt64 { 0x150 }
    @inlinable package static var DES_CFB8: UInt64 { 0x153 }
    @inlinable package static var MD2_HMAC_GENERAL: UInt64 { 0x202 }
    @inlinable package static var MD5_HMAC_GENERAL: UInt64 { 0x212 }
    @inlinable package static var SHA_1: UInt64 { 0x220 }
    @inlinable package static var SHA_1_HMAC: UInt64 { 0x221 }
    @inlinable package static var SHA_1_HMAC_GENERAL: UInt64 { 0x222 }
    @inlinable package static var RIPEMD128_HMAC_GENERAL: UInt64 { 0x232 }
    @inlinable package static var RIPEMD160_HMAC_GENERAL: UInt64 { 0x242 }
    @inlinable package static var SHA256: UInt64 { 0x250 }
    @inlinable package static var SHA256_HMAC: UInt64 { 0x251 }
    @inlinable package static var SHA256_HMAC_GENERAL: UInt64 { 0x252 }
    @inlinable package static var SHA224: UInt64 { 0x255 }
    @inlinable package static var SHA224_HMAC_GENERAL: UInt64 { 0x257 }
    @inlinable package static var SHA384: UInt64 { 0x260 }
    @inlinable package static var SHA384_HMAC: UInt64 { 0x261 }
    @inlinable package static var SHA384_HMAC_GENERAL: UInt64 { 0x262 }
    @inlinable package static var SHA512: UInt64 { 0x270 }
    @inlinable package static var SHA512_HMAC: UInt64 { 0x271 }
    @inlinable package static var SHA512_HMAC_GENERAL: UInt64 { 0x272 }
    @inlinable package static var SHA3_256_HMAC_GENERAL: UInt64 { 0x2B2 }
    @inlinable package static var SHA3_224_HMAC_GENERAL: UInt64 { 0x2B7 }
    @inlinable package static var SHA3_384_HMAC_GENERAL: UInt64 { 0x2C2 }
    @inlinable package static var SHA3_512_HMAC_GENERAL: UInt64 { 0x2D2 }
    @inlinable package static var CAST_MAC_GENERAL: UInt64 { 0x304 }
    @inlinable package static var CAST3_MAC_GENERAL: UInt64 { 0x314 }
    @inlinable package static var CAST5_MAC_GENERAL: UInt64 { 0x324 }
    @inlinable package static var RC5_ECB: UInt64 { 0x331 }
    @inlinable package static var RC5_MAC: UInt64 { 0x333 }
    @inlinable package static var RC5_MAC_GENERAL: UInt64 { 0x334 }
    @inlinable package static var IDEA_MAC_GENERAL: UInt64 { 0x344 }
    @inlinable package static var GENERIC_SECRET_KEY_GEN: UInt64 { 0x350 }
    @inlinable package static var CONCATENATE_BASE_AND_KEY: UInt64 { 0x360 }
    @inlinable package static var CONCATENATE_BASE_AND_DATA: UInt64 { 0x362 }
    @inlinable package static var CONCATENATE_DATA_AND_BASE: UInt64 { 0x363 }
    @inlinable package static var XOR_BASE_AND_DATA: UInt64 { 0x364 }
    @inlinable package static var EXTRACT_KEY_FROM_KEY: UInt64 { 0x365 }
    @inlinable package static var SSL3_MASTER_KEY_DERIVE: UInt64 { 0x371 }
    @inlinable package static var SSL3_MASTER_KEY_DERIVE_DH: UInt64 { 0x373 }
    @inlinable package static var TLS_MASTER_KEY_DERIVE: UInt64 { 0x375 }
    @inlinable package static var TLS_PRF: UInt64 { 0x378 }
    @inlinable package static var PBE_MD2_DES_CBC: UInt64 { 0x3A0 }
    @inlinable package static var PBE_SHA1_RC2_40_CBC: UInt64 { 0x3AB }
    @inlinable package static var SP800_108_COUNTER_KDF: UInt64 { 0x3AC }
    @inlinable package static var SP800_108_FEEDBACK_KDF: UInt64 { 0x3AD }
    @inlinable package static var SP800_108_DOUBLE_PIPELINE_KDF: UInt64 { 0x3AE }
    @inlinable package static var PKCS5_PBKD2: UInt64 { 0x3B0 }
    @inlinable package static var KEY_WRAP_SET_OAEP: UInt64 { 0x401 }
    @inlinable package static var CMS_SIG: UInt64 { 0x500 }
    @inlinable package static var KIP_MAC: UInt64 { 0x512 }
    @inlinable package static var CAMELLIA_CBC: UInt64 { 0x552 }
    @inlinable package static var CAMELLIA_MAC: UInt64 { 0x553 }
    @inlinable package static var CAMELLIA_MAC_GENERAL: UInt64 { 0x554 }
    @inlinable package static var CAMELLIA_CBC_PAD: UInt64 { 0x555 }
    @inlinable package static var ARIA_CBC: UInt64 { 0x562 }
    @inlinable package static var ARIA_MAC: UInt64 { 0x563 }
    @inlinable package static var ARIA_MAC_GENERAL: UInt64 { 0x564 }
    @inlinable package static var ARIA_CBC_PAD: UInt64 { 0x565 }
    @inlinable package static var SEED_CBC: UInt64 { 0x652 }
    @inlinable package static var SEED_MAC: UInt64 { 0x653 }
    @inlinable package static var SEED_MAC_GENERAL: UInt64 { 0x654 }
    @inlinable package static var SEED_CBC_PAD: UInt64 { 0x655 }
    @inlinable package static var KEA_KEY_DERIVE: UInt64 { 0x1011 }
    @inlinable package static var EC_KEY_PAIR_GEN: UInt64 { 0x1040 }
    @inlinable package static var ECDSA: UInt64 { 0x1041 }
    @inlinable package static var ECDSA_SHA224: UInt64 { 0x1043 }
    @inlinable package static var ECDSA_SHA256: UInt64 { 0x1044 }
    @inlinable package static var ECDSA_SHA384: UInt64 { 0x1045 }
    @inlinable package static var ECDSA_SHA512: UInt64 { 0x1046 }
    @inlinable package static var ECDH1_DERIVE: UInt64 { 0x1050 }
    @inlinable package static var ECDH1_COFACTOR_DERIVE: UInt64 { 0x1051 }
    @inlinable package static var ECMQV_DERIVE: UInt64 { 0x1052 }
    @inlinable package static var ECDH_AES_KEY_WRAP: UInt64 { 0x1053 }
    @inlinable package static var RSA_AES_KEY_WRAP: UInt64 { 0x1054 }
    @inlinable package static var EC_EDWARDS_KEY_PAIR_GEN: UInt64 { 0x1055 }
    @inlinable package static var EDDSA: UInt64 { 0x1057 }
    @inlinable package static var AES_XTS: UInt64 { 0x1071 }
    @inlinable package static var AES_KEY_GEN: UInt64 { 0x1080 }
    @inlinable package static var AES_ECB: UInt64 { 0x1081 }
    @inlinable package static var AES_CBC: UInt64 { 0x1082 }
    @inlinable package static var AES_MAC: UInt64 { 0x1083 }
    @inlinable package static var AES_MAC_GENERAL: UInt64 { 0x1084 }
    @inlinable package static var AES_CBC_PAD: UInt64 { 0x1085 }
    @inlinable package static var AES_CTR: UInt64 { 0x1086 }
    @inlinable package static var AES_GCM: UInt64 { 0x1087 }
    @inlinable package static var AES_CCM: UInt64 { 0x1088 }
    @inlinable package static var AES_CTS: UInt64 { 0x1089 }
    @inlinable package static var AES_CMAC: UInt64 { 0x108A }
    @inlinable package static var AES_CMAC_GENERAL: UInt64 { 0x108B }
    @inlinable package static var AES_GMAC: UInt64 { 0x108E }
    @inlinable package static var BLOWFISH_KEY_GEN: UInt64 { 0x1090 }
    @inlinable package static var DES_ECB_ENCRYPT_DATA: UInt64 { 0x1100 }
    @inlinable package static var DES_CBC_ENCRYPT_DATA: UInt64 { 0x1101 }
    @inlinable package static var DES3_ECB_ENCRYPT_DATA: UInt64 { 0x1102 }
    @inlinable package static var DES3_CBC_ENCRYPT_DATA: UInt64 { 0x1103 }
    @inlinable package static var AES_ECB_ENCRYPT_DATA: UInt64 { 0x1104 }
    @inlinable package static var AES_CBC_ENCRYPT_DATA: UInt64 { 0x1105 }
    @inlinable package static var GOSTR3410_KEY_WRAP: UInt64 { 0x1203 }
    @inlinable package static var GOSTR3410_DERIVE: UInt64 { 0x1204 }
    @inlinable package static var CHACHA20: UInt64 { 0x1226 }
    @inlinable package static var DSA_PARAMETER_GEN: UInt64 { 0x2000 }
    @inlinable package static var DSA_FIPS_G_GEN: UInt64 { 0x2005 }
    @inlinable package static var AES_OFB: UInt64 { 0x2104 }
    @inlinable package static var AES_CFB1: UInt64 { 0x2108 }
    @inlinable package static var AES_KEY_WRAP: UInt64 { 0x2109 }
    @inlinable package static var AES_KEY_WRAP_PAD: UInt64 { 0x210A }
    @inlinable package static var AES_KEY_WRAP_KWP: UInt64 { 0x210B }
    @inlinable package static var AES_KEY_WRAP_PKCS7: UInt64 { 0x210C }
    @inlinable package static var RSA_PKCS_TPM_1_1: UInt64 { 0x4001 }
    @inlinable package static var RSA_PKCS_OAEP_TPM_1_1: UInt64 { 0x4002 }
    @inlinable package static var SALSA20: UInt64 { 0x4020 }
    @inlinable package static var HKDF_KEY_GEN: UInt64 { 0x402C }

    /// Thales Luna.
    package enum Luna {
        @inlinable package static var aesKeyWrap: UInt64 { 0x8000_0170 }
        @inlinable package static var aesKeyWrapPadded: UInt64 { 0x8000_0171 }
    }

    /// AWS CloudHSM.
    package enum CloudHSM {
        @inlinable package static var aesKeyWrap: UInt64 { 0x8000_2109 }
        @inlinable package static var aesKeyWrapPadded: UInt64 { 0x8000_216F }
    }

    package static var prefix: String { "CKM_" }
    package static let names: [UInt64: String] = [
        RSA_PKCS_KEY_PAIR_GEN: "RSA_PKCS_KEY_PAIR_GEN", RSA_PKCS: "RSA_PKCS", 0x2: "RSA_9796",
        RSA_X_509: "RSA_X_509", 0x4: "MD2_RSA_PKCS", 0x5: "MD5_RSA_PKCS", 0x6: "SHA1_RSA_PKCS",
        0x7: "RIPEMD128_RSA_PKCS", 0x8: "RIPEMD160_RSA_PKCS", RSA_PKCS_OAEP: "RSA_PKCS_OAEP",
        0xA: "RSA_X9_31_KEY_PAIR_GEN", 0xB: "RSA_X9_31", 0xC: "SHA1_RSA_X9_31", RSA_PKCS_PSS: "RSA_PKCS_PSS",
        SHA1_RSA_PKCS_PSS: "SHA1_RSA_PKCS_PSS", DSA_KEY_PAIR_GEN: "DSA_KEY_PAIR_GEN", 0x11: "DSA",
        0x12: "DSA_SHA1", 0x13: "DSA_SHA224", 0x14: "DSA_SHA256", 0x15: "DSA_SHA384", 0x16: "DSA_SHA512",
        ML_DSA_KEY_PAIR_GEN: "ML_DSA_KEY_PAIR_GEN", ML_DSA: "ML_DSA",
        DH_PKCS_KEY_PAIR_GEN: "DH_PKCS_KEY_PAIR_GEN", DH_PKCS_DERIVE: "DH_PKCS_DERIVE",
        0x30: "X9_42_DH_KEY_PAIR_GEN", X9_42_DH_DERIVE: "X9_42_DH_DERIVE", 0x32: "X9_42_DH_HYBRID_DERIVE",
        X9_42_MQV_DERIVE: "X9_42_MQV_DERIVE", SHA256_RSA_PKCS: "SHA256_RSA_PKCS",
        SHA384_RSA_PKCS: "SHA384_RSA_PKCS", SHA512_RSA_PKCS: "SHA512_RSA_PKCS",
        SHA256_RSA_PKCS_PSS: "SHA256_RSA_PKCS_PSS", SHA384_RSA_PKCS_PSS: "SHA384_RSA_PKCS_PSS",
        SHA512_RSA_PKCS_PSS: "SHA512_RSA_PKCS_PSS", SHA224_RSA_PKCS: "SHA224_RSA_PKCS",
        SHA224_RSA_PKCS_PSS: "SHA224_RSA_PKCS_PSS", 0x48: "SHA512_224", 0x49: "SHA512_224_HMAC",
        SHA512_224_HMAC_GENERAL: "SHA512_224_HMAC_GENERAL", 0x4B: "SHA512_224_KEY_DERIVATION",
        0x4C: "SHA512_256", 0x4D: "SHA512_256_HMAC", SHA512_256_HMAC_GENERAL: "SHA512_256_HMAC_GENERAL",
        0x4F: "SHA512_256_KEY_DERIVATION", 0x50: "SHA512_T", 0x51: "SHA512_T_HMAC",
        SHA512_T_HMAC_GENERAL: "SHA512_T_HMAC_GENERAL", 0x53: "SHA512_T_KEY_DERIVATION",
        SHA3_256_RSA_PKCS_PSS: "SHA3_256_RSA_PKCS_PSS", 0x64: "SHA3_384_RSA_PKCS_PSS",
        SHA3_512_RSA_PKCS_PSS: "SHA3_512_RSA_PKCS_PSS", SHA3_224_RSA_PKCS_PSS: "SHA3_224_RSA_PKCS_PSS",
        0x100: "RC2_KEY_GEN", RC2_ECB: "RC2_ECB", 0x102: "RC2_CBC", RC2_MAC: "RC2_MAC",
        RC2_MAC_GENERAL: "RC2_MAC_GENERAL", 0x105: "RC2_CBC_PAD", 0x110: "RC4_KEY_GEN", 0x111: "RC4",
        0x120: "DES_KEY_GEN", 0x121: "DES_ECB", DES_CBC: "DES_CBC", DES_MAC: "DES_MAC",
        DES_MAC_GENERAL: "DES_MAC_GENERAL", DES_CBC_PAD: "DES_CBC_PAD", DES2_KEY_GEN: "DES2_KEY_GEN",
        DES3_KEY_GEN: "DES3_KEY_GEN", DES3_ECB: "DES3_ECB", DES3_CBC: "DES3_CBC", DES3_MAC: "DES3_MAC",
        DES3_MAC_GENERAL: "DES3_MAC_GENERAL", DES3_CBC_PAD: "DES3_CBC_PAD",
        DES3_CMAC_GENERAL: "DES3_CMAC_GENERAL", DES3_CMAC: "DES3_CMAC", 0x140: "CDMF_KEY_GEN",
        0x141: "CDMF_ECB", 0x142: "CDMF_CBC", 0x143: "CDMF_MAC", CDMF_MAC_GENERAL: "CDMF_MAC_GENERAL",
        0x145: "CDMF_CBC_PAD", DES_OFB64: "DES_OFB64", 0x151: "DES_OFB8", 0x152: "DES_CFB64",
        DES_CFB8: "DES_CFB8", 0x200: "MD2", 0x201: "MD2_HMAC", MD2_HMAC_GENERAL: "MD2_HMAC_GENERAL",
        0x210: "MD5", 0x211: "MD5_HMAC", MD5_HMAC_GENERAL: "MD5_HMAC_GENERAL", SHA_1: "SHA_1",
        SHA_1_HMAC: "SHA_1_HMAC", SHA_1_HMAC_GENERAL: "SHA_1_HMAC_GENERAL", 0x230: "RIPEMD128",
        0x231: "RIPEMD128_HMAC", RIPEMD128_HMAC_GENERAL: "RIPEMD128_HMAC_GENERAL", 0x240: "RIPEMD160",
        0x241: "RIPEMD160_HMAC", RIPEMD160_HMAC_GENERAL: "RIPEMD160_HMAC_GENERAL", SHA256: "SHA256",
        SHA256_HMAC: "SHA256_HMAC", SHA256_HMAC_GENERAL: "SHA256_HMAC_GENERAL", SHA224: "SHA224",
        0x256: "SHA224_HMAC", SHA224_HMAC_GENERAL: "SHA224_HMAC_GENERAL", SHA384: "SHA384",
        SHA384_HMAC: "SHA384_HMAC", SHA384_HMAC_GENERAL: "SHA384_HMAC_GENERAL", SHA512: "SHA512",
        SHA512_HMAC: "SHA512_HMAC", SHA512_HMAC_GENERAL: "SHA512_HMAC_GENERAL", 0x280: "SECURID_KEY_GEN",
        0x282: "SECURID", 0x290: "HOTP_KEY_GEN", 0x291: "HOTP", 0x2A0: "ACTI", 0x2A1: "ACTI_KEY_GEN",
        0x2B0: "SHA3_256", SHA3_256_HMAC_GENERAL: "SHA3_256_HMAC_GENERAL",
        SHA3_224_HMAC_GENERAL: "SHA3_224_HMAC_GENERAL", SHA3_384_HMAC_GENERAL: "SHA3_384_HMAC_GENERAL",
        SHA3_512_HMAC_GENERAL: "SHA3_512_HMAC_GENERAL", 0x300: "CAST_KEY_GEN", 0x301: "CAST_ECB",
        0x302: "CAST_CBC", 0x303: "CAST_MAC", CAST_MAC_GENERAL: "CAST_MAC_GENERAL", 0x305: "CAST_CBC_PAD",
        0x310: "CAST3_KEY_GEN", 0x311: "CAST3_ECB", 0x312: "CAST3_CBC", 0x313: "CAST3_MAC",
        CAST3_MAC_GENERAL: "CAST3_MAC_GENERAL", 0x315: "CAST3_CBC_PAD", 0x320: "CAST128_KEY_GEN",
        0x321: "CAST5_ECB", 0x322: "CAST5_CBC", 0x323: "CAST5_MAC", CAST5_MAC_GENERAL: "CAST5_MAC_GENERAL",
        0x325: "CAST5_CBC_PAD", 0x330: "RC5_KEY_GEN", RC5_ECB: "RC5_ECB", 0x332: "RC5_CBC",
        RC5_MAC: "RC5_MAC", RC5_MAC_GENERAL: "RC5_MAC_GENERAL", 0x335: "RC5_CBC_PAD", 0x340: "IDEA_KEY_GEN",
        0x341: "IDEA_ECB", 0x342: "IDEA_CBC", 0x343: "IDEA_MAC", IDEA_MAC_GENERAL: "IDEA_MAC_GENERAL",
        0x345: "IDEA_CBC_PAD", GENERIC_SECRET_KEY_GEN: "GENERIC_SECRET_KEY_GEN",
        CONCATENATE_BASE_AND_KEY: "CONCATENATE_BASE_AND_KEY",
        CONCATENATE_BASE_AND_DATA: "CONCATENATE_BASE_AND_DATA",
        CONCATENATE_DATA_AND_BASE: "CONCATENATE_DATA_AND_BASE", XOR_BASE_AND_DATA: "XOR_BASE_AND_DATA",
        EXTRACT_KEY_FROM_KEY: "EXTRACT_KEY_FROM_KEY", 0x370: "SSL3_PRE_MASTER_KEY_GEN",
        SSL3_MASTER_KEY_DERIVE: "SSL3_MASTER_KEY_DERIVE", 0x372: "SSL3_KEY_AND_MAC_DERIVE",
        SSL3_MASTER_KEY_DERIVE_DH: "SSL3_MASTER_KEY_DERIVE_DH", 0x374: "TLS_PRE_MASTER_KEY_GEN",
        TLS_MASTER_KEY_DERIVE: "TLS_MASTER_KEY_DERIVE", 0x376: "TLS_KEY_AND_MAC_DERIVE",
        0x377: "TLS_MASTER_KEY_DERIVE_DH", TLS_PRF: "TLS_PRF", 0x380: "SSL3_MD5_MAC", 0x381: "SSL3_SHA1_MAC",
        0x390: "MD5_KEY_DERIVATION", 0x391: "MD2_KEY_DERIVATION", 0x392: "SHA1_KEY_DERIVATION",
        0x393: "SHA256_KEY_DERIVATION", 0x394: "SHA384_KEY_DERIVATION", 0x395: "SHA512_KEY_DERIVATION",
        0x396: "SHA224_KEY_DERIVATION", PBE_MD2_DES_CBC: "PBE_MD2_DES_CBC", 0x3A1: "PBE_MD5_DES_CBC",
        0x3A2: "PBE_MD5_CAST_CBC", 0x3A3: "PBE_MD5_CAST3_CBC", 0x3A4: "PBE_MD5_CAST5_CBC",
        0x3A5: "PBE_SHA1_CAST5_CBC", 0x3A6: "PBE_SHA1_RC4_128", 0x3A7: "PBE_SHA1_RC4_40",
        0x3A8: "PBE_SHA1_DES3_EDE_CBC", 0x3A9: "PBE_SHA1_DES2_EDE_CBC", 0x3AA: "PBE_SHA1_RC2_128_CBC",
        PBE_SHA1_RC2_40_CBC: "PBE_SHA1_RC2_40_CBC", SP800_108_COUNTER_KDF: "SP800_108_COUNTER_KDF",
        SP800_108_FEEDBACK_KDF: "SP800_108_FEEDBACK_KDF",
        SP800_108_DOUBLE_PIPELINE_KDF: "SP800_108_DOUBLE_PIPELINE_KDF", PKCS5_PBKD2: "PKCS5_PBKD2",
        0x3C0: "PBA_SHA1_WITH_SHA1_HMAC", 0x3D0: "WTLS_PRE_MASTER_KEY_GEN", 0x3D1: "WTLS_MASTER_KEY_DERIVE",
        0x3D2: "WTLS_MASTER_KEY_DERIVE_DH_ECC", 0x3D3: "WTLS_PRF", 0x3D4: "WTLS_SERVER_KEY_AND_MAC_DERIVE",
        0x3D5: "WTLS_CLIENT_KEY_AND_MAC_DERIVE", 0x3D6: "TLS10_MAC_SERVER", 0x3D7: "TLS10_MAC_CLIENT",
        0x3D8: "TLS12_MAC", 0x3D9: "TLS12_KDF", 0x3E0: "TLS12_MASTER_KEY_DERIVE",
        0x3E1: "TLS12_KEY_AND_MAC_DERIVE", 0x3E2: "TLS12_MASTER_KEY_DERIVE_DH",
        0x3E3: "TLS12_KEY_SAFE_DERIVE", 0x3E4: "TLS_MAC", 0x3E5: "TLS_KDF", 0x400: "KEY_WRAP_LYNKS",
        KEY_WRAP_SET_OAEP: "KEY_WRAP_SET_OAEP", CMS_SIG: "CMS_SIG", 0x510: "KIP_DERIVE", 0x511: "KIP_WRAP",
        KIP_MAC: "KIP_MAC", 0x550: "CAMELLIA_KEY_GEN", 0x551: "CAMELLIA_ECB", CAMELLIA_CBC: "CAMELLIA_CBC",
        CAMELLIA_MAC: "CAMELLIA_MAC", CAMELLIA_MAC_GENERAL: "CAMELLIA_MAC_GENERAL",
        CAMELLIA_CBC_PAD: "CAMELLIA_CBC_PAD", 0x556: "CAMELLIA_ECB_ENCRYPT_DATA",
        0x557: "CAMELLIA_CBC_ENCRYPT_DATA", 0x558: "CAMELLIA_CTR", 0x560: "ARIA_KEY_GEN", 0x561: "ARIA_ECB",
        ARIA_CBC: "ARIA_CBC", ARIA_MAC: "ARIA_MAC", ARIA_MAC_GENERAL: "ARIA_MAC_GENERAL",
        ARIA_CBC_PAD: "ARIA_CBC_PAD", 0x566: "ARIA_ECB_ENCRYPT_DATA", 0x567: "ARIA_CBC_ENCRYPT_DATA",
        0x650: "SEED_KEY_GEN", 0x651: "SEED_ECB", SEED_CBC: "SEED_CBC", SEED_MAC: "SEED_MAC",
        SEED_MAC_GENERAL: "SEED_MAC_GENERAL", SEED_CBC_PAD: "SEED_CBC_PAD", 0x656: "SEED_ECB_ENCRYPT_DATA",
        0x657: "SEED_CBC_ENCRYPT_DATA", 0x1000: "SKIPJACK_KEY_GEN", 0x1001: "SKIPJACK_ECB64",
        0x1002: "SKIPJACK_CBC64", 0x1003: "SKIPJACK_OFB64", 0x1004: "SKIPJACK_CFB64",
        0x1005: "SKIPJACK_CFB32", 0x1006: "SKIPJACK_CFB16", 0x1007: "SKIPJACK_CFB8", 0x1008: "SKIPJACK_WRAP",
        0x1009: "SKIPJACK_PRIVATE_WRAP", 0x100A: "SKIPJACK_RELAYX", 0x1010: "KEA_KEY_PAIR_GEN",
        KEA_KEY_DERIVE: "KEA_KEY_DERIVE", 0x1020: "FORTEZZA_TIMESTAMP", 0x1030: "BATON_KEY_GEN",
        0x1031: "BATON_ECB128", 0x1032: "BATON_ECB96", 0x1033: "BATON_CBC128", 0x1034: "BATON_COUNTER",
        0x1035: "BATON_SHUFFLE", 0x1036: "BATON_WRAP", EC_KEY_PAIR_GEN: "EC_KEY_PAIR_GEN", ECDSA: "ECDSA",
        0x1042: "ECDSA_SHA1", ECDSA_SHA224: "ECDSA_SHA224", ECDSA_SHA256: "ECDSA_SHA256",
        ECDSA_SHA384: "ECDSA_SHA384", ECDSA_SHA512: "ECDSA_SHA512", ECDH1_DERIVE: "ECDH1_DERIVE",
        ECDH1_COFACTOR_DERIVE: "ECDH1_COFACTOR_DERIVE", ECMQV_DERIVE: "ECMQV_DERIVE",
        ECDH_AES_KEY_WRAP: "ECDH_AES_KEY_WRAP", RSA_AES_KEY_WRAP: "RSA_AES_KEY_WRAP",
        EC_EDWARDS_KEY_PAIR_GEN: "EC_EDWARDS_KEY_PAIR_GEN", EDDSA: "EDDSA", 0x1060: "JUNIPER_KEY_GEN",
        0x1061: "JUNIPER_ECB128", 0x1062: "JUNIPER_CBC128", 0x1063: "JUNIPER_COUNTER",
        0x1064: "JUNIPER_SHUFFLE", 0x1065: "JUNIPER_WRAP", 0x1070: "FASTHASH", AES_XTS: "AES_XTS",
        AES_KEY_GEN: "AES_KEY_GEN", AES_ECB: "AES_ECB", AES_CBC: "AES_CBC", AES_MAC: "AES_MAC",
        AES_MAC_GENERAL: "AES_MAC_GENERAL", AES_CBC_PAD: "AES_CBC_PAD", AES_CTR: "AES_CTR",
        AES_GCM: "AES_GCM", AES_CCM: "AES_CCM", AES_CTS: "AES_CTS", AES_CMAC: "AES_CMAC",
        AES_CMAC_GENERAL: "AES_CMAC_GENERAL", 0x108C: "AES_XCBC_MAC", 0x108D: "AES_XCBC_MAC_96",
        AES_GMAC: "AES_GMAC", BLOWFISH_KEY_GEN: "BLOWFISH_KEY_GEN", 0x1091: "BLOWFISH_CBC",
        0x1092: "TWOFISH_KEY_GEN", 0x1093: "TWOFISH_CBC", 0x1094: "BLOWFISH_CBC_PAD",
        0x1095: "TWOFISH_CBC_PAD", DES_ECB_ENCRYPT_DATA: "DES_ECB_ENCRYPT_DATA",
        DES_CBC_ENCRYPT_DATA: "DES_CBC_ENCRYPT_DATA", DES3_ECB_ENCRYPT_DATA: "DES3_ECB_ENCRYPT_DATA",
        DES3_CBC_ENCRYPT_DATA: "DES3_CBC_ENCRYPT_DATA", AES_ECB_ENCRYPT_DATA: "AES_ECB_ENCRYPT_DATA",
        AES_CBC_ENCRYPT_DATA: "AES_CBC_ENCRYPT_DATA", 0x1200: "GOSTR3410_KEY_PAIR_GEN", 0x1201: "GOSTR3410",
        0x1202: "GOSTR3410_WITH_GOSTR3411", GOSTR3410_KEY_WRAP: "GOSTR3410_KEY_WRAP",
        GOSTR3410_DERIVE: "GOSTR3410_DERIVE", 0x1210: "GOSTR3411", 0x1211: "GOSTR3411_HMAC",
        0x1220: "GOST28147_KEY_GEN", 0x1221: "GOST28147_ECB", 0x1222: "GOST28147", 0x1223: "GOST28147_MAC",
        0x1224: "GOST28147_KEY_WRAP", CHACHA20: "CHACHA20", DSA_PARAMETER_GEN: "DSA_PARAMETER_GEN",
        0x2001: "DH_PKCS_PARAMETER_GEN", 0x2002: "X9_42_DH_PARAMETER_GEN",
        0x2003: "DSA_PROBABLISTIC_PARAMETER_GEN", 0x2004: "DSA_SHAWE_TAYLOR_PARAMETER_GEN",
        DSA_FIPS_G_GEN: "DSA_FIPS_G_GEN", AES_OFB: "AES_OFB", 0x2105: "AES_CFB64", 0x2106: "AES_CFB8",
        0x2107: "AES_CFB128", AES_CFB1: "AES_CFB1", AES_KEY_WRAP: "AES_KEY_WRAP",
        AES_KEY_WRAP_PAD: "AES_KEY_WRAP_PAD", AES_KEY_WRAP_KWP: "AES_KEY_WRAP_KWP",
        AES_KEY_WRAP_PKCS7: "AES_KEY_WRAP_PKCS7", RSA_PKCS_TPM_1_1: "RSA_PKCS_TPM_1_1",
        RSA_PKCS_OAEP_TPM_1_1: "RSA_PKCS_OAEP_TPM_1_1", SALSA20: "SALSA20", 0x402A: "HKDF_DERIVE",
        HKDF_KEY_GEN: "HKDF_KEY_GEN",
    ]
}
