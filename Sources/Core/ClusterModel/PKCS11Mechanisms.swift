// The PKCS#11 constants for key types and mechanisms. PKCS11Constants.swift explains the conventions.

// swift-format-ignore-file: AlwaysUseLowerCamelCase

/// Key types.
package enum CKK: PKCS11Names {
    @inlinable package static var RSA: UInt64 { 0x0 }
    @inlinable package static var DSA: UInt64 { 0x1 }
    @inlinable package static var DH: UInt64 { 0x2 }
    @inlinable package static var EC: UInt64 { 0x3 }
    @inlinable package static var X9_42_DH: UInt64 { 0x4 }
    @inlinable package static var GENERIC_SECRET: UInt64 { 0x10 }
    @inlinable package static var RC2: UInt64 { 0x11 }
    @inlinable package static var RC4: UInt64 { 0x12 }
    @inlinable package static var DES: UInt64 { 0x13 }
    @inlinable package static var DES2: UInt64 { 0x14 }
    @inlinable package static var DES3: UInt64 { 0x15 }
    @inlinable package static var CAST: UInt64 { 0x16 }
    @inlinable package static var CAST3: UInt64 { 0x17 }
    @inlinable package static var CAST128: UInt64 { 0x18 }
    @inlinable package static var RC5: UInt64 { 0x19 }
    @inlinable package static var IDEA: UInt64 { 0x1A }
    @inlinable package static var CDMF: UInt64 { 0x1E }
    @inlinable package static var AES: UInt64 { 0x1F }
    @inlinable package static var BLOWFISH: UInt64 { 0x20 }
    @inlinable package static var TWOFISH: UInt64 { 0x21 }
    @inlinable package static var SECURID: UInt64 { 0x22 }
    @inlinable package static var HOTP: UInt64 { 0x23 }
    @inlinable package static var ACTI: UInt64 { 0x24 }
    @inlinable package static var CAMELLIA: UInt64 { 0x25 }
    @inlinable package static var ARIA: UInt64 { 0x26 }
    @inlinable package static var SEED: UInt64 { 0x2F }
    @inlinable package static var GOSTR3410: UInt64 { 0x30 }
    @inlinable package static var GOST28147: UInt64 { 0x32 }
    @inlinable package static var CHACHA20: UInt64 { 0x33 }
    @inlinable package static var POLY1305: UInt64 { 0x34 }
    @inlinable package static var AES_XTS: UInt64 { 0x35 }
    @inlinable package static var SALSA20: UInt64 { 0x3E }
    @inlinable package static var EC_EDWARDS: UInt64 { 0x40 }
    @inlinable package static var EC_MONTGOMERY: UInt64 { 0x41 }
    @inlinable package static var HKDF: UInt64 { 0x42 }
    @inlinable package static var ML_DSA: UInt64 { 0x4A }
    @inlinable package static var VENDOR_DEFINED: UInt64 { 0x8000_0000 }

    package static var prefix: String { "CKK_" }
    package static let names: [UInt64: String] = [
        RSA: "RSA", DSA: "DSA", DH: "DH", EC: "EC", X9_42_DH: "X9_42_DH", GENERIC_SECRET: "GENERIC_SECRET",
        RC2: "RC2", RC4: "RC4", DES: "DES", DES2: "DES2", DES3: "DES3", CAST: "CAST", CAST3: "CAST3",
        CAST128: "CAST128", RC5: "RC5", IDEA: "IDEA", CDMF: "CDMF", AES: "AES", BLOWFISH: "BLOWFISH",
        TWOFISH: "TWOFISH", SECURID: "SECURID", HOTP: "HOTP", ACTI: "ACTI", CAMELLIA: "CAMELLIA",
        ARIA: "ARIA", SEED: "SEED", GOSTR3410: "GOSTR3410", GOST28147: "GOST28147", CHACHA20: "CHACHA20",
        POLY1305: "POLY1305", AES_XTS: "AES_XTS", SALSA20: "SALSA20", EC_EDWARDS: "EC_EDWARDS",
        EC_MONTGOMERY: "EC_MONTGOMERY", HKDF: "HKDF", ML_DSA: "ML_DSA",
    ]
}

