// A model of ML-DSA (PKCS#11 3.2, RFC 9881) on SoftHSM. It has the real attributes, sizes, parameter and PKCS #8 forms,
// but its signatures are checksums that anyone can compute; Tests/e2e/keys/ml_dsa.py verifies them. SoftHSM stores each
// key as a DSA key, with the parameter set in CKA_SUBPRIME and the seed in CKA_BASE.

enum {
    ML_DSA_KEY = 0x4A, ML_DSA_GENERATION = 0x1C, ML_DSA_SIGNATURE = 0x1D, PARAMETER_SET = 0x61D, SEED = 0x637,
    DETERMINISTIC_REQUIRED = 2, SEED_BYTES = 32, NONCE_BYTES = 8, LONGEST_CONTEXT = 255, ML_DSA_ROOM = 8192,
    // Where the last byte of the OID and the private key begin in a PKCS #8 structure with long and short lengths.
    LONG_OID_END = 19, LONG_HEADER = 24, SHORT_OID_END = 17, SHORT_HEADER = 20,
};

static const struct { CK_ULONG public_key, private_key, signature; } ml_dsa_bytes[] = {
    {0, 0, 0}, {1312, 2560, 2420}, {1952, 4032, 3309}, {2592, 4896, 4627},
};

typedef struct { CK_ULONG hedging; CK_BYTE *context; CK_ULONG context_length; } signing_context_t;

typedef struct signing {
    struct signing *next;
    CK_SESSION_HANDLE session;
    CK_ATTRIBUTE_TYPE use;
    CK_ULONG checksum, length, nonce;
} signing_t;

static CK_FUNCTION_LIST without_ml_dsa, without_locking;
static int is_always_hedged;
static signing_t *active_signings;
static pthread_mutex_t signing_lock = PTHREAD_MUTEX_INITIALIZER;
static const CK_ULONG FNV_BASIS = 0xCBF29CE484222325;

// FNV-1a.
static CK_ULONG absorb(CK_ULONG checksum, const void *bytes, CK_ULONG length) {
    for (CK_ULONG index = 0; index < length; index++) {
        checksum = (checksum ^ ((const CK_BYTE *)bytes)[index]) * 0x100000001B3;
    }
    return checksum;
}

// The top bytes of a linear congruential sequence.
static void expand(CK_ULONG state, CK_BYTE *bytes, CK_ULONG length) {
    for (CK_ULONG index = 0; index < length; index++) {
        state = state * 6364136223846793005 + 1;
        bytes[index] = state >> 56;
    }
}

static void public_value(const CK_BYTE *seed, CK_ULONG set, CK_BYTE *value) {
    expand(absorb(FNV_BASIS, seed, SEED_BYTES), value, ml_dsa_bytes[set].public_key);
}

// The expanded key begins with the seed, so that either form is enough to import a key.
static void private_value(const CK_BYTE *seed, CK_ULONG set, CK_BYTE *value) {
    expand(~absorb(FNV_BASIS, seed, SEED_BYTES), value, ml_dsa_bytes[set].private_key);
    memcpy(value, seed, SEED_BYTES);
}

// Objects

static int read_stored(S, KEY, CK_ATTRIBUTE_TYPE type, void *value, CK_ULONG room) {
    CK_ATTRIBUTE query = {type, value, room};
    return without_ml_dsa.C_GetAttributeValue(session, key, &query, 1) == CKR_OK;
}

static int stores(S, KEY, CK_ATTRIBUTE_TYPE type, CK_ULONG expected) {
    CK_ULONG value = 0;
    return read_stored(session, key, type, &value, sizeof value) && value == expected;
}

// The parameter set of an ML-DSA key, and 0 for any other object.
static CK_ULONG parameter_set_of(S, KEY) {
    CK_ULONG set = 0;
    if (stores(session, key, CKA_KEY_TYPE, CKK_DSA)) read_stored(session, key, CKA_SUBPRIME, &set, sizeof set);
    return set <= 3 ? set : 0;
}

static CK_ULONG parameter_set_in(TEMPLATE) {
    const CK_ATTRIBUTE *given = attribute_in(template, count, PARAMETER_SET);
    for (CK_ULONG set = 1; set <= 3 && given != NULL && given->ulValueLen == sizeof set; set++) {
        if (says(template, count, PARAMETER_SET, set)) return set;
    }
    return 0;
}

