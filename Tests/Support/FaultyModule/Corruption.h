// An HSM that miscalculates: this layer changes one bit of a result and still returns CKR_OK.
//
// The bit is in the first byte, so truncating the result does not remove it, and it is not a DES parity bit. Equal
// calls give equal wrong results, so repeating a call on the same HSM reveals nothing.

// They differ so that reading the value of a wrong key does not restore the right one.
enum { OUTPUT_BIT = 0x10, VALUE_BIT = 0x20 };
enum { TRACKED_SESSIONS = 4096, LABEL_BYTES = 256, DERIVATION_BYTES = 1024 };

static CK_FUNCTION_LIST accurate;
// The key of each session's latest operation. It only supplies the label in the record.
static _Atomic CK_OBJECT_HANDLE operation_keys[TRACKED_SESSIONS];

// Whether a rule corrupts this result. Each call counts for `once` and `every`.
static int is_corrupted(const char *function);

// Appends the time, the function and the key's label to CONTROL.corrupted.
static void record_corruption(const char *function, S, KEY) {
    char path[PATH_BYTES], label[LABEL_BYTES];
    CK_ATTRIBUTE query = {CKA_LABEL, label, sizeof label};
    if (accurate.C_GetAttributeValue(session, key, &query, 1) != CKR_OK) query.ulValueLen = 0;
    for (CK_ULONG index = 0; index < query.ulValueLen; index++) {
        if (label[index] < ' ' || label[index] > '~') label[index] = '?';
    }
    snprintf(path, sizeof path, "%.1000s.corrupted", getenv("FAULTY_MODULE_CONTROL"));
    int file = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (file < 0) return;
    dprintf(file, "%.6f %s %.*s\n", (double)now() / 1e9, function, (int)query.ulValueLen, label);
    close(file);
}

static CK_RV corrupt_output(CK_RV result, const char *function, S, KEY, CK_BYTE *output, const CK_ULONG *length) {
    if (result != CKR_OK || output == NULL || *length == 0 || !is_corrupted(function)) return result;
    output[0] ^= OUTPUT_BIT;
    record_corruption(function, session, key);
    return CKR_OK;
}

#define TRACKING_KEY(NAME) \
    static CK_RV corrupt_##NAME(S, MECHANISM, KEY) { \
        operation_keys[session % TRACKED_SESSIONS] = key; \
        return accurate.NAME(session, mechanism, key); \
    }

#define CORRUPTING(NAME, PARAMETERS, ARGUMENTS) \
    static CK_RV corrupt_##NAME PARAMETERS { \
        KEY = operation_keys[session % TRACKED_SESSIONS]; \
        return corrupt_output(accurate.NAME ARGUMENTS, #NAME, session, key, output, output_length); \
    }

#define CORRUPTING_STEP(NAME) \
    CORRUPTING(NAME, (S, IN(data), OUT(output)), (session, data, data_length, output, output_length))
#define CORRUPTING_FINAL(NAME) CORRUPTING(NAME, (S, OUT(output)), (session, output, output_length))

#define KEYED_FUNCTIONS(INIT, STEP, FINAL) \
    INIT(C_EncryptInit) INIT(C_DecryptInit) INIT(C_SignInit) \
    STEP(C_Encrypt) STEP(C_EncryptUpdate) STEP(C_Decrypt) STEP(C_DecryptUpdate) STEP(C_Sign) \
    FINAL(C_EncryptFinal) FINAL(C_DecryptFinal) FINAL(C_SignFinal)

KEYED_FUNCTIONS(TRACKING_KEY, CORRUPTING_STEP, CORRUPTING_FINAL)

static CK_RV corrupt_C_WrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, KEY, OUT(output)) {
    CK_RV result = accurate.C_WrapKey(session, mechanism, wrapping, key, output, output_length);
    return corrupt_output(result, "C_WrapKey", session, key, output, output_length);
}

static CK_RV corrupt_C_GetAttributeValue(S, KEY, TEMPLATE) {
    CK_RV result = accurate.C_GetAttributeValue(session, key, template, count);
    CK_ATTRIBUTE *value = result == CKR_OK ? attribute_in(template, count, CKA_VALUE) : NULL;
    if (value == NULL || value->pValue == NULL || value->ulValueLen == 0 || !is_corrupted("C_GetAttributeValue")) {
        return result;
    }
    *(CK_BYTE *)value->pValue ^= VALUE_BIT;
    record_corruption("C_GetAttributeValue", session, key);
    return CKR_OK;
}

// A sensitive key cannot be changed after its creation, so the module derives it from other data.
static CK_RV corrupt_C_DeriveKey(S, MECHANISM, KEY, TEMPLATE, CK_OBJECT_HANDLE *derived) {
    union {
        CK_KEY_DERIVATION_STRING_DATA ecb;
        CK_AES_CBC_ENCRYPT_DATA_PARAMS aes;
        CK_DES_CBC_ENCRYPT_DATA_PARAMS des;
    } parameter;
    CK_BYTE **data = NULL, changed[DERIVATION_BYTES];
    const CK_ULONG *length = NULL;
    if (mechanism != NULL && mechanism->pParameter != NULL && mechanism->ulParameterLen <= sizeof parameter) {
        memset(&parameter, 0, sizeof parameter);
        memcpy(&parameter, mechanism->pParameter, mechanism->ulParameterLen);
        if (derives_by_encryption(mechanism->mechanism)) {
            data = &parameter.ecb.pData;
            length = &parameter.ecb.ulLen;
        } else if (mechanism->mechanism == CKM_AES_CBC_ENCRYPT_DATA) {
            data = &parameter.aes.pData;
            length = &parameter.aes.length;
        } else if (mechanism->mechanism == CKM_DES3_CBC_ENCRYPT_DATA) {
            data = &parameter.des.pData;
            length = &parameter.des.length;
        }
    }
    if (data == NULL || *data == NULL || *length == 0 || *length > sizeof changed || !is_corrupted("C_DeriveKey")) {
        return accurate.C_DeriveKey(session, mechanism, key, template, count, derived);
    }
    *data = memcpy(changed, *data, *length);
    changed[0] ^= OUTPUT_BIT;
    CK_MECHANISM wrong = {mechanism->mechanism, &parameter, mechanism->ulParameterLen};
    CK_RV result = accurate.C_DeriveKey(session, &wrong, key, template, count, derived);
    if (result == CKR_OK) record_corruption("C_DeriveKey", session, key);
    return result;
}

static void add_corruption(CK_FUNCTION_LIST *list) {
    accurate = *list;
#define CORRUPT(NAME) list->NAME = corrupt_##NAME;
    KEYED_FUNCTIONS(CORRUPT, CORRUPT, CORRUPT)
    CORRUPT(C_WrapKey) CORRUPT(C_GetAttributeValue) CORRUPT(C_DeriveKey)
}
