// CKM_AES_GMAC for C_Sign, which SoftHSM 2.6 lacks: the AES-GCM tag of an empty message, with the data as additional
// authenticated data. The parameter is CK_GCM_PARAMS (PKCS#11 3.0) or the initialization vector itself (2.40).

enum { GMAC_IV_BYTES = 12, LONGEST_GMAC_IV = 256 };

typedef struct gmac {
    struct gmac *next;
    CK_SESSION_HANDLE session;
    CK_OBJECT_HANDLE key;
    CK_ULONG iv_length, tag_bits;
    CK_BYTE iv[LONGEST_GMAC_IV];
} gmac_t;

static CK_FUNCTION_LIST without_gmac;
static gmac_t *active_gmacs;
static pthread_mutex_t gmac_lock = PTHREAD_MUTEX_INITIALIZER;

// Removes the session's operation from the list. The caller frees it or adds it again.
static gmac_t *take_gmac(S) {
    pthread_mutex_lock(&gmac_lock);
    gmac_t **link = &active_gmacs;
    while (*link != NULL && (*link)->session != session) link = &(*link)->next;
    gmac_t *operation = *link;
    if (operation != NULL) *link = operation->next;
    pthread_mutex_unlock(&gmac_lock);
    return operation;
}

static void keep_gmac(gmac_t *operation) {
    pthread_mutex_lock(&gmac_lock);
    operation->next = active_gmacs;
    active_gmacs = operation;
    pthread_mutex_unlock(&gmac_lock);
}

static CK_RV gmac_C_SignInit(S, MECHANISM, KEY) {
    gmac_t *operation = take_gmac(session);
    if (operation != NULL) {
        keep_gmac(operation);
        return CKR_OPERATION_ACTIVE;
    }
    if (mechanism == NULL || mechanism->mechanism != CKM_AES_GMAC) {
        return without_gmac.C_SignInit(session, mechanism, key);
    }
    CK_GCM_PARAMS given = {mechanism->pParameter, GMAC_IV_BYTES, 0, NULL, 0, 128};
    if (mechanism->pParameter != NULL && mechanism->ulParameterLen == sizeof given) {
        memcpy(&given, mechanism->pParameter, sizeof given);
    } else if (mechanism->ulParameterLen != GMAC_IV_BYTES) {
        return CKR_MECHANISM_PARAM_INVALID;
    }
    if (given.pIv == NULL || given.ulIvLen == 0 || given.ulIvLen > LONGEST_GMAC_IV || given.ulTagBits == 0
        || given.ulTagBits > 128 || given.ulTagBits % 8 != 0) {
        return CKR_MECHANISM_PARAM_INVALID;
    }
    CK_RV result = require_use(&without_gmac, session, key, CKA_SIGN);
    if (result != CKR_OK) return result;
    operation = malloc(sizeof *operation);
    if (operation == NULL) return CKR_HOST_MEMORY;
    *operation = (gmac_t){.session = session, .key = key, .iv_length = given.ulIvLen, .tag_bits = given.ulTagBits};
    // A pointer from another process crashes here, as it does in a vendor's module.
    memcpy(operation->iv, given.pIv, given.ulIvLen);
    keep_gmac(operation);
    return CKR_OK;
}

static CK_RV gmac_C_Sign(S, IN(data), OUT(tag)) {
    gmac_t *operation = take_gmac(session);
    if (operation == NULL) return without_gmac.C_Sign(session, data, data_length, tag, tag_length);
    if (tag == NULL || *tag_length < operation->tag_bits / 8) {
        *tag_length = operation->tag_bits / 8;
        keep_gmac(operation);
        return tag == NULL ? CKR_OK : CKR_BUFFER_TOO_SMALL;
    }
    CK_GCM_PARAMS parameters = {
        operation->iv, operation->iv_length, 8 * operation->iv_length, data, data_length, operation->tag_bits,
    };
    CK_MECHANISM gcm = {CKM_AES_GCM, &parameters, sizeof parameters};
    CK_RV result = without_gmac.C_EncryptInit(session, &gcm, operation->key)
        ?: without_gmac.C_EncryptFinal(session, tag, tag_length);
    free(operation);
    return result;
}

// After C_Finalize, a new session can get the handle of one that left an operation behind.
static CK_RV gmac_C_OpenSession(
    CK_SLOT_ID slot, CK_FLAGS flags, void *application, CK_NOTIFY notify, CK_SESSION_HANDLE *session) {
    CK_RV result = without_gmac.C_OpenSession(slot, flags, application, notify, session);
    if (result == CKR_OK) free(take_gmac(*session));
    return result;
}

static CK_RV gmac_C_GetMechanismList(CK_SLOT_ID slot, CK_MECHANISM_TYPE *types, CK_ULONG *count) {
    CK_ULONG room = *count;
    CK_RV result = without_gmac.C_GetMechanismList(slot, types, count);
    if (result == CKR_OK || result == CKR_BUFFER_TOO_SMALL) ++*count;
    if (result != CKR_OK || types == NULL) return result;
    if (room < *count) return CKR_BUFFER_TOO_SMALL;
    types[*count - 1] = CKM_AES_GMAC;
    return CKR_OK;
}

static CK_RV gmac_C_GetMechanismInfo(CK_SLOT_ID slot, CK_MECHANISM_TYPE type, CK_MECHANISM_INFO *info) {
    if (type != CKM_AES_GMAC) return without_gmac.C_GetMechanismInfo(slot, type, info);
    *info = (CK_MECHANISM_INFO){16, 32, CKF_SIGN};
    return CKR_OK;
}

static void add_gmac(CK_FUNCTION_LIST *list) {
    without_gmac = *list;
    list->C_SignInit = gmac_C_SignInit;
    list->C_Sign = gmac_C_Sign;
    list->C_OpenSession = gmac_C_OpenSession;
    list->C_GetMechanismList = gmac_C_GetMechanismList;
    list->C_GetMechanismInfo = gmac_C_GetMechanismInfo;
}