// Creates a private key from its seed, or a public key from its value.
static CK_RV store_ml_dsa(
    S, TEMPLATE, CK_OBJECT_CLASS class, CK_ULONG set, CK_BYTE *material, CK_OBJECT_HANDLE *object) {
    CK_KEY_TYPE type = CKK_DSA;
    CK_BYTE expanded[ML_DSA_ROOM], unused = 1;
    int is_private = class == CKO_PRIVATE_KEY;
    if (is_private) private_value(material, set, expanded);
    CK_ATTRIBUTE whole[MOST_ATTRIBUTES] = {
        {CKA_CLASS, &class, sizeof class},
        {CKA_KEY_TYPE, &type, sizeof type},
        {CKA_PRIME, &unused, 1},
        {CKA_SUBPRIME, &set, sizeof set},
        {CKA_BASE, is_private ? material : &unused, is_private ? SEED_BYTES : 1},
        {CKA_VALUE, is_private ? expanded : material,
         is_private ? ml_dsa_bytes[set].private_key : ml_dsa_bytes[set].public_key},
    };
    CK_ULONG kept = 6;
    if (count > MOST_ATTRIBUTES - kept) return CKR_TEMPLATE_INCONSISTENT;
    for (CK_ULONG index = 0; index < count; index++) {
        switch (template[index].type) {
            case CKA_CLASS: case CKA_KEY_TYPE: case CKA_VALUE: case PARAMETER_SET: case SEED: break;
            default: whole[kept++] = template[index];
        }
    }
    return without_ml_dsa.C_CreateObject(session, whole, kept, object);
}

static CK_RV ml_dsa_C_CreateObject(S, TEMPLATE, CK_OBJECT_HANDLE *object) {
    if (!says(template, count, CKA_KEY_TYPE, ML_DSA_KEY)) {
        return without_ml_dsa.C_CreateObject(session, template, count, object);
    }
    CK_ULONG set = parameter_set_in(template, count);
    int is_private = says(template, count, CKA_CLASS, CKO_PRIVATE_KEY);
    const CK_ATTRIBUTE *seed = is_private ? attribute_in(template, count, SEED) : NULL;
    const CK_ATTRIBUTE *material = seed ?: attribute_in(template, count, CKA_VALUE);
    if (set == 0 || material == NULL) return CKR_TEMPLATE_INCOMPLETE;
    CK_ULONG length = seed ? SEED_BYTES : is_private ? ml_dsa_bytes[set].private_key : ml_dsa_bytes[set].public_key;
    if (material->ulValueLen != length) return CKR_ATTRIBUTE_VALUE_INVALID;
    CK_OBJECT_CLASS class = is_private ? CKO_PRIVATE_KEY : CKO_PUBLIC_KEY;
    return store_ml_dsa(session, template, count, class, set, material->pValue, object);
}

static CK_RV ml_dsa_C_GenerateKeyPair(
    S, MECHANISM, TEMPLATE, CK_ATTRIBUTE *other, CK_ULONG others, CK_OBJECT_HANDLE *one, CK_OBJECT_HANDLE *two) {
    if (mechanism->mechanism != ML_DSA_GENERATION) {
        return without_ml_dsa.C_GenerateKeyPair(session, mechanism, template, count, other, others, one, two);
    }
    CK_ULONG set = parameter_set_in(template, count);
    if (set == 0) return CKR_TEMPLATE_INCOMPLETE;
    CK_BYTE seed[SEED_BYTES], value[ML_DSA_ROOM];
    expand(random_number(), seed, sizeof seed);
    public_value(seed, set, value);
    CK_RV result = store_ml_dsa(session, template, count, CKO_PUBLIC_KEY, set, value, one);
    if (result != CKR_OK) return result;
    result = store_ml_dsa(session, other, others, CKO_PRIVATE_KEY, set, seed, two);
    if (result != CKR_OK) without_ml_dsa.C_DestroyObject(session, *one);
    return result;
}

