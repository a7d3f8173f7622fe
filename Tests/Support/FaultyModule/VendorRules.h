// The restrictions that HSM vendors document, as a layer between the faults and the real module. Where a vendor names
// no return value, the one here is a guess. README.md lists the rules and the presets.

static const CK_RV PRIMUS_DUPLICATE = 0x80000003, PRIMUS_NO_IMPORT = 0x8000002A, PRIMUS_NO_SESSION_OBJECTS = 0x8000005F;
enum { MOST_ATTRIBUTES = 64, ID_BYTES = 64, CLUSTER_ID_BYTES = 26 };

static CK_FUNCTION_LIST unrestricted;
// The major firmware version to report, or 0 for that of the real module.
static atomic_uint firmware;

static CK_ATTRIBUTE *attribute_in(CK_ATTRIBUTE *template, CK_ULONG count, CK_ATTRIBUTE_TYPE type) {
    for (CK_ULONG index = 0; index < count; index++) {
        if (template[index].type == type) return &template[index];
    }
    return NULL;
}

// Whether the template gives a flag or a number this value.
static int says(CK_ATTRIBUTE *template, CK_ULONG count, CK_ATTRIBUTE_TYPE type, CK_ULONG expected) {
    const CK_ATTRIBUTE *found = attribute_in(template, count, type);
    return found != NULL && found->pValue != NULL && found->ulValueLen <= sizeof expected
        && memcmp(found->pValue, &expected, found->ulValueLen) == 0;
}

static int object_has(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE object, CK_ATTRIBUTE_TYPE type, CK_ULONG expected) {
    CK_ULONG value = 0;
    CK_ATTRIBUTE query = {type, &value, sizeof value};
    return unrestricted.C_GetAttributeValue(session, object, &query, 1) == CKR_OK && value == expected;
}

// An invalidated key is a file beside the control file. Deleting the file purges the key.
static const char *invalidation_path(const CK_ATTRIBUTE *id, char path[PATH_BYTES]) {
    int length = snprintf(path, PATH_BYTES, "%.800s.invalidated-", getenv("FAULTY_MODULE_CONTROL"));
    for (CK_ULONG index = 0; index < id->ulValueLen && index < ID_BYTES; index++) {
        length += snprintf(path + length, 3, "%02x", ((const CK_BYTE *)id->pValue)[index]);
    }
    return path;
}

static CK_RV check_new_object(CK_SESSION_HANDLE session, CK_ATTRIBUTE *template, CK_ULONG count) {
    int is_token_object = says(template, count, CKA_TOKEN, CK_TRUE);
    if ((enforces(ALWAYS_SENSITIVE) && says(template, count, CKA_SENSITIVE, CK_FALSE))
        || (enforces(ALWAYS_PRIVATE) && says(template, count, CKA_PRIVATE, CK_FALSE))
        || (enforces(ALWAYS_MODIFIABLE) && says(template, count, CKA_MODIFIABLE, CK_FALSE))) {
        return CKR_ATTRIBUTE_VALUE_INVALID;
    }
    if (enforces(NO_WRAP_DECRYPT) && says(template, count, CKA_WRAP, CK_TRUE)
        && says(template, count, CKA_DECRYPT, CK_TRUE)) {
        return CKR_TEMPLATE_INCONSISTENT;
    }
    if (enforces(NO_SESSION_OBJECTS) && !is_token_object) return PRIMUS_NO_SESSION_OBJECTS;
    if (enforces(NO_EXTRACTABLE_TOKEN_KEYS) && is_token_object && says(template, count, CKA_EXTRACTABLE, CK_TRUE)) {
        const char *overrides = getenv("CKNFAST_OVERRIDE_SECURITY_ASSURANCES");
        if (overrides == NULL || strstr(overrides, "tokenkeys") == NULL) return CKR_TEMPLATE_INCONSISTENT;
    }
    if (enforces(FULL) && is_token_object) return CKR_DEVICE_MEMORY;
    CK_ATTRIBUTE *id = attribute_in(template, count, CKA_ID);
    if (id == NULL || id->ulValueLen == 0) return CKR_OK;
    char path[PATH_BYTES];
    if (enforces(INVALIDATION) && is_token_object && access(invalidation_path(id, path), F_OK) == 0) {
        return PRIMUS_DUPLICATE;
    }
    CK_ULONG found = 0;
    if (enforces(UNIQUE_ID) && unrestricted.C_FindObjectsInit(session, id, 1) == CKR_OK) {
        CK_OBJECT_HANDLE other;
        unrestricted.C_FindObjects(session, &other, 1, &found);
        unrestricted.C_FindObjectsFinal(session);
    }
    return found > 0 ? CKR_ATTRIBUTE_VALUE_INVALID : CKR_OK;
}

static int is_forbidden_oaep(const CK_MECHANISM *mechanism) {
    return enforces(NO_OAEP_SHA1) && mechanism->mechanism == CKM_RSA_PKCS_OAEP && mechanism->pParameter != NULL
        && ((const CK_RSA_PKCS_OAEP_PARAMS *)mechanism->pParameter)->hashAlg == CKM_SHA_1;
}