/// Mechanism flags.
package enum CKF {
    @inlinable package static var FIND_OBJECTS: UInt64 { 0x40 }
    @inlinable package static var ENCRYPT: UInt64 { 0x100 }
    @inlinable package static var DECRYPT: UInt64 { 0x200 }
    @inlinable package static var SIGN: UInt64 { 0x800 }
    @inlinable package static var VERIFY: UInt64 { 0x2000 }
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
    @inlinable package static var DSA_KEY_PAIR_GEN: UInt64 { 0x10 }
    @inlinable package static var ML_DSA_KEY_PAIR_GEN: UInt64 { 0x1C }
    @inlinable package static var ML_DSA: UInt64 { 0x1D }
    @inlinable package static var DH_PKCS_KEY_PAIR_GEN: UInt64 { 0x20 }
    @inlinable package static var DH_PKCS_DERIVE: UInt64 { 0x21 }
    @inlinable package static var X9_42_DH_DERIVE: UInt64 { 0x31 }
    @inlinable package static var SHA256_RSA_PKCS: UInt64 { 0x40 }
    @inlinable package static var SHA384_RSA_PKCS: UInt64 { 0x41 }
    @inlinable package static var SHA512_RSA_PKCS: UInt64 { 0x42 }
    @inlinable package static var SHA256_RSA_PKCS_PSS: UInt64 { 0x43 }
    @inlinable package static var SHA384_RSA_PKCS_PSS: UInt64 { 0x44 }
    @inlinable package static var SHA512_RSA_PKCS_PSS: UInt64 { 0x45 }
    @inlinable package static var SHA224_RSA_PKCS: UInt64 { 0x46 }
    @inlinable package static var SHA224_RSA_PKCS_PSS: UInt64 { 0x47 }
    @inlinable package static var DES2_KEY_GEN: UInt64 { 0x130 }
    @inlinable package static var DES3_KEY_GEN: UInt64 { 0x131 }
    @inlinable package static var DES3_ECB: UInt64 { 0x132 }
    @inlinable package static var DES3_CBC: UInt64 { 0x133 }
    @inlinable package static var DES3_MAC: UInt64 { 0x134 }
    @inlinable package static var DES3_MAC_GENERAL: UInt64 { 0x135 }
    @inlinable package static var DES3_CBC_PAD: UInt64 { 0x136 }
    @inlinable package static var DES3_CMAC_GENERAL: UInt64 { 0x137 }
    @inlinable package static var DES3_CMAC: UInt64 { 0x138 }
    @inlinable package static var SHA_1: UInt64 { 0x220 }
    @inlinable package static var SHA_1_HMAC: UInt64 { 0x221 }
    @inlinable package static var SHA_1_HMAC_GENERAL: UInt64 { 0x222 }
    @inlinable package static var SHA256: UInt64 { 0x250 }
    @inlinable package static var SHA256_HMAC: UInt64 { 0x251 }
    @inlinable package static var SHA256_HMAC_GENERAL: UInt64 { 0x252 }
    @inlinable package static var SHA224: UInt64 { 0x255 }
    @inlinable package static var SHA384: UInt64 { 0x260 }
    @inlinable package static var SHA384_HMAC: UInt64 { 0x261 }
    @inlinable package static var SHA384_HMAC_GENERAL: UInt64 { 0x262 }
    @inlinable package static var SHA512: UInt64 { 0x270 }
    @inlinable package static var SHA512_HMAC: UInt64 { 0x271 }
    @inlinable package static var SHA512_HMAC_GENERAL: UInt64 { 0x272 }
    @inlinable package static var GENERIC_SECRET_KEY_GEN: UInt64 { 0x350 }
    @inlinable package static var CONCATENATE_BASE_AND_KEY: UInt64 { 0x360 }
    @inlinable package static var XOR_BASE_AND_DATA: UInt64 { 0x364 }
    @inlinable package static var EXTRACT_KEY_FROM_KEY: UInt64 { 0x365 }
    @inlinable package static var SP800_108_COUNTER_KDF: UInt64 { 0x3AC }
    @inlinable package static var SP800_108_FEEDBACK_KDF: UInt64 { 0x3AD }
    @inlinable package static var SP800_108_DOUBLE_PIPELINE_KDF: UInt64 { 0x3AE }
    @inlinable package static var EC_KEY_PAIR_GEN: UInt64 { 0x1040 }
    @inlinable package static var ECDSA: UInt64 { 0x1041 }
    @inlinable package static var ECDSA_SHA224: UInt64 { 0x1043 }
    @inlinable package static var ECDSA_SHA256: UInt64 { 0x1044 }
    @inlinable package static var ECDSA_SHA384: UInt64 { 0x1045 }
    @inlinable package static var ECDSA_SHA512: UInt64 { 0x1046 }
    @inlinable package static var ECDH1_DERIVE: UInt64 { 0x1050 }
    @inlinable package static var ECDH1_COFACTOR_DERIVE: UInt64 { 0x1051 }
    @inlinable package static var RSA_AES_KEY_WRAP: UInt64 { 0x1054 }
    @inlinable package static var EC_EDWARDS_KEY_PAIR_GEN: UInt64 { 0x1055 }
    @inlinable package static var EDDSA: UInt64 { 0x1057 }
    @inlinable package static var AES_KEY_GEN: UInt64 { 0x1080 }
    @inlinable package static var AES_ECB: UInt64 { 0x1081 }
    @inlinable package static var AES_CBC: UInt64 { 0x1082 }
    @inlinable package static var AES_MAC: UInt64 { 0x1083 }
    @inlinable package static var AES_MAC_GENERAL: UInt64 { 0x1084 }
    @inlinable package static var AES_CBC_PAD: UInt64 { 0x1085 }
    @inlinable package static var AES_CTR: UInt64 { 0x1086 }
    @inlinable package static var AES_GCM: UInt64 { 0x1087 }
    @inlinable package static var AES_CCM: UInt64 { 0x1088 }
    @inlinable package static var AES_CMAC: UInt64 { 0x108A }
    @inlinable package static var AES_CMAC_GENERAL: UInt64 { 0x108B }
    @inlinable package static var AES_GMAC: UInt64 { 0x108E }
    @inlinable package static var DES3_ECB_ENCRYPT_DATA: UInt64 { 0x1102 }
    @inlinable package static var DES3_CBC_ENCRYPT_DATA: UInt64 { 0x1103 }
    @inlinable package static var AES_ECB_ENCRYPT_DATA: UInt64 { 0x1104 }
    @inlinable package static var AES_CBC_ENCRYPT_DATA: UInt64 { 0x1105 }
    @inlinable package static var DSA_PARAMETER_GEN: UInt64 { 0x2000 }
    @inlinable package static var DSA_FIPS_G_GEN: UInt64 { 0x2005 }
    @inlinable package static var AES_OFB: UInt64 { 0x2104 }
    @inlinable package static var AES_KEY_WRAP: UInt64 { 0x2109 }
    @inlinable package static var AES_KEY_WRAP_PAD: UInt64 { 0x210A }
    @inlinable package static var AES_KEY_WRAP_KWP: UInt64 { 0x210B }
    @inlinable package static var AES_KEY_WRAP_PKCS7: UInt64 { 0x210C }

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
    package static let names: [UInt64: String] = MechanismTable.rows.reduce(into: [:]) {
        $0[$1.type] = $1.name
    }
}