static CK_RV read_ml_dsa(S, KEY, CK_ATTRIBUTE *attribute) {
    CK_ATTRIBUTE query = *attribute;
    CK_RV result = CKR_OK;
    switch (attribute->type) {
        case CKA_PRIME: case CKA_SUBPRIME: case CKA_BASE: result = CKR_ATTRIBUTE_TYPE_INVALID; break;
        case PARAMETER_SET: query.type = CKA_SUBPRIME; break;
        case SEED:
            query.type = CKA_BASE;
            if (!stores(session, key, CKA_CLASS, CKO_PRIVATE_KEY)) result = CKR_ATTRIBUTE_TYPE_INVALID;
            else if (!read_stored(session, key, CKA_VALUE, NULL, 0)) result = CKR_ATTRIBUTE_SENSITIVE;
    }
    if (result == CKR_OK) result = without_ml_dsa.C_GetAttributeValue(session, key, &query, 1);
    attribute->ulValueLen = result == CKR_OK ? query.ulValueLen : CK_UNAVAILABLE_INFORMATION;
    if (result == CKR_OK && attribute->type == CKA_KEY_TYPE && attribute->pValue != NULL) {
        memcpy(attribute->pValue, &(CK_KEY_TYPE){ML_DSA_KEY}, sizeof(CK_KEY_TYPE));
    }
    return result;
}

static CK_RV ml_dsa_C_GetAttributeValue(S, KEY, TEMPLATE) {
    if (parameter_set_of(session, key) == 0) return without_ml_dsa.C_GetAttributeValue(session, key, template, count);
    CK_RV result = CKR_OK;
    for (CK_ULONG index = 0; index < count; index++) {
        CK_RV one = read_ml_dsa(session, key, &template[index]);
        if (one != CKR_OK) result = one;
    }
    return result;
}

static CK_RV ml_dsa_C_FindObjectsInit(S, TEMPLATE) {
    if (count > MOST_ATTRIBUTES || !says(template, count, CKA_KEY_TYPE, ML_DSA_KEY)) {
        return without_ml_dsa.C_FindObjectsInit(session, template, count);
    }
    CK_KEY_TYPE type = CKK_DSA;
    CK_ATTRIBUTE stored[MOST_ATTRIBUTES];
    memcpy(stored, template, count * sizeof *stored);
    attribute_in(stored, count, CKA_KEY_TYPE)->pValue = &type;
    return without_ml_dsa.C_FindObjectsInit(session, stored, count);
}

// Wrapping. SoftHSM wraps and unwraps the PKCS #8 structure as a temporary secret key.

#define TEMPORARY_SECRET \
    {CKA_CLASS, &(CK_ULONG){CKO_SECRET_KEY}, sizeof(CK_ULONG)}, \
    {CKA_KEY_TYPE, &(CK_ULONG){CKK_GENERIC_SECRET}, sizeof(CK_ULONG)}, \
    {CKA_EXTRACTABLE, &(CK_BBOOL){CK_TRUE}, 1}, {CKA_SENSITIVE, &(CK_BBOOL){CK_FALSE}, 1}

static CK_BYTE *der_header(CK_BYTE *at, CK_BYTE tag, CK_ULONG length) {
    return mempcpy(at, (CK_BYTE[]){tag, 0x82, length >> 8, length & 0xFF}, 4);
}

// Writes the form with both the seed and the expanded key, as NSS does.
static CK_RV ml_dsa_C_WrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, KEY, OUT(output)) {
    CK_ULONG set = parameter_set_of(session, key);
    if (set == 0) return without_ml_dsa.C_WrapKey(session, mechanism, wrapping, key, output, output_length);
    if (!stores(session, key, CKA_EXTRACTABLE, CK_TRUE)) return CKR_KEY_UNEXTRACTABLE;
    CK_BYTE seed[SEED_BYTES], info[ML_DSA_ROOM];
    if (!read_stored(session, key, CKA_BASE, seed, sizeof seed)) return CKR_KEY_HANDLE_INVALID;
    CK_ULONG expanded = ml_dsa_bytes[set].private_key, both = 2 + SEED_BYTES + 4 + expanded;
    const CK_BYTE algorithm[] = {2, 1, 0, 0x30, 11, 6, 9, 0x60, 0x86, 0x48, 1, 0x65, 3, 4, 3, 16 + set};
    CK_BYTE *at = mempcpy(der_header(info, 0x30, sizeof algorithm + 8 + both), algorithm, sizeof algorithm);
    at = mempcpy(der_header(der_header(at, 4, 4 + both), 0x30, both), (CK_BYTE[]){4, SEED_BYTES}, 2);
    at = der_header(mempcpy(at, seed, sizeof seed), 4, expanded);
    private_value(seed, set, at);
    CK_ATTRIBUTE secret[] = {TEMPORARY_SECRET, {CKA_VALUE, info, at + expanded - info}};
    CK_OBJECT_HANDLE temporary;
    CK_RV result = without_ml_dsa.C_CreateObject(session, secret, sizeof secret / sizeof *secret, &temporary);
    if (result != CKR_OK) return result;
    result = without_ml_dsa.C_WrapKey(session, mechanism, wrapping, temporary, output, output_length);
    without_ml_dsa.C_DestroyObject(session, temporary);
    return result;
}