static int derives_by_encryption(CK_MECHANISM_TYPE type) {
    return type == CKM_AES_ECB_ENCRYPT_DATA || type == CKM_DES3_ECB_ENCRYPT_DATA;
}

static CK_RV vendor_C_GetTokenInfo(CK_SLOT_ID slot, CK_TOKEN_INFO *info) {
    CK_RV result = unrestricted.C_GetTokenInfo(slot, info);
    if (result == CKR_OK && enforces(OTHER_SERIAL)) info->serialNumber[0] = 'X';
    if (result == CKR_OK && firmware != 0) info->firmwareVersion = (CK_VERSION){firmware, 0};
    return result;
}

static CK_RV vendor_C_GetMechanismList(CK_SLOT_ID slot, CK_MECHANISM_TYPE *types, CK_ULONG *count) {
    CK_RV result = unrestricted.C_GetMechanismList(slot, types, count);
    if (result != CKR_OK || types == NULL || !enforces(DERIVE_UNLISTED)) return result;
    for (CK_ULONG index = *count; index-- > 0;) {
        if (derives_by_encryption(types[index])) types[index] = types[--*count];
    }
    return CKR_OK;
}

// While a path lags, a search for a key of the cluster finds nothing.
static CK_RV vendor_C_FindObjectsInit(S, TEMPLATE) {
    const CK_ATTRIBUTE *id = attribute_in(template, count, CKA_ID);
    CK_ATTRIBUTE nothing = {CKA_ID, "not replicated yet", 18};
    int lags = enforces(REPLICATION_LAG) && id != NULL && id->ulValueLen == CLUSTER_ID_BYTES;
    return unrestricted.C_FindObjectsInit(session, lags ? &nothing : template, lags ? 1 : count);
}

static CK_RV vendor_C_CreateObject(S, TEMPLATE, CK_OBJECT_HANDLE *object) {
    if (says(template, count, CKA_CLASS, CKO_SECRET_KEY) || says(template, count, CKA_CLASS, CKO_PRIVATE_KEY)) {
        if (enforces(NO_IMPORT)) return PRIMUS_NO_IMPORT;
        if (enforces(NO_PLAIN_IMPORT)) return CKR_TEMPLATE_INCONSISTENT;
    }
    return check_new_object(session, template, count) ?: unrestricted.C_CreateObject(session, template, count, object);
}

static int will_have(S, KEY, TEMPLATE, CK_ATTRIBUTE_TYPE use) {
    return attribute_in(template, count, use) != NULL ? says(template, count, use, CK_TRUE)
                                                      : object_has(session, key, use, CK_TRUE);
}

static CK_RV check_changes(S, KEY, TEMPLATE) {
    int is_mixed = enforces(NO_WRAP_DECRYPT) && will_have(session, key, template, count, CKA_WRAP)
        && will_have(session, key, template, count, CKA_DECRYPT);
    return is_mixed ? CKR_TEMPLATE_INCONSISTENT : CKR_OK;
}

static CK_RV vendor_C_CopyObject(S, KEY, TEMPLATE, CK_OBJECT_HANDLE *copy) {
    if (enforces(NO_COPY) || enforces(GENERATE_ONLY)) return CKR_FUNCTION_NOT_SUPPORTED;
    return check_changes(session, key, template, count)
        ?: unrestricted.C_CopyObject(session, key, template, count, copy);
}

static CK_RV vendor_C_SetAttributeValue(S, KEY, TEMPLATE) {
    if (enforces(NO_COPY)) return CKR_FUNCTION_NOT_SUPPORTED;
    return check_changes(session, key, template, count)
        ?: unrestricted.C_SetAttributeValue(session, key, template, count);
}

