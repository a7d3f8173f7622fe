// The constants of PKCS#11, spelled as in the standard with a dot after the prefix: CKA_LABEL is `CKA.LABEL`. Key types
// and mechanisms are in PKCS11Mechanisms.swift. Each number is written once: as a constant if code refers to it, and
// otherwise only in `names`. PKCS11ConstantTests compares both with p11-kit's header.
//
// The constants are inlinable computed properties, so that other modules compile them to literals.

// swift-format-ignore-file: AlwaysUseLowerCamelCase

/// A family of PKCS#11 constants whose names appear in messages.
package protocol PKCS11Names: Sendable {
    /// The prefix of the standard's names, such as `CKA_`.
    static var prefix: String { get }
    /// The names without the prefix.
    static var names: [UInt64: String] { get }
}

extension PKCS11Names {
    /// The standard's name, such as `CKA_LABEL`; nil for a number without one.
    package static func name(of number: UInt64) -> String? { names[number].map { prefix + $0 } }
}

/// Object classes.
package enum CKO: PKCS11Names {
    @inlinable package static var DATA: UInt64 { 0x0 }
    @inlinable package static var CERTIFICATE: UInt64 { 0x1 }
    @inlinable package static var PUBLIC_KEY: UInt64 { 0x2 }
    @inlinable package static var PRIVATE_KEY: UInt64 { 0x3 }
    @inlinable package static var SECRET_KEY: UInt64 { 0x4 }

    package static var prefix: String { "CKO_" }
    package static let names: [UInt64: String] = [
        DATA: "DATA", CERTIFICATE: "CERTIFICATE", PUBLIC_KEY: "PUBLIC_KEY", PRIVATE_KEY: "PRIVATE_KEY",
        SECRET_KEY: "SECRET_KEY",
    ]
}