// Reads the forms with the seed, the expanded key or both.
static CK_RV ml_dsa_C_UnwrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, IN(data), TEMPLATE, CK_OBJECT_HANDLE *key) {
    if (!says(template, count, CKA_KEY_TYPE, ML_DSA_KEY)) {
        return without_ml_dsa.C_UnwrapKey(session, mechanism, wrapping, data, data_length, template, count, key);
    }
    const CK_ATTRIBUTE_TYPE components[] = {PARAMETER_SET, SEED, CKA_VALUE};
    for (size_t index = 0; index < sizeof components / sizeof *components; index++) {
        if (attribute_in(template, count, components[index]) != NULL) return CKR_TEMPLATE_INCONSISTENT;
    }
    CK_ATTRIBUTE secret[] = {TEMPORARY_SECRET};
    CK_OBJECT_HANDLE temporary;
    CK_RV result = without_ml_dsa.C_UnwrapKey(
        session, mechanism, wrapping, data, data_length, secret, sizeof secret / sizeof *secret, &temporary);
    if (result != CKR_OK) return result;
    CK_BYTE info[ML_DSA_ROOM] = {0};
    read_stored(session, temporary, CKA_VALUE, info, sizeof info);
    without_ml_dsa.C_DestroyObject(session, temporary);
    int is_long = info[1] == 0x82;
    CK_ULONG set = info[is_long ? LONG_OID_END : SHORT_OID_END] - 16;
    CK_BYTE *form = info + (is_long ? LONG_HEADER : SHORT_HEADER);
    CK_BYTE *seed = *form == 0x80 ? form + 2 : *form == 4 ? form + 4 : *form == 0x30 ? form + 6 : NULL;
    if (set < 1 || set > 3 || seed == NULL) return CKR_WRAPPED_KEY_INVALID;
    return store_ml_dsa(session, template, count, CKO_PRIVATE_KEY, set, seed, key);
}

// Signatures

// Removes the session's operation from the list. The caller frees it or adds it again.
static signing_t *take_signing(S, CK_ATTRIBUTE_TYPE use) {
    pthread_mutex_lock(&signing_lock);
    signing_t **link = &active_signings;
    while (*link != NULL && ((*link)->session != session || (*link)->use != use)) link = &(*link)->next;
    signing_t *operation = *link;
    if (operation != NULL) *link = operation->next;
    pthread_mutex_unlock(&signing_lock);
    return operation;
}

static void keep_signing(signing_t *operation) {
    pthread_mutex_lock(&signing_lock);
    operation->next = active_signings;
    active_signings = operation;
    pthread_mutex_unlock(&signing_lock);
}

static CK_RV begin_signing(S, MECHANISM, KEY, CK_ATTRIBUTE_TYPE use, CK_C_SignInit otherwise) {
    signing_t *operation = take_signing(session, use);
    if (operation != NULL) {
        keep_signing(operation);
        return CKR_OPERATION_ACTIVE;
    }
    if (mechanism == NULL || mechanism->mechanism != ML_DSA_SIGNATURE) return otherwise(session, mechanism, key);
    signing_context_t given = {0, NULL, 0};
    if (mechanism->ulParameterLen == sizeof given) memcpy(&given, mechanism->pParameter, sizeof given);
    else if (mechanism->ulParameterLen != 0) return CKR_MECHANISM_PARAM_INVALID;
    int is_deterministic = given.hedging == DETERMINISTIC_REQUIRED;
    if (given.hedging > DETERMINISTIC_REQUIRED || given.context_length > LONGEST_CONTEXT
        || (is_deterministic && is_always_hedged)) {
        return CKR_MECHANISM_PARAM_INVALID;
    }
    if (!read_stored(session, key, CKA_CLASS, NULL, 0)) return CKR_KEY_HANDLE_INVALID;
    CK_ULONG set = parameter_set_of(session, key);
    if (set == 0) return CKR_KEY_TYPE_INCONSISTENT;
    if (!stores(session, key, use, CK_TRUE)) return CKR_KEY_FUNCTION_NOT_PERMITTED;
    CK_BYTE value[ML_DSA_ROOM], length = given.context_length;
    if (!read_stored(session, key, use == CKA_SIGN ? CKA_BASE : CKA_VALUE, value, sizeof value)) {
        return CKR_KEY_HANDLE_INVALID;
    }
    if (use == CKA_SIGN) public_value(value, set, value);
    CK_ULONG checksum = absorb(absorb(FNV_BASIS, value, ml_dsa_bytes[set].public_key), &length, 1);
    operation = malloc(sizeof *operation);
    if (operation == NULL) return CKR_HOST_MEMORY;
    *operation = (signing_t){
        .session = session, .use = use, .checksum = absorb(checksum, given.context, length),
        .length = ml_dsa_bytes[set].signature, .nonce = is_deterministic ? 0 : random_number(),
    };
    keep_signing(operation);
    return CKR_OK;
}

