// An HSM that chooses the IV of AES-GCM when the caller passes zeros, and writes it into the caller's parameter during
// C_Encrypt or C_WrapKey. SoftHSM 2.6 cannot wrap with AES-GCM, so the model encrypts the value of a readable key.
// If the caller passes no IV at all, the HSM appends its own to the ciphertext instead, as a Luna in FIPS mode does.
// It does the same for an IV of 13 bytes, which stands for a behaviour that the cluster does not know.

enum { GENERATED_IV_BYTES = 12, WRAPPED_VALUE_BYTES = 64, PENDING_IVS = 256 };

typedef struct {
    CK_SESSION_HANDLE session;
    // The caller's buffer, which it must keep until the operation ends. Null if the IV is appended.
    CK_BYTE *target;
    CK_BYTE iv[GENERATED_IV_BYTES];
} pending_iv_t;

static CK_FUNCTION_LIST without_ivs;
static pending_iv_t pending_ivs[PENDING_IVS];
static pthread_mutex_t iv_lock = PTHREAD_MUTEX_INITIALIZER;

static int appends_iv(const CK_GCM_PARAMS *given) { return given->ulIvLen == 0 || given->ulIvLen == 13; }

static int asks_for_iv(const CK_MECHANISM *mechanism) {
    static const CK_BYTE zeros[GENERATED_IV_BYTES];
    if (mechanism == NULL || mechanism->mechanism != CKM_AES_GCM || mechanism->pParameter == NULL
        || mechanism->ulParameterLen != sizeof(CK_GCM_PARAMS)) {
        return 0;
    }
    const CK_GCM_PARAMS *given = mechanism->pParameter;
    if (appends_iv(given)) return 1;
    return given->pIv != NULL && given->ulIvLen == sizeof zeros && memcmp(given->pIv, zeros, sizeof zeros) == 0;
}

static CK_RV begin_with_new_iv(S, MECHANISM, KEY, pending_iv_t *pending) {
    CK_GCM_PARAMS own = *(CK_GCM_PARAMS *)mechanism->pParameter;
    *pending = (pending_iv_t){.session = session, .target = appends_iv(&own) ? NULL : own.pIv};
    own.pIv = pending->iv;
    own.ulIvLen = sizeof pending->iv;
    return without_ivs.C_GenerateRandom(session, pending->iv, sizeof pending->iv)
        ?: without_ivs.C_EncryptInit(session, &(CK_MECHANISM){CKM_AES_GCM, &own, sizeof own}, key);
}

// Replaces the entry of a session, and returns the former one. An entry without a session is free.
static pending_iv_t exchange_iv(S, pending_iv_t replacement) {
    pending_iv_t former = {0};
    pthread_mutex_lock(&iv_lock);
    for (pending_iv_t *entry = pending_ivs; entry < pending_ivs + PENDING_IVS; entry++) {
        if (entry->session != session) continue;
        former = *entry;
        *entry = (pending_iv_t){0};
    }
    pending_iv_t *entry = pending_ivs;
    while (entry->session != CK_INVALID_HANDLE) {
        if (++entry == pending_ivs + PENDING_IVS) abort();
    }
    *entry = replacement;
    pthread_mutex_unlock(&iv_lock);
    return former;
}

static CK_RV iv_C_EncryptInit(S, MECHANISM, KEY) {
    pending_iv_t pending = {0};
    CK_RV result = asks_for_iv(mechanism)
        ? begin_with_new_iv(session, mechanism, key, &pending) : without_ivs.C_EncryptInit(session, mechanism, key);
    if (result == CKR_OK) exchange_iv(session, pending);
    return result;
}

static CK_RV write_iv(const pending_iv_t *pending, OUT(output), CK_ULONG room) {
    CK_BYTE *target = pending->target;
    if (target == NULL) {
        if (*output_length + sizeof pending->iv > room) return CKR_GENERAL_ERROR;
        target = output + *output_length;
        *output_length += sizeof pending->iv;
    }
    memcpy(target, pending->iv, sizeof pending->iv);
    return CKR_OK;
}

// Writes the IV if the call has ended the operation successfully. A required length includes room for it.
static CK_RV deliver_iv(CK_RV result, S, OUT(output), CK_ULONG room) {
    pending_iv_t pending = exchange_iv(session, (pending_iv_t){0});
    if (pending.session == CK_INVALID_HANDLE) return result;
    if (result == CKR_BUFFER_TOO_SMALL || (result == CKR_OK && output == NULL)) {
        exchange_iv(session, pending);
        if (pending.target == NULL) *output_length += sizeof pending.iv;
        return result;
    }
    return result ?: write_iv(&pending, output, output_length, room);
}

static CK_RV iv_C_Encrypt(S, IN(data), OUT(output)) {
    CK_ULONG room = *output_length;
    CK_RV result = without_ivs.C_Encrypt(session, data, data_length, output, output_length);
    return deliver_iv(result, session, output, output_length, room);
}

static CK_RV iv_C_EncryptFinal(S, OUT(output)) {
    CK_ULONG room = *output_length;
    CK_RV result = without_ivs.C_EncryptFinal(session, output, output_length);
    return deliver_iv(result, session, output, output_length, room);
}

static CK_RV iv_C_WrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, KEY, OUT(output)) {
    if (!asks_for_iv(mechanism)) return without_ivs.C_WrapKey(session, mechanism, wrapping, key, output, output_length);
    CK_BYTE value[WRAPPED_VALUE_BYTES];
    CK_ATTRIBUTE query = {CKA_VALUE, value, sizeof value};
    if (without_ivs.C_GetAttributeValue(session, key, &query, 1) != CKR_OK) return CKR_KEY_NOT_WRAPPABLE;
    CK_ULONG needed = query.ulValueLen + ((CK_GCM_PARAMS *)mechanism->pParameter)->ulTagBits / 8;
    CK_ULONG room = *output_length;
    if (output == NULL || room < needed + GENERATED_IV_BYTES) {
        *output_length = needed + GENERATED_IV_BYTES;
        return output == NULL ? CKR_OK : CKR_BUFFER_TOO_SMALL;
    }
    pending_iv_t pending;
    CK_RV result = begin_with_new_iv(session, mechanism, wrapping, &pending)
        ?: without_ivs.C_Encrypt(session, value, query.ulValueLen, output, output_length);
    return result ?: write_iv(&pending, output, output_length, room);
}

static CK_RV iv_C_GetMechanismInfo(CK_SLOT_ID slot, CK_MECHANISM_TYPE type, CK_MECHANISM_INFO *info) {
    CK_RV result = without_ivs.C_GetMechanismInfo(slot, type, info);
    if (result == CKR_OK && type == CKM_AES_GCM) info->flags |= CKF_WRAP;
    return result;
}

static void generate_ivs(CK_FUNCTION_LIST *list) {
    without_ivs = *list;
    list->C_EncryptInit = iv_C_EncryptInit;
    list->C_Encrypt = iv_C_Encrypt;
    list->C_EncryptFinal = iv_C_EncryptFinal;
    list->C_WrapKey = iv_C_WrapKey;
    list->C_GetMechanismInfo = iv_C_GetMechanismInfo;
}