static CK_RV vendor_C_DestroyObject(S, KEY) {
    if ((enforces(NO_DESTROY) || enforces(INVALIDATION)) && object_has(session, key, CKA_TOKEN, CK_TRUE)) {
        if (enforces(NO_DESTROY)) return CKR_ACTION_PROHIBITED;
        char bytes[ID_BYTES], path[PATH_BYTES];
        CK_ATTRIBUTE id = {CKA_ID, bytes, sizeof bytes};
        if (unrestricted.C_GetAttributeValue(session, key, &id, 1) == CKR_OK) {
            close(open(invalidation_path(&id, path), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
        }
    }
    return unrestricted.C_DestroyObject(session, key);
}

static CK_RV vendor_C_GetAttributeValue(S, KEY, TEMPLATE) {
    CK_RV result = unrestricted.C_GetAttributeValue(session, key, template, count);
    CK_ATTRIBUTE *value = attribute_in(template, count, CKA_VALUE);
    int hides = enforces(NO_PLAIN_EXPORT) || enforces(NO_EXPORT) || enforces(ALWAYS_SENSITIVE);
    if (!hides || result != CKR_OK || value == NULL || !object_has(session, key, CKA_CLASS, CKO_SECRET_KEY)) {
        return result;
    }
    if (value->pValue != NULL) memset(value->pValue, 0, value->ulValueLen);
    value->ulValueLen = CK_UNAVAILABLE_INFORMATION;
    return CKR_ATTRIBUTE_SENSITIVE;
}

static CK_RV vendor_C_GenerateKey(S, MECHANISM, TEMPLATE, CK_OBJECT_HANDLE *key) {
    return check_new_object(session, template, count)
        ?: unrestricted.C_GenerateKey(session, mechanism, template, count, key);
}

static CK_RV vendor_C_GenerateKeyPair(
    S, MECHANISM, TEMPLATE, CK_ATTRIBUTE *other, CK_ULONG others, CK_OBJECT_HANDLE *one, CK_OBJECT_HANDLE *two) {
    return check_new_object(session, template, count) ?: check_new_object(session, other, others)
        ?: unrestricted.C_GenerateKeyPair(session, mechanism, template, count, other, others, one, two);
}

static CK_RV vendor_C_WrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, KEY, OUT(output)) {
    if (enforces(NO_EXPORT) || (enforces(NO_PRIVATE_WRAP) && object_has(session, key, CKA_CLASS, CKO_PRIVATE_KEY))) {
        return CKR_KEY_NOT_WRAPPABLE;
    }
    if (is_forbidden_oaep(mechanism)) return CKR_MECHANISM_PARAM_INVALID;
    return unrestricted.C_WrapKey(session, mechanism, wrapping, key, output, output_length);
}

static CK_RV vendor_C_UnwrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, IN(data), TEMPLATE, CK_OBJECT_HANDLE *key) {
    if (enforces(NO_IMPORT)) return PRIMUS_NO_IMPORT;
    if (is_forbidden_oaep(mechanism)) return CKR_MECHANISM_PARAM_INVALID;
    CK_ATTRIBUTE without_length[MOST_ATTRIBUTES];
    if (enforces(UNWRAP_NEEDS_LENGTH) && says(template, count, CKA_KEY_TYPE, CKK_AES) && count <= MOST_ATTRIBUTES) {
        // SoftHSM rejects the attribute that this rule requires.
        CK_ULONG kept = 0;
        for (CK_ULONG index = 0; index < count; index++) {
            if (template[index].type != CKA_VALUE_LEN) without_length[kept++] = template[index];
        }
        if (kept == count) return CKR_TEMPLATE_INCOMPLETE;
        template = without_length;
        count = kept;
    }
    return check_new_object(session, template, count)
        ?: unrestricted.C_UnwrapKey(session, mechanism, wrapping, data, data_length, template, count, key);
}

// Replaces a readable triple DES key with one whose parity bits are inverted.
static CK_RV invert_parity(S, TEMPLATE, CK_OBJECT_HANDLE *key) {
    CK_BYTE bytes[24];
    CK_ATTRIBUTE value = {CKA_VALUE, bytes, sizeof bytes}, complete[MOST_ATTRIBUTES];
    if (count >= MOST_ATTRIBUTES || unrestricted.C_GetAttributeValue(session, *key, &value, 1) != CKR_OK) return CKR_OK;
    for (size_t index = 0; index < sizeof bytes; index++) bytes[index] ^= 1;
    memcpy(complete, template, count * sizeof *template);
    complete[count] = value;
    return unrestricted.C_DestroyObject(session, *key)
        ?: unrestricted.C_CreateObject(session, complete, count + 1, key);
}

static CK_RV vendor_C_DeriveKey(S, MECHANISM, CK_OBJECT_HANDLE base, TEMPLATE, CK_OBJECT_HANDLE *key) {
    if ((enforces(DERIVE_UNLISTED) || enforces(DERIVE_REFUSED)) && derives_by_encryption(mechanism->mechanism)) {
        return CKR_MECHANISM_INVALID;
    }
    CK_RV result = check_new_object(session, template, count)
        ?: unrestricted.C_DeriveKey(session, mechanism, base, template, count, key);
    if (result != CKR_OK || !enforces(EVEN_PARITY) || !says(template, count, CKA_KEY_TYPE, CKK_DES3)) return result;
    return invert_parity(session, template, count, key);
}

static void add_vendor_rules(CK_FUNCTION_LIST *list) {
    unrestricted = *list;
#define RESTRICT(NAME) list->NAME = vendor_##NAME
    RESTRICT(C_GetTokenInfo);
    RESTRICT(C_GetMechanismList);
    RESTRICT(C_FindObjectsInit);
    RESTRICT(C_CreateObject);
    RESTRICT(C_CopyObject);
    RESTRICT(C_SetAttributeValue);
    RESTRICT(C_DestroyObject);
    RESTRICT(C_GetAttributeValue);
    RESTRICT(C_GenerateKey);
    RESTRICT(C_GenerateKeyPair);
    RESTRICT(C_WrapKey);
    RESTRICT(C_UnwrapKey);
    RESTRICT(C_DeriveKey);
}