static CK_RV continue_signing(S, IN(data), CK_ATTRIBUTE_TYPE use, CK_C_SignUpdate otherwise) {
    signing_t *operation = take_signing(session, use);
    if (operation == NULL) return otherwise(session, data, data_length);
    operation->checksum = absorb(operation->checksum, data, data_length);
    keep_signing(operation);
    return CKR_OK;
}

static void compute_signature(const signing_t *operation, IN(data), CK_BYTE *signature) {
    memcpy(signature, &operation->nonce, NONCE_BYTES);
    CK_ULONG checksum = absorb(absorb(operation->checksum, data, data_length), signature, NONCE_BYTES);
    expand(checksum, signature + NONCE_BYTES, operation->length - NONCE_BYTES);
}

// Like NSS, it ends the operation if the buffer is too short, and does not report the length.
static CK_RV end_signing(signing_t *operation, IN(data), OUT(signature)) {
    if (signature == NULL) {
        *signature_length = operation->length;
        keep_signing(operation);
        return CKR_OK;
    }
    int fits = *signature_length >= operation->length;
    if (fits) {
        compute_signature(operation, data, data_length, signature);
        *signature_length = operation->length;
    }
    free(operation);
    return fits ? CKR_OK : CKR_BUFFER_TOO_SMALL;
}

static CK_RV end_verifying(signing_t *operation, IN(data), IN(signature)) {
    CK_RV result = CKR_SIGNATURE_LEN_RANGE;
    if (signature_length == operation->length) {
        CK_BYTE expected[ML_DSA_ROOM];
        memcpy(&operation->nonce, signature, NONCE_BYTES);
        compute_signature(operation, data, data_length, expected);
        result = memcmp(expected, signature, signature_length) == 0 ? CKR_OK : CKR_SIGNATURE_INVALID;
    }
    free(operation);
    return result;
}

static CK_RV ml_dsa_C_SignInit(S, MECHANISM, KEY) {
    return begin_signing(session, mechanism, key, CKA_SIGN, without_ml_dsa.C_SignInit);
}

static CK_RV ml_dsa_C_VerifyInit(S, MECHANISM, KEY) {
    return begin_signing(session, mechanism, key, CKA_VERIFY, without_ml_dsa.C_VerifyInit);
}

static CK_RV ml_dsa_C_SignUpdate(S, IN(data)) {
    return continue_signing(session, data, data_length, CKA_SIGN, without_ml_dsa.C_SignUpdate);
}

static CK_RV ml_dsa_C_VerifyUpdate(S, IN(data)) {
    return continue_signing(session, data, data_length, CKA_VERIFY, without_ml_dsa.C_VerifyUpdate);
}

static CK_RV ml_dsa_C_Sign(S, IN(data), OUT(signature)) {
    signing_t *operation = take_signing(session, CKA_SIGN);
    return operation ? end_signing(operation, data, data_length, signature, signature_length)
                     : without_ml_dsa.C_Sign(session, data, data_length, signature, signature_length);
}

static CK_RV ml_dsa_C_SignFinal(S, OUT(signature)) {
    signing_t *operation = take_signing(session, CKA_SIGN);
    return operation ? end_signing(operation, NULL, 0, signature, signature_length)
                     : without_ml_dsa.C_SignFinal(session, signature, signature_length);
}

