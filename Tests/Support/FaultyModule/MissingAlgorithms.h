// Models HSMs that lack key types, sizes, curves, mechanisms or hashes. Most of these stay in the mechanism list, as
// they do when a policy forbids them, so that a caller finds out only by trying.

static CK_FUNCTION_LIST capable;

// Selects the return values of refusals. With 0, each refusal has the first value of its list.
static atomic_ulong dialect;

static CK_RV in_dialect(const CK_RV *values, size_t count) {
    unsigned long chosen = atomic_load(&dialect);
    return values[chosen == 0 ? 0 : scrambled(scrambled(chosen) ^ values[0] << 32) % count];
}

static int is_among(CK_ULONG value, const CK_ULONG *values, size_t count) {
    while (count > 0 && values[count - 1] != value) count--;
    return count > 0;
}

#define NUMBERS(...) (const CK_ULONG[]){__VA_ARGS__}, sizeof((const CK_ULONG[]){__VA_ARGS__}) / sizeof(CK_ULONG)
#define REFUSAL(...) in_dialect(NUMBERS(__VA_ARGS__))
#define AMONG(VALUE, ...) is_among(VALUE, NUMBERS(__VA_ARGS__))

static int is_des_mechanism(CK_MECHANISM_TYPE type) {
    return (type >= CKM_DES_KEY_GEN && type <= CKM_DES3_CMAC)
        || (type >= CKM_DES_ECB_ENCRYPT_DATA && type <= CKM_DES3_CBC_ENCRYPT_DATA);
}

static int is_unlisted(CK_MECHANISM_TYPE type) {
    if (enforces(DES_UNLISTED) && is_des_mechanism(type)) return 1;
    return enforces(GENERATE_ONLY)
        && !AMONG(type, CKM_AES_KEY_GEN, CKM_GENERIC_SECRET_KEY_GEN, CKM_EC_KEY_PAIR_GEN, CKM_RSA_PKCS_KEY_PAIR_GEN,
                  CKM_AES_CBC, CKM_ECDSA, CKM_RSA_PKCS, CKM_RSA_PKCS_OAEP, CKM_RSA_PKCS_PSS, CKM_RSA_X_509);
}

// These work although the list omits them, as in the key database slot of NSS.
static int is_hidden(CK_MECHANISM_TYPE type) {
    return enforces(SHORT_LIST)
        && AMONG(type, CKM_SHA256, CKM_AES_CTR, CKM_AES_GCM, CKM_AES_CBC_ENCRYPT_DATA, CKM_DES3_ECB_ENCRYPT_DATA);
}

// The CKF_ flags that the mechanism's information lacks.
static CK_FLAGS unlisted_functions(CK_MECHANISM_TYPE type) {
    return enforces(GENERATE_ONLY) || (enforces(NO_OAEP_WRAP) && type == CKM_RSA_PKCS_OAEP) ? CKF_WRAP | CKF_UNWRAP : 0;
}

static int is_pss(CK_MECHANISM_TYPE type) {
    return AMONG(type, CKM_RSA_PKCS_PSS, CKM_SHA1_RSA_PKCS_PSS, CKM_SHA224_RSA_PKCS_PSS, CKM_SHA256_RSA_PKCS_PSS,
                 CKM_SHA384_RSA_PKCS_PSS, CKM_SHA512_RSA_PKCS_PSS);
}

