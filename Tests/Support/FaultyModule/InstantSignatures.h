// An HSM that takes no time for the HMAC of hsmcluster-bench, so that only the path to it is measured.
// A constant could not pass for a key pair's signature, which the cluster verifies. Other input goes to the real
// module, because the cluster tests each replica of a key with a real MAC.
// All state is per thread, so that the model adds no lock. An operation must end on the thread that began it.

enum { INSTANT_BYTE = 0x5A, INSTANT_INPUT = 16, INSTANT_SIGNATURE = 32, CACHED_TYPES = 16, CACHED_BYTES = 256 };

typedef struct {
    CK_ATTRIBUTE_TYPE type;
    CK_ULONG length;
    CK_BYTE value[CACHED_BYTES];
} cached_attribute_t;

static CK_FUNCTION_LIST computing;

// An Init call is postponed until the input shows whether the real module is needed. p11-kit's server interleaves the
// sessions of a client on one thread.
enum { POSTPONED_CALLS = 128 };
typedef struct { CK_SESSION_HANDLE session; CK_OBJECT_HANDLE key; } postponed_t;
static _Thread_local postponed_t postponed_calls[POSTPONED_CALLS];

// The key of this thread's last instant signature. A token host reads its identity after each signature.
static _Thread_local struct { CK_OBJECT_HANDLE key; int count; cached_attribute_t attributes[CACHED_TYPES]; } signer;

static int is_instant_value(IN(data), CK_ULONG expected_length) {
    return data != NULL && data_length == expected_length && data[0] == INSTANT_BYTE
        && memcmp(data, data + 1, data_length - 1) == 0;
}

// CK_INVALID_HANDLE finds a free entry.
static postponed_t *find_postponed(S) {
    for (int index = 0; index < POSTPONED_CALLS; index++) {
        if (postponed_calls[index].session == session) return &postponed_calls[index];
    }
    return NULL;
}

static CK_RV instant_C_SignInit(S, MECHANISM, KEY) {
    if (mechanism == NULL || mechanism->mechanism != CKM_SHA256_HMAC) {
        return computing.C_SignInit(session, mechanism, key);
    }
    postponed_t *postponed = find_postponed(CK_INVALID_HANDLE);
    if (postponed == NULL) return CKR_DEVICE_MEMORY;
    postponed->session = session;
    postponed->key = key;
    return CKR_OK;
}

static CK_RV resume_init(S) {
    postponed_t *postponed = find_postponed(session);
    if (postponed == NULL) return CKR_OK;
    postponed->session = CK_INVALID_HANDLE;
    CK_MECHANISM mechanism = {CKM_SHA256_HMAC, NULL, 0};
    return computing.C_SignInit(session, &mechanism, postponed->key);
}

static CK_RV instant_C_Sign(S, IN(data), OUT(output)) {
    postponed_t *postponed = find_postponed(session);
    if (postponed == NULL || !is_instant_value(data, data_length, INSTANT_INPUT)) {
        CK_RV result = resume_init(session);
        return result != CKR_OK ? result : computing.C_Sign(session, data, data_length, output, output_length);
    }
    CK_ULONG capacity = *output_length;
    *output_length = INSTANT_SIGNATURE;
    if (output == NULL) return CKR_OK;
    if (capacity < INSTANT_SIGNATURE) return CKR_BUFFER_TOO_SMALL;
    memset(output, INSTANT_BYTE, INSTANT_SIGNATURE);
    postponed->session = CK_INVALID_HANDLE;
    if (signer.key != postponed->key) signer.count = 0;
    signer.key = postponed->key;
    return CKR_OK;
}

// Returns NULL if the attribute cannot be read or cached.
static const cached_attribute_t *signer_attribute(S, CK_ATTRIBUTE_TYPE type) {
    for (int index = 0; index < signer.count; index++) {
        if (signer.attributes[index].type == type) return &signer.attributes[index];
    }
    if (signer.count == CACHED_TYPES) return NULL;
    cached_attribute_t *entry = &signer.attributes[signer.count];
    CK_ATTRIBUTE query = {type, entry->value, CACHED_BYTES};
    if (computing.C_GetAttributeValue(session, signer.key, &query, 1) != CKR_OK) return NULL;
    entry->type = type;
    entry->length = query.ulValueLen;
    signer.count++;
    return entry;
}

static CK_RV instant_C_GetAttributeValue(S, KEY, TEMPLATE) {
    for (CK_ULONG index = 0; index < count; index++) {
        CK_ATTRIBUTE *wanted = &template[index];
        const cached_attribute_t *entry = key == signer.key ? signer_attribute(session, wanted->type) : NULL;
        if (entry == NULL || (wanted->pValue != NULL && wanted->ulValueLen < entry->length)) {
            return computing.C_GetAttributeValue(session, key, template, count);
        }
        if (wanted->pValue != NULL) memcpy(wanted->pValue, entry->value, entry->length);
        wanted->ulValueLen = entry->length;
    }
    return CKR_OK;
}

static void sign_instantly(CK_FUNCTION_LIST *list) {
    computing = *list;
    list->C_SignInit = instant_C_SignInit;
    list->C_Sign = instant_C_Sign;
    list->C_GetAttributeValue = instant_C_GetAttributeValue;
}