/// Attributes.
package enum CKA: PKCS11Names {
    @inlinable package static var CLASS: UInt64 { 0x0 }
    @inlinable package static var TOKEN: UInt64 { 0x1 }
    @inlinable package static var PRIVATE: UInt64 { 0x2 }
    @inlinable package static var LABEL: UInt64 { 0x3 }
    @inlinable package static var APPLICATION: UInt64 { 0x10 }
    @inlinable package static var VALUE: UInt64 { 0x11 }
    @inlinable package static var OBJECT_ID: UInt64 { 0x12 }
    @inlinable package static var CERTIFICATE_TYPE: UInt64 { 0x80 }
    @inlinable package static var ISSUER: UInt64 { 0x81 }
    @inlinable package static var SERIAL_NUMBER: UInt64 { 0x82 }
    @inlinable package static var TRUSTED: UInt64 { 0x86 }
    @inlinable package static var CERTIFICATE_CATEGORY: UInt64 { 0x87 }
    @inlinable package static var JAVA_MIDP_SECURITY_DOMAIN: UInt64 { 0x88 }
    @inlinable package static var NAME_HASH_ALGORITHM: UInt64 { 0x8C }
    @inlinable package static var CHECK_VALUE: UInt64 { 0x90 }
    @inlinable package static var KEY_TYPE: UInt64 { 0x100 }
    @inlinable package static var SUBJECT: UInt64 { 0x101 }
    @inlinable package static var ID: UInt64 { 0x102 }
    @inlinable package static var SENSITIVE: UInt64 { 0x103 }
    @inlinable package static var ENCRYPT: UInt64 { 0x104 }
    @inlinable package static var DECRYPT: UInt64 { 0x105 }
    @inlinable package static var WRAP: UInt64 { 0x106 }
    @inlinable package static var UNWRAP: UInt64 { 0x107 }
    @inlinable package static var SIGN: UInt64 { 0x108 }
    @inlinable package static var SIGN_RECOVER: UInt64 { 0x109 }
    @inlinable package static var VERIFY: UInt64 { 0x10A }
    @inlinable package static var VERIFY_RECOVER: UInt64 { 0x10B }
    @inlinable package static var DERIVE: UInt64 { 0x10C }
    @inlinable package static var START_DATE: UInt64 { 0x110 }
    @inlinable package static var END_DATE: UInt64 { 0x111 }
    @inlinable package static var MODULUS: UInt64 { 0x120 }
    @inlinable package static var MODULUS_BITS: UInt64 { 0x121 }
    @inlinable package static var PUBLIC_EXPONENT: UInt64 { 0x122 }
    @inlinable package static var PRIVATE_EXPONENT: UInt64 { 0x123 }
    @inlinable package static var PRIME_1: UInt64 { 0x124 }
    @inlinable package static var PRIME_2: UInt64 { 0x125 }
    @inlinable package static var EXPONENT_1: UInt64 { 0x126 }
    @inlinable package static var EXPONENT_2: UInt64 { 0x127 }
    @inlinable package static var COEFFICIENT: UInt64 { 0x128 }
    @inlinable package static var PUBLIC_KEY_INFO: UInt64 { 0x129 }
    @inlinable package static var PRIME: UInt64 { 0x130 }
    @inlinable package static var SUBPRIME: UInt64 { 0x131 }
    @inlinable package static var BASE: UInt64 { 0x132 }
    @inlinable package static var PRIME_BITS: UInt64 { 0x133 }
    @inlinable package static var SUB_PRIME_BITS: UInt64 { 0x134 }
    @inlinable package static var VALUE_BITS: UInt64 { 0x160 }
    @inlinable package static var VALUE_LEN: UInt64 { 0x161 }
    @inlinable package static var EXTRACTABLE: UInt64 { 0x162 }
    @inlinable package static var LOCAL: UInt64 { 0x163 }
    @inlinable package static var NEVER_EXTRACTABLE: UInt64 { 0x164 }
    @inlinable package static var ALWAYS_SENSITIVE: UInt64 { 0x165 }
    @inlinable package static var KEY_GEN_MECHANISM: UInt64 { 0x166 }
    @inlinable package static var MODIFIABLE: UInt64 { 0x170 }
    @inlinable package static var COPYABLE: UInt64 { 0x171 }
    @inlinable package static var DESTROYABLE: UInt64 { 0x172 }
    @inlinable package static var EC_PARAMS: UInt64 { 0x180 }
    @inlinable package static var EC_POINT: UInt64 { 0x181 }
    @inlinable package static var ALWAYS_AUTHENTICATE: UInt64 { 0x202 }
    @inlinable package static var WRAP_WITH_TRUSTED: UInt64 { 0x210 }
    @inlinable package static var HW_FEATURE_TYPE: UInt64 { 0x300 }
    @inlinable package static var PARAMETER_SET: UInt64 { 0x61D }
    @inlinable package static var SEED: UInt64 { 0x637 }
    @inlinable package static var WRAP_TEMPLATE: UInt64 { 0x4000_0211 }
    @inlinable package static var UNWRAP_TEMPLATE: UInt64 { 0x4000_0212 }
    @inlinable package static var DERIVE_TEMPLATE: UInt64 { 0x4000_0213 }
    @inlinable package static var ALLOWED_MECHANISMS: UInt64 { 0x4000_0600 }
    @inlinable package static var VENDOR_DEFINED: UInt64 { 0x8000_0000 }

    /// The range of CKA_NSS_ attributes, and CKA_NSS_DB.
    package enum NSS {
        @inlinable package static var database: UInt64 { 0xD5A0_DB00 }
        @inlinable package static var first: UInt64 { 0xCE53_4350 }
        @inlinable package static var last: UInt64 { 0xCE53_6FFF }
    }

    package static var prefix: String { "CKA_" }
    package static let names: [UInt64: String] = [
        CLASS: "CLASS", TOKEN: "TOKEN", PRIVATE: "PRIVATE", LABEL: "LABEL", 0x4: "UNIQUE_ID",
        APPLICATION: "APPLICATION", VALUE: "VALUE", OBJECT_ID: "OBJECT_ID",
        CERTIFICATE_TYPE: "CERTIFICATE_TYPE", ISSUER: "ISSUER", SERIAL_NUMBER: "SERIAL_NUMBER",
        0x83: "AC_ISSUER", 0x84: "OWNER", 0x85: "ATTR_TYPES", TRUSTED: "TRUSTED",
        CERTIFICATE_CATEGORY: "CERTIFICATE_CATEGORY", JAVA_MIDP_SECURITY_DOMAIN: "JAVA_MIDP_SECURITY_DOMAIN",
        0x89: "URL", 0x8A: "HASH_OF_SUBJECT_PUBLIC_KEY", 0x8B: "HASH_OF_ISSUER_PUBLIC_KEY",
        NAME_HASH_ALGORITHM: "NAME_HASH_ALGORITHM", CHECK_VALUE: "CHECK_VALUE", KEY_TYPE: "KEY_TYPE",
        SUBJECT: "SUBJECT", ID: "ID", SENSITIVE: "SENSITIVE", ENCRYPT: "ENCRYPT", DECRYPT: "DECRYPT",
        WRAP: "WRAP", UNWRAP: "UNWRAP", SIGN: "SIGN", SIGN_RECOVER: "SIGN_RECOVER", VERIFY: "VERIFY",
        VERIFY_RECOVER: "VERIFY_RECOVER", DERIVE: "DERIVE", START_DATE: "START_DATE", END_DATE: "END_DATE",
        MODULUS: "MODULUS", MODULUS_BITS: "MODULUS_BITS", PUBLIC_EXPONENT: "PUBLIC_EXPONENT",
        PRIVATE_EXPONENT: "PRIVATE_EXPONENT", PRIME_1: "PRIME_1", PRIME_2: "PRIME_2",
        EXPONENT_1: "EXPONENT_1", EXPONENT_2: "EXPONENT_2", COEFFICIENT: "COEFFICIENT",
        PUBLIC_KEY_INFO: "PUBLIC_KEY_INFO", PRIME: "PRIME", SUBPRIME: "SUBPRIME", BASE: "BASE",
        PRIME_BITS: "PRIME_BITS", SUB_PRIME_BITS: "SUB_PRIME_BITS", VALUE_BITS: "VALUE_BITS",
        VALUE_LEN: "VALUE_LEN", EXTRACTABLE: "EXTRACTABLE", LOCAL: "LOCAL",
        NEVER_EXTRACTABLE: "NEVER_EXTRACTABLE", ALWAYS_SENSITIVE: "ALWAYS_SENSITIVE",
        KEY_GEN_MECHANISM: "KEY_GEN_MECHANISM", MODIFIABLE: "MODIFIABLE", COPYABLE: "COPYABLE",
        DESTROYABLE: "DESTROYABLE", EC_PARAMS: "EC_PARAMS", EC_POINT: "EC_POINT", 0x200: "SECONDARY_AUTH",
        0x201: "AUTH_PIN_FLAGS", ALWAYS_AUTHENTICATE: "ALWAYS_AUTHENTICATE",
        WRAP_WITH_TRUSTED: "WRAP_WITH_TRUSTED", 0x220: "OTP_FORMAT", 0x221: "OTP_LENGTH",
        0x222: "OTP_TIME_INTERVAL", 0x223: "OTP_USER_FRIENDLY_MODE", 0x224: "OTP_CHALLENGE_REQUIREMENT",
        0x225: "OTP_TIME_REQUIREMENT", 0x226: "OTP_COUNTER_REQUIREMENT", 0x227: "OTP_PIN_REQUIREMENT",
        0x22A: "OTP_USER_IDENTIFIER", 0x22B: "OTP_SERVICE_IDENTIFIER", 0x22C: "OTP_SERVICE_LOGO",
        0x22D: "OTP_SERVICE_LOGO_TYPE", 0x22E: "OTP_COUNTER", 0x22F: "OTP_TIME", 0x250: "GOSTR3410_PARAMS",
        0x251: "GOSTR3411_PARAMS", 0x252: "GOST28147_PARAMS", HW_FEATURE_TYPE: "HW_FEATURE_TYPE",
        0x301: "RESET_ON_INIT", 0x302: "HAS_RESET", 0x400: "PIXEL_X", 0x401: "PIXEL_Y", 0x402: "RESOLUTION",
        0x403: "CHAR_ROWS", 0x404: "CHAR_COLUMNS", 0x405: "COLOR", 0x406: "BITS_PER_PIXEL",
        0x480: "CHAR_SETS", 0x481: "ENCODING_METHODS", 0x482: "MIME_TYPES", 0x500: "MECHANISM_TYPE",
        0x501: "REQUIRED_CMS_ATTRIBUTES", 0x502: "DEFAULT_CMS_ATTRIBUTES", 0x503: "SUPPORTED_CMS_ATTRIBUTES",
        PARAMETER_SET: "PARAMETER_SET", SEED: "SEED", WRAP_TEMPLATE: "WRAP_TEMPLATE",
        UNWRAP_TEMPLATE: "UNWRAP_TEMPLATE",
        DERIVE_TEMPLATE: "DERIVE_TEMPLATE", ALLOWED_MECHANISMS: "ALLOWED_MECHANISMS",
    ]
}