static int is_refused(CK_MECHANISM_TYPE type, CK_FLAGS function) {
    int is_cipher = function == CKF_ENCRYPT || function == CKF_DECRYPT;
    int takes_digest = AMONG(type, CKM_RSA_PKCS, CKM_RSA_PKCS_PSS, CKM_ECDSA);
    return (enforces(NO_DIGEST_VERIFY) && function == CKF_VERIFY && takes_digest)
        || (enforces(NO_PKCS1_CIPHER) && is_cipher && type == CKM_RSA_PKCS)
        || (enforces(NO_OAEP_CIPHER) && is_cipher && type == CKM_RSA_PKCS_OAEP)
        || (enforces(NO_RAW_RSA) && type == CKM_RSA_X_509)
        || (enforces(NO_PSS) && is_pss(type))
        || (enforces(NO_SHA1_SIGN) && function == CKF_SIGN && AMONG(type, CKM_SHA1_RSA_PKCS, CKM_SHA1_RSA_PKCS_PSS))
        || (enforces(NO_SHA512) && AMONG(type, CKM_SHA512_HMAC, CKM_SHA512_RSA_PKCS, CKM_SHA512_RSA_PKCS_PSS))
        || (enforces(NO_CMAC) && AMONG(type, CKM_AES_CMAC, CKM_DES3_CMAC))
        || (enforces(NO_GCM) && type == CKM_AES_GCM)
        || (enforces(NO_CTR) && type == CKM_AES_CTR)
        || (enforces(NO_CBC_DERIVE) && type == CKM_AES_CBC_ENCRYPT_DATA)
        || (enforces(NO_ECDH) && type == CKM_ECDH1_DERIVE)
        || (enforces(NO_DES_ENCRYPT) && function == CKF_ENCRYPT && is_des_mechanism(type))
        || (enforces(GENERATE_ONLY) && function == CKF_ENCRYPT && type != CKM_AES_CBC);
}

static CK_RV check_mechanism(const CK_MECHANISM *mechanism, CK_FLAGS function) {
    if (mechanism == NULL) return CKR_OK;
    CK_MECHANISM_TYPE type = mechanism->mechanism;
    if (enforces(GENERATE_ONLY) && (function & (CKF_WRAP | CKF_UNWRAP | CKF_DERIVE))) return CKR_FUNCTION_NOT_SUPPORTED;
    if (is_unlisted(type) || (unlisted_functions(type) & function)) return CKR_MECHANISM_INVALID;
    if (is_refused(type, function)) {
        return REFUSAL(CKR_MECHANISM_INVALID, CKR_MECHANISM_INVALID, CKR_FUNCTION_NOT_SUPPORTED,
                       CKR_KEY_FUNCTION_NOT_PERMITTED, CKR_KEY_TYPE_INCONSISTENT, CKR_FUNCTION_FAILED);
    }
    const CK_RSA_PKCS_PSS_PARAMS *pss = mechanism->pParameter;
    if (enforces(NO_PSS_SHA384) && is_pss(type) && pss != NULL && mechanism->ulParameterLen == sizeof *pss
        && pss->hashAlg == CKM_SHA384) {
        return REFUSAL(CKR_MECHANISM_PARAM_INVALID, CKR_ARGUMENTS_BAD, CKR_MECHANISM_INVALID);
    }
    return CKR_OK;
}

static const rules_t KEY_RULES = BIT(DES_UNLISTED) | BIT(NO_DES2) | BIT(NO_DES3) | BIT(NO_AES192) | BIT(NO_GENERIC)
    | BIT(NO_RSA1024) | BIT(NO_RSA3072) | BIT(NO_P384) | BIT(NO_P521) | BIT(NO_BRAINPOOL) | BIT(NO_EDWARDS);

static CK_RV check_curve(S, KEY) {
    CK_BYTE oid[16] = {0};
    CK_ATTRIBUTE curve = {CKA_EC_PARAMS, oid, sizeof oid};
    capable.C_GetAttributeValue(session, key, &curve, 1);
    if (enforces(NO_BRAINPOOL) && memcmp(oid, "\x06\x09\x2B\x24\x03\x03\x02\x08", 8) == 0) {
        return REFUSAL(CKR_GENERAL_ERROR, CKR_CURVE_NOT_SUPPORTED, CKR_DOMAIN_PARAMS_INVALID);
    }
    if ((enforces(NO_P384) && memcmp(oid, "\x06\x05\x2B\x81\x04\x00\x22", 7) == 0)
        || (enforces(NO_P521) && memcmp(oid, "\x06\x05\x2B\x81\x04\x00\x23", 7) == 0)) {
        return REFUSAL(CKR_CURVE_NOT_SUPPORTED, CKR_DOMAIN_PARAMS_INVALID, CKR_ATTRIBUTE_VALUE_INVALID,
                       CKR_FUNCTION_FAILED);
    }
    return CKR_OK;
}