static CK_RV ml_dsa_C_Verify(S, IN(data), IN(signature)) {
    signing_t *operation = take_signing(session, CKA_VERIFY);
    return operation ? end_verifying(operation, data, data_length, signature, signature_length)
                     : without_ml_dsa.C_Verify(session, data, data_length, signature, signature_length);
}

static CK_RV ml_dsa_C_VerifyFinal(S, IN(signature)) {
    signing_t *operation = take_signing(session, CKA_VERIFY);
    return operation ? end_verifying(operation, NULL, 0, signature, signature_length)
                     : without_ml_dsa.C_VerifyFinal(session, signature, signature_length);
}

// A new session can get the handle of one that left an operation behind.
static CK_RV ml_dsa_C_OpenSession(
    CK_SLOT_ID slot, CK_FLAGS flags, void *application, CK_NOTIFY notify, CK_SESSION_HANDLE *session) {
    CK_RV result = without_ml_dsa.C_OpenSession(slot, flags, application, notify, session);
    if (result != CKR_OK) return result;
    free(take_signing(*session, CKA_SIGN));
    free(take_signing(*session, CKA_VERIFY));
    return CKR_OK;
}

static CK_RV ml_dsa_C_GetMechanismList(CK_SLOT_ID slot, CK_MECHANISM_TYPE *types, CK_ULONG *count) {
    CK_RV result = without_ml_dsa.C_GetMechanismList(slot, types, count);
    for (CK_ULONG index = 0; result == CKR_OK && types != NULL && index < *count; index++) {
        if (types[index] == CKM_DSA_KEY_PAIR_GEN) types[index] = ML_DSA_GENERATION;
        if (types[index] == CKM_DSA) types[index] = ML_DSA_SIGNATURE;
    }
    return result;
}

static CK_RV ml_dsa_C_GetMechanismInfo(CK_SLOT_ID slot, CK_MECHANISM_TYPE type, CK_MECHANISM_INFO *info) {
    if (type != ML_DSA_GENERATION && type != ML_DSA_SIGNATURE) {
        return without_ml_dsa.C_GetMechanismInfo(slot, type, info);
    }
    CK_FLAGS flags = type == ML_DSA_GENERATION ? CKF_GENERATE_KEY_PAIR : CKF_SIGN | CKF_VERIFY;
    *info = (CK_MECHANISM_INFO){ml_dsa_bytes[1].public_key, ml_dsa_bytes[3].public_key, flags};
    return CKR_OK;
}

static void add_ml_dsa(CK_FUNCTION_LIST *list, int is_hedged) {
    without_ml_dsa = *list;
    is_always_hedged = is_hedged;
#define MODEL(NAME) list->NAME = ml_dsa_##NAME
    MODEL(C_CreateObject);
    MODEL(C_GenerateKeyPair);
    MODEL(C_GetAttributeValue);
    MODEL(C_FindObjectsInit);
    MODEL(C_WrapKey);
    MODEL(C_UnwrapKey);
    MODEL(C_SignInit);
    MODEL(C_Sign);
    MODEL(C_SignUpdate);
    MODEL(C_SignFinal);
    MODEL(C_VerifyInit);
    MODEL(C_Verify);
    MODEL(C_VerifyUpdate);
    MODEL(C_VerifyFinal);
    MODEL(C_OpenSession);
    MODEL(C_GetMechanismList);
    MODEL(C_GetMechanismInfo);
#undef MODEL
}

// Destroying a temporary key needs `listing`, which must be locked before the locks of the layers in between.

static CK_RV locking_C_WrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, KEY, OUT(output)) {
    pthread_mutex_lock(&listing);
    CK_RV result = without_locking.C_WrapKey(session, mechanism, wrapping, key, output, output_length);
    pthread_mutex_unlock(&listing);
    return result;
}

static CK_RV locking_C_UnwrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, IN(data), TEMPLATE, CK_OBJECT_HANDLE *key) {
    pthread_mutex_lock(&listing);
    CK_RV result = without_locking.C_UnwrapKey(session, mechanism, wrapping, data, data_length, template, count, key);
    pthread_mutex_unlock(&listing);
    return result;
}

static void lock_while_wrapping(CK_FUNCTION_LIST *list) {
    without_locking = *list;
    list->C_WrapKey = locking_C_WrapKey;
    list->C_UnwrapKey = locking_C_UnwrapKey;
}