/// The type of an attribute's value.
package enum AttributeShape: Sendable {
    case bool, number, numbers, bytes, template

    @inlinable package init(_ type: UInt64) {
        switch type {
        case CKA.TOKEN, CKA.PRIVATE, CKA.TRUSTED, CKA.SENSITIVE...CKA.DERIVE,
            CKA.EXTRACTABLE...CKA.ALWAYS_SENSITIVE, CKA.MODIFIABLE...CKA.DESTROYABLE, CKA.ALWAYS_AUTHENTICATE,
            CKA.WRAP_WITH_TRUSTED:
            self = .bool
        case CKA.CLASS, CKA.CERTIFICATE_TYPE, CKA.CERTIFICATE_CATEGORY, CKA.JAVA_MIDP_SECURITY_DOMAIN,
            CKA.NAME_HASH_ALGORITHM, CKA.KEY_TYPE, CKA.MODULUS_BITS, CKA.PRIME_BITS, CKA.SUB_PRIME_BITS,
            CKA.VALUE_BITS, CKA.VALUE_LEN, CKA.KEY_GEN_MECHANISM, CKA.HW_FEATURE_TYPE, CKA.PARAMETER_SET:
            self = .number
        case CKA.ALLOWED_MECHANISMS: self = .numbers
        case CKA.WRAP_TEMPLATE, CKA.UNWRAP_TEMPLATE, CKA.DERIVE_TEMPLATE: self = .template
        default: self = .bytes
        }
    }
}