// SoftHSM gives an unwrapped or derived key no CKA_VALUE_LEN, so the caller passes the length if it knows it.
static CK_RV check_key(S, KEY, CK_ULONG bytes) {
    if ((atomic_load(&active_rules) & KEY_RULES) == 0) return CKR_OK;
    CK_KEY_TYPE type = CK_UNAVAILABLE_INFORMATION;
    CK_ATTRIBUTE query[] = {{CKA_KEY_TYPE, &type, sizeof type}, {CKA_MODULUS, NULL, 0}};
    capable.C_GetAttributeValue(session, key, query, 2);
    if ((enforces(DES_UNLISTED) && AMONG(type, CKK_DES, CKK_DES2, CKK_DES3))
        || (enforces(NO_DES2) && type == CKK_DES2) || (enforces(NO_DES3) && type == CKK_DES3)
        || (enforces(NO_GENERIC) && type == CKK_GENERIC_SECRET) || (enforces(NO_EDWARDS) && type == CKK_EC_EDWARDS)) {
        return REFUSAL(CKR_ATTRIBUTE_VALUE_INVALID, CKR_TEMPLATE_INCONSISTENT);
    }
    if ((enforces(NO_AES192) && type == CKK_AES && (bytes == 24 || object_has(session, key, CKA_VALUE_LEN, 24)))
        || (enforces(NO_RSA1024) && type == CKK_RSA && query[1].ulValueLen == 1024 / 8)
        || (enforces(NO_RSA3072) && type == CKK_RSA && query[1].ulValueLen == 3072 / 8)) {
        return REFUSAL(CKR_KEY_SIZE_RANGE, CKR_ATTRIBUTE_VALUE_INVALID, CKR_TEMPLATE_INCONSISTENT);
    }
    return type == CKK_EC ? check_curve(session, key) : CKR_OK;
}

// Keys are judged after their creation, because the template does not show the curve or size of a wrapped key.
static CK_RV keep_if_supported(S, CK_OBJECT_HANDLE *key, CK_ULONG bytes) {
    CK_RV result = check_key(session, *key, bytes);
    if (result == CKR_OK) return CKR_OK;
    capable.C_DestroyObject(session, *key);
    *key = CK_INVALID_HANDLE;
    return result;
}

// The length of the AES key in a wrapped value, or 0 if it cannot be found out.
static CK_ULONG wrapped_bytes(S, MECHANISM, CK_OBJECT_HANDLE wrapping, IN(data)) {
    CK_OBJECT_CLASS class = CKO_SECRET_KEY;
    CK_KEY_TYPE type = CKK_GENERIC_SECRET;
    CK_BBOOL yes = CK_TRUE;
    CK_ATTRIBUTE value = {CKA_VALUE, NULL, 0}, readable[] = {
        {CKA_CLASS, &class, sizeof class}, {CKA_KEY_TYPE, &type, sizeof type}, {CKA_EXTRACTABLE, &yes, sizeof yes},
    };
    CK_OBJECT_HANDLE key;
    if (capable.C_UnwrapKey(session, mechanism, wrapping, data, data_length, readable, 3, &key) == CKR_OK) {
        capable.C_GetAttributeValue(session, key, &value, 1);
        capable.C_DestroyObject(session, key);
    }
    return value.ulValueLen;
}

static CK_RV lacking_C_GetMechanismList(CK_SLOT_ID slot, CK_MECHANISM_TYPE *types, CK_ULONG *count) {
    CK_RV result = capable.C_GetMechanismList(slot, types, count);
    if (result != CKR_OK || types == NULL) return result;
    for (CK_ULONG index = *count; index-- > 0;) {
        if (is_unlisted(types[index]) || is_hidden(types[index])) types[index] = types[--*count];
    }
    return CKR_OK;
}

static CK_RV lacking_C_GetMechanismInfo(CK_SLOT_ID slot, CK_MECHANISM_TYPE type, CK_MECHANISM_INFO *info) {
    if (is_unlisted(type) || is_hidden(type)) return CKR_MECHANISM_INVALID;
    CK_RV result = capable.C_GetMechanismInfo(slot, type, info);
    if (result == CKR_OK) info->flags &= ~unlisted_functions(type);
    return result;
}