/// Return values.
package enum CKR: PKCS11Names {
    @inlinable package static var OK: UInt64 { 0x0 }
    @inlinable package static var CANCEL: UInt64 { 0x1 }
    @inlinable package static var HOST_MEMORY: UInt64 { 0x2 }
    @inlinable package static var SLOT_ID_INVALID: UInt64 { 0x3 }
    @inlinable package static var GENERAL_ERROR: UInt64 { 0x5 }
    @inlinable package static var FUNCTION_FAILED: UInt64 { 0x6 }
    @inlinable package static var ARGUMENTS_BAD: UInt64 { 0x7 }
    @inlinable package static var NO_EVENT: UInt64 { 0x8 }
    @inlinable package static var NEED_TO_CREATE_THREADS: UInt64 { 0x9 }
    @inlinable package static var CANT_LOCK: UInt64 { 0xA }
    @inlinable package static var ATTRIBUTE_READ_ONLY: UInt64 { 0x10 }
    @inlinable package static var ATTRIBUTE_SENSITIVE: UInt64 { 0x11 }
    @inlinable package static var ATTRIBUTE_TYPE_INVALID: UInt64 { 0x12 }
    @inlinable package static var ATTRIBUTE_VALUE_INVALID: UInt64 { 0x13 }
    @inlinable package static var ACTION_PROHIBITED: UInt64 { 0x1B }
    @inlinable package static var DATA_INVALID: UInt64 { 0x20 }
    @inlinable package static var DATA_LEN_RANGE: UInt64 { 0x21 }
    @inlinable package static var DEVICE_ERROR: UInt64 { 0x30 }
    @inlinable package static var DEVICE_MEMORY: UInt64 { 0x31 }
    @inlinable package static var DEVICE_REMOVED: UInt64 { 0x32 }
    @inlinable package static var ENCRYPTED_DATA_INVALID: UInt64 { 0x40 }
    @inlinable package static var ENCRYPTED_DATA_LEN_RANGE: UInt64 { 0x41 }
    @inlinable package static var AEAD_DECRYPT_FAILED: UInt64 { 0x42 }
    @inlinable package static var FUNCTION_CANCELED: UInt64 { 0x50 }
    @inlinable package static var FUNCTION_NOT_PARALLEL: UInt64 { 0x51 }
    @inlinable package static var FUNCTION_NOT_SUPPORTED: UInt64 { 0x54 }
    @inlinable package static var KEY_HANDLE_INVALID: UInt64 { 0x60 }
    @inlinable package static var KEY_SIZE_RANGE: UInt64 { 0x62 }
    @inlinable package static var KEY_TYPE_INCONSISTENT: UInt64 { 0x63 }
    @inlinable package static var KEY_NOT_NEEDED: UInt64 { 0x64 }
    @inlinable package static var KEY_CHANGED: UInt64 { 0x65 }
    @inlinable package static var KEY_NEEDED: UInt64 { 0x66 }
    @inlinable package static var KEY_INDIGESTIBLE: UInt64 { 0x67 }
    @inlinable package static var KEY_FUNCTION_NOT_PERMITTED: UInt64 { 0x68 }
    @inlinable package static var KEY_NOT_WRAPPABLE: UInt64 { 0x69 }
    @inlinable package static var KEY_UNEXTRACTABLE: UInt64 { 0x6A }
    @inlinable package static var MECHANISM_INVALID: UInt64 { 0x70 }
    @inlinable package static var MECHANISM_PARAM_INVALID: UInt64 { 0x71 }
    @inlinable package static var OBJECT_HANDLE_INVALID: UInt64 { 0x82 }
    @inlinable package static var OPERATION_ACTIVE: UInt64 { 0x90 }
    @inlinable package static var OPERATION_NOT_INITIALIZED: UInt64 { 0x91 }
    @inlinable package static var PIN_INCORRECT: UInt64 { 0xA0 }
    @inlinable package static var PIN_INVALID: UInt64 { 0xA1 }
    @inlinable package static var PIN_LEN_RANGE: UInt64 { 0xA2 }
    @inlinable package static var PIN_EXPIRED: UInt64 { 0xA3 }
    @inlinable package static var PIN_LOCKED: UInt64 { 0xA4 }
    @inlinable package static var SESSION_CLOSED: UInt64 { 0xB0 }
    @inlinable package static var SESSION_COUNT: UInt64 { 0xB1 }
    @inlinable package static var SESSION_HANDLE_INVALID: UInt64 { 0xB3 }
    @inlinable package static var SESSION_PARALLEL_NOT_SUPPORTED: UInt64 { 0xB4 }
    @inlinable package static var SESSION_READ_ONLY: UInt64 { 0xB5 }
    @inlinable package static var SESSION_EXISTS: UInt64 { 0xB6 }
    @inlinable package static var SESSION_READ_ONLY_EXISTS: UInt64 { 0xB7 }
    @inlinable package static var SESSION_READ_WRITE_SO_EXISTS: UInt64 { 0xB8 }
    @inlinable package static var SIGNATURE_INVALID: UInt64 { 0xC0 }
    @inlinable package static var SIGNATURE_LEN_RANGE: UInt64 { 0xC1 }
    @inlinable package static var TEMPLATE_INCOMPLETE: UInt64 { 0xD0 }
    @inlinable package static var TEMPLATE_INCONSISTENT: UInt64 { 0xD1 }
    @inlinable package static var TOKEN_NOT_PRESENT: UInt64 { 0xE0 }
    @inlinable package static var TOKEN_NOT_RECOGNIZED: UInt64 { 0xE1 }
    @inlinable package static var TOKEN_WRITE_PROTECTED: UInt64 { 0xE2 }
    @inlinable package static var UNWRAPPING_KEY_HANDLE_INVALID: UInt64 { 0xF0 }
    @inlinable package static var UNWRAPPING_KEY_SIZE_RANGE: UInt64 { 0xF1 }
    @inlinable package static var UNWRAPPING_KEY_TYPE_INCONSISTENT: UInt64 { 0xF2 }
    @inlinable package static var USER_ALREADY_LOGGED_IN: UInt64 { 0x100 }
    @inlinable package static var USER_NOT_LOGGED_IN: UInt64 { 0x101 }
    @inlinable package static var USER_PIN_NOT_INITIALIZED: UInt64 { 0x102 }
    @inlinable package static var USER_TYPE_INVALID: UInt64 { 0x103 }
    @inlinable package static var USER_ANOTHER_ALREADY_LOGGED_IN: UInt64 { 0x104 }
    @inlinable package static var USER_TOO_MANY_TYPES: UInt64 { 0x105 }
    @inlinable package static var WRAPPED_KEY_INVALID: UInt64 { 0x110 }
    @inlinable package static var WRAPPED_KEY_LEN_RANGE: UInt64 { 0x112 }
    @inlinable package static var WRAPPING_KEY_HANDLE_INVALID: UInt64 { 0x113 }
    @inlinable package static var WRAPPING_KEY_SIZE_RANGE: UInt64 { 0x114 }
    @inlinable package static var WRAPPING_KEY_TYPE_INCONSISTENT: UInt64 { 0x115 }
    @inlinable package static var RANDOM_SEED_NOT_SUPPORTED: UInt64 { 0x120 }
    @inlinable package static var RANDOM_NO_RNG: UInt64 { 0x121 }
    @inlinable package static var DOMAIN_PARAMS_INVALID: UInt64 { 0x130 }
    @inlinable package static var CURVE_NOT_SUPPORTED: UInt64 { 0x140 }
    @inlinable package static var BUFFER_TOO_SMALL: UInt64 { 0x150 }
    @inlinable package static var SAVED_STATE_INVALID: UInt64 { 0x160 }
    @inlinable package static var INFORMATION_SENSITIVE: UInt64 { 0x170 }
    @inlinable package static var STATE_UNSAVEABLE: UInt64 { 0x180 }
    @inlinable package static var CRYPTOKI_NOT_INITIALIZED: UInt64 { 0x190 }
    @inlinable package static var CRYPTOKI_ALREADY_INITIALIZED: UInt64 { 0x191 }
    @inlinable package static var MUTEX_BAD: UInt64 { 0x1A0 }
    @inlinable package static var MUTEX_NOT_LOCKED: UInt64 { 0x1A1 }
    @inlinable package static var FIPS_SELF_TEST_FAILED: UInt64 { 0x1B6 }
    @inlinable package static var LIBRARY_LOAD_FAILED: UInt64 { 0x1B7 }
    @inlinable package static var PIN_TOO_WEAK: UInt64 { 0x1B8 }
    @inlinable package static var PUBLIC_KEY_INVALID: UInt64 { 0x1B9 }
    @inlinable package static var FUNCTION_REJECTED: UInt64 { 0x200 }
    @inlinable package static var TOKEN_RESOURCE_EXCEEDED: UInt64 { 0x201 }
    @inlinable package static var VENDOR_DEFINED: UInt64 { 0x8000_0000 }

    /// The values of the Securosys Primus provider. Other vendors use the same numbers.
    package enum Primus {
        @inlinable package static var duplicateKey: UInt64 { 0x8000_0003 }
        @inlinable package static var wrongPIN: UInt64 { 0x8000_000B }
        @inlinable package static var notLoggedIn: UInt64 { 0x8000_000C }
        @inlinable package static var keyNotFound: UInt64 { 0x8000_0012 }
        @inlinable package static var tooManyConnections: UInt64 { 0x8000_0018 }
        @inlinable package static var importDisabled: UInt64 { 0x8000_002A }
        @inlinable package static var passwordExpired: UInt64 { 0x8000_0037 }
        @inlinable package static var connectTimedOut: UInt64 { 0x8000_003B }
        @inlinable package static var sessionObjectsDisabled: UInt64 { 0x8000_005F }
        @inlinable package static var partitionDisabled: UInt64 { 0x8000_0069 }
        @inlinable package static var configurationNotFound: UInt64 { 0x8000_5003 }
        @inlinable package static var secretsNotFound: UInt64 { 0x8000_5004 }
        @inlinable package static var unreachable: UInt64 { 0x8000_5015 }
        @inlinable package static var loginFailed: UInt64 { 0x8000_5017 }
        @inlinable package static var setupPasswordExpired: UInt64 { 0x8000_5018 }
        @inlinable package static var partitionDisabledForProvider: UInt64 { 0x8000_5019 }
    }

    package static var prefix: String { "CKR_" }
    package static let names: [UInt64: String] = [
        OK: "OK", CANCEL: "CANCEL", HOST_MEMORY: "HOST_MEMORY", SLOT_ID_INVALID: "SLOT_ID_INVALID",
        GENERAL_ERROR: "GENERAL_ERROR", FUNCTION_FAILED: "FUNCTION_FAILED", ARGUMENTS_BAD: "ARGUMENTS_BAD",
        NO_EVENT: "NO_EVENT", NEED_TO_CREATE_THREADS: "NEED_TO_CREATE_THREADS", CANT_LOCK: "CANT_LOCK",
        ATTRIBUTE_READ_ONLY: "ATTRIBUTE_READ_ONLY", ATTRIBUTE_SENSITIVE: "ATTRIBUTE_SENSITIVE",
        ATTRIBUTE_TYPE_INVALID: "ATTRIBUTE_TYPE_INVALID", ATTRIBUTE_VALUE_INVALID: "ATTRIBUTE_VALUE_INVALID",
        ACTION_PROHIBITED: "ACTION_PROHIBITED", DATA_INVALID: "DATA_INVALID",
        DATA_LEN_RANGE: "DATA_LEN_RANGE", DEVICE_ERROR: "DEVICE_ERROR", DEVICE_MEMORY: "DEVICE_MEMORY",
        DEVICE_REMOVED: "DEVICE_REMOVED", ENCRYPTED_DATA_INVALID: "ENCRYPTED_DATA_INVALID",
        ENCRYPTED_DATA_LEN_RANGE: "ENCRYPTED_DATA_LEN_RANGE", AEAD_DECRYPT_FAILED: "AEAD_DECRYPT_FAILED",
        FUNCTION_CANCELED: "FUNCTION_CANCELED", FUNCTION_NOT_PARALLEL: "FUNCTION_NOT_PARALLEL",
        FUNCTION_NOT_SUPPORTED: "FUNCTION_NOT_SUPPORTED", KEY_HANDLE_INVALID: "KEY_HANDLE_INVALID",
        KEY_SIZE_RANGE: "KEY_SIZE_RANGE", KEY_TYPE_INCONSISTENT: "KEY_TYPE_INCONSISTENT",
        KEY_NOT_NEEDED: "KEY_NOT_NEEDED", KEY_CHANGED: "KEY_CHANGED", KEY_NEEDED: "KEY_NEEDED",
        KEY_INDIGESTIBLE: "KEY_INDIGESTIBLE", KEY_FUNCTION_NOT_PERMITTED: "KEY_FUNCTION_NOT_PERMITTED",
        KEY_NOT_WRAPPABLE: "KEY_NOT_WRAPPABLE", KEY_UNEXTRACTABLE: "KEY_UNEXTRACTABLE",
        MECHANISM_INVALID: "MECHANISM_INVALID", MECHANISM_PARAM_INVALID: "MECHANISM_PARAM_INVALID",
        OBJECT_HANDLE_INVALID: "OBJECT_HANDLE_INVALID", OPERATION_ACTIVE: "OPERATION_ACTIVE",
        OPERATION_NOT_INITIALIZED: "OPERATION_NOT_INITIALIZED", PIN_INCORRECT: "PIN_INCORRECT",
        PIN_INVALID: "PIN_INVALID", PIN_LEN_RANGE: "PIN_LEN_RANGE", PIN_EXPIRED: "PIN_EXPIRED",
        PIN_LOCKED: "PIN_LOCKED", SESSION_CLOSED: "SESSION_CLOSED", SESSION_COUNT: "SESSION_COUNT",
        SESSION_HANDLE_INVALID: "SESSION_HANDLE_INVALID",
        SESSION_PARALLEL_NOT_SUPPORTED: "SESSION_PARALLEL_NOT_SUPPORTED",
        SESSION_READ_ONLY: "SESSION_READ_ONLY", SESSION_EXISTS: "SESSION_EXISTS",
        SESSION_READ_ONLY_EXISTS: "SESSION_READ_ONLY_EXISTS",
        SESSION_READ_WRITE_SO_EXISTS: "SESSION_READ_WRITE_SO_EXISTS", SIGNATURE_INVALID: "SIGNATURE_INVALID",
        SIGNATURE_LEN_RANGE: "SIGNATURE_LEN_RANGE", TEMPLATE_INCOMPLETE: "TEMPLATE_INCOMPLETE",
        TEMPLATE_INCONSISTENT: "TEMPLATE_INCONSISTENT", TOKEN_NOT_PRESENT: "TOKEN_NOT_PRESENT",
        TOKEN_NOT_RECOGNIZED: "TOKEN_NOT_RECOGNIZED", TOKEN_WRITE_PROTECTED: "TOKEN_WRITE_PROTECTED",
        UNWRAPPING_KEY_HANDLE_INVALID: "UNWRAPPING_KEY_HANDLE_INVALID",
        UNWRAPPING_KEY_SIZE_RANGE: "UNWRAPPING_KEY_SIZE_RANGE",
        UNWRAPPING_KEY_TYPE_INCONSISTENT: "UNWRAPPING_KEY_TYPE_INCONSISTENT",
        USER_ALREADY_LOGGED_IN: "USER_ALREADY_LOGGED_IN", USER_NOT_LOGGED_IN: "USER_NOT_LOGGED_IN",
        USER_PIN_NOT_INITIALIZED: "USER_PIN_NOT_INITIALIZED", USER_TYPE_INVALID: "USER_TYPE_INVALID",
        USER_ANOTHER_ALREADY_LOGGED_IN: "USER_ANOTHER_ALREADY_LOGGED_IN",
        USER_TOO_MANY_TYPES: "USER_TOO_MANY_TYPES", WRAPPED_KEY_INVALID: "WRAPPED_KEY_INVALID",
        WRAPPED_KEY_LEN_RANGE: "WRAPPED_KEY_LEN_RANGE",
        WRAPPING_KEY_HANDLE_INVALID: "WRAPPING_KEY_HANDLE_INVALID",
        WRAPPING_KEY_SIZE_RANGE: "WRAPPING_KEY_SIZE_RANGE",
        WRAPPING_KEY_TYPE_INCONSISTENT: "WRAPPING_KEY_TYPE_INCONSISTENT",
        RANDOM_SEED_NOT_SUPPORTED: "RANDOM_SEED_NOT_SUPPORTED", RANDOM_NO_RNG: "RANDOM_NO_RNG",
        DOMAIN_PARAMS_INVALID: "DOMAIN_PARAMS_INVALID", CURVE_NOT_SUPPORTED: "CURVE_NOT_SUPPORTED",
        BUFFER_TOO_SMALL: "BUFFER_TOO_SMALL", SAVED_STATE_INVALID: "SAVED_STATE_INVALID",
        INFORMATION_SENSITIVE: "INFORMATION_SENSITIVE", STATE_UNSAVEABLE: "STATE_UNSAVEABLE",
        CRYPTOKI_NOT_INITIALIZED: "CRYPTOKI_NOT_INITIALIZED",
        CRYPTOKI_ALREADY_INITIALIZED: "CRYPTOKI_ALREADY_INITIALIZED", MUTEX_BAD: "MUTEX_BAD",
        MUTEX_NOT_LOCKED: "MUTEX_NOT_LOCKED", 0x1B0: "NEW_PIN_MODE", 0x1B1: "NEXT_OTP",
        0x1B5: "EXCEEDED_MAX_ITERATIONS", FIPS_SELF_TEST_FAILED: "FIPS_SELF_TEST_FAILED",
        LIBRARY_LOAD_FAILED: "LIBRARY_LOAD_FAILED", PIN_TOO_WEAK: "PIN_TOO_WEAK",
        PUBLIC_KEY_INVALID: "PUBLIC_KEY_INVALID", FUNCTION_REJECTED: "FUNCTION_REJECTED",
        TOKEN_RESOURCE_EXCEEDED: "TOKEN_RESOURCE_EXCEEDED", 0x202: "OPERATION_CANCEL_FAILED",
        0x203: "KEY_EXHAUSTED",
    ]
}