#define LACKING_INIT(NAME, FUNCTION) \
    static CK_RV lacking_##NAME(S, MECHANISM, KEY) { \
        return check_mechanism(mechanism, FUNCTION) ?: capable.NAME(session, mechanism, key); \
    }
LACKING_INIT(C_EncryptInit, CKF_ENCRYPT)
LACKING_INIT(C_DecryptInit, CKF_DECRYPT)
LACKING_INIT(C_SignInit, CKF_SIGN)
LACKING_INIT(C_VerifyInit, CKF_VERIFY)

static CK_RV lacking_C_CreateObject(S, TEMPLATE, CK_OBJECT_HANDLE *key) {
    if (enforces(GENERATE_ONLY)) return CKR_FUNCTION_NOT_SUPPORTED;
    return capable.C_CreateObject(session, template, count, key) ?: keep_if_supported(session, key, 0);
}

static CK_RV lacking_C_GenerateKey(S, MECHANISM, TEMPLATE, CK_OBJECT_HANDLE *key) {
    return check_mechanism(mechanism, CKF_GENERATE) ?: capable.C_GenerateKey(session, mechanism, template, count, key)
        ?: keep_if_supported(session, key, 0);
}

static CK_RV lacking_C_GenerateKeyPair(
    S, MECHANISM, TEMPLATE, CK_ATTRIBUTE *other, CK_ULONG others, CK_OBJECT_HANDLE *one, CK_OBJECT_HANDLE *two) {
    CK_RV result = check_mechanism(mechanism, CKF_GENERATE_KEY_PAIR)
        ?: capable.C_GenerateKeyPair(session, mechanism, template, count, other, others, one, two);
    if (result != CKR_OK) return result;
    result = keep_if_supported(session, one, 0);
    return keep_if_supported(session, two, 0) ?: result;
}

static CK_RV lacking_C_WrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, KEY, OUT(output)) {
    return check_mechanism(mechanism, CKF_WRAP)
        ?: capable.C_WrapKey(session, mechanism, wrapping, key, output, output_length);
}

static CK_RV lacking_C_UnwrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, IN(data), TEMPLATE, CK_OBJECT_HANDLE *key) {
    CK_RV result = check_mechanism(mechanism, CKF_UNWRAP)
        ?: capable.C_UnwrapKey(session, mechanism, wrapping, data, data_length, template, count, key);
    if (result != CKR_OK) return result;
    int needs_length = enforces(NO_AES192) && says(template, count, CKA_KEY_TYPE, CKK_AES);
    CK_ULONG bytes = needs_length ? wrapped_bytes(session, mechanism, wrapping, data, data_length) : 0;
    result = keep_if_supported(session, key, bytes);
    // kryoptic takes a key on an unknown curve for a damaged one.
    return result == CKR_GENERAL_ERROR ? CKR_WRAPPED_KEY_INVALID : result;
}

static CK_RV lacking_C_DeriveKey(S, MECHANISM, CK_OBJECT_HANDLE base, TEMPLATE, CK_OBJECT_HANDLE *key) {
    return check_mechanism(mechanism, CKF_DERIVE) ?: capable.C_DeriveKey(session, mechanism, base, template, count, key)
        ?: keep_if_supported(session, key, says(template, count, CKA_VALUE_LEN, 24) ? 24 : 0);
}

static void remove_algorithms(CK_FUNCTION_LIST *list) {
    capable = *list;
#define LACK(NAME) list->NAME = lacking_##NAME
    LACK(C_GetMechanismList);
    LACK(C_GetMechanismInfo);
    LACK(C_EncryptInit);
    LACK(C_DecryptInit);
    LACK(C_SignInit);
    LACK(C_VerifyInit);
    LACK(C_CreateObject);
    LACK(C_GenerateKey);
    LACK(C_GenerateKeyPair);
    LACK(C_WrapKey);
    LACK(C_UnwrapKey);
    LACK(C_DeriveKey);
}
