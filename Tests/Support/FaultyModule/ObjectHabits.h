// Models modules that treat objects differently from SoftHSM: their defaults, their lifetime, who sees them, and how
// their attributes are read. This layer lies above ReusedHandles.h, which would take a hidden object for a lost one.

enum { OWNERS = 1 << 16, ADDED_ATTRIBUTES = 10 };

static CK_FUNCTION_LIST ordinary;

// The session that created each object. An entry is replaced when another object is created with its number.
static atomic_ulong owners[OWNERS];

static CK_RV note_owner(S, KEY) {
    atomic_store(&owners[key % OWNERS], session);
    return CKR_OK;
}

static CK_RV check_visible(S, KEY) {
    if (!enforces(SESSION_LOCAL_OBJECTS) || atomic_load(&owners[key % OWNERS]) == session) return CKR_OK;
    CK_BBOOL is_token_object = CK_TRUE;
    CK_ATTRIBUTE query = {CKA_TOKEN, &is_token_object, sizeof is_token_object};
    ordinary.C_GetAttributeValue(session, key, &query, 1);
    return is_token_object ? CKR_OK : CKR_OBJECT_HANDLE_INVALID;
}

typedef struct { CK_ATTRIBUTE attributes[MOST_ATTRIBUTES + ADDED_ATTRIBUTES]; } template_space_t;

// Each is the opposite of SoftHSM's default.
static const struct { CK_ATTRIBUTE_TYPE type; CK_BBOOL value; CK_OBJECT_CLASS half; } other_defaults[] = {
    {CKA_SENSITIVE, CK_TRUE, CKO_PRIVATE_KEY}, {CKA_EXTRACTABLE, CK_TRUE, CKO_PRIVATE_KEY},
    {CKA_DERIVE, CK_TRUE, CKO_PRIVATE_KEY}, {CKA_DECRYPT, CK_FALSE, CKO_PRIVATE_KEY},
    {CKA_SIGN, CK_FALSE, CKO_PRIVATE_KEY}, {CKA_UNWRAP, CK_FALSE, CKO_PRIVATE_KEY},
    {CKA_ENCRYPT, CK_FALSE, CKO_PUBLIC_KEY}, {CKA_VERIFY, CK_FALSE, CKO_PUBLIC_KEY},
    {CKA_WRAP, CK_FALSE, CKO_PUBLIC_KEY},
};

// Returns the template that the real module gets, and updates `count`. `class` applies if the template names none.
static CK_ATTRIBUTE *adjusted(
    CK_ATTRIBUTE *template, CK_ULONG *count, CK_OBJECT_CLASS class, int is_generated, template_space_t *space) {
    static CK_BBOOL flags[] = {CK_FALSE, CK_TRUE};
    if (template == NULL || *count > MOST_ATTRIBUTES) return template;
    // SoftHSM rejects CKA_TRUSTED from a user, but would leave a token object behind.
    int stores = is_generated && enforces(ALWAYS_TOKEN) && !says(template, *count, CKA_TRUSTED, CK_TRUE);
    if (!stores && !enforces(OTHER_DEFAULTS) && !enforces(NO_WRAP_DECRYPT)) return template;
    const CK_ATTRIBUTE *named = attribute_in(template, *count, CKA_CLASS);
    if (named != NULL && named->pValue != NULL && named->ulValueLen == sizeof class) {
        memcpy(&class, named->pValue, sizeof class);
    }
    CK_ATTRIBUTE *all = memcpy(space->attributes, template, *count * sizeof *template);
    if (stores) {
        CK_ATTRIBUTE *token = attribute_in(all, *count, CKA_TOKEN) ?: &all[(*count)++];
        *token = (CK_ATTRIBUTE){CKA_TOKEN, &flags[CK_TRUE], 1};
    }
    if (enforces(NO_WRAP_DECRYPT) && class == CKO_SECRET_KEY) {
        CK_ATTRIBUTE denied = {says(all, *count, CKA_WRAP, CK_TRUE) ? CKA_DECRYPT : CKA_WRAP, &flags[CK_FALSE], 1};
        if (attribute_in(all, *count, denied.type) == NULL) all[(*count)++] = denied;
    }
    if (!enforces(OTHER_DEFAULTS)) return all;
    for (size_t index = 0; index < sizeof other_defaults / sizeof *other_defaults; index++) {
        CK_ATTRIBUTE added = {other_defaults[index].type, &flags[other_defaults[index].value], 1};
        int applies = class == CKO_SECRET_KEY || class == other_defaults[index].half;
        if (applies && attribute_in(all, *count, added.type) == NULL) all[(*count)++] = added;
    }
    return all;
}

static CK_RV habit_C_CreateObject(S, TEMPLATE, CK_OBJECT_HANDLE *key) {
    template_space_t space;
    template = adjusted(template, &count, CKO_DATA, 0, &space);
    return ordinary.C_CreateObject(session, template, count, key) ?: note_owner(session, *key);
}

static CK_RV habit_C_CopyObject(S, KEY, TEMPLATE, CK_OBJECT_HANDLE *copy) {
    return check_visible(session, key) ?: ordinary.C_CopyObject(session, key, template, count, copy)
        ?: note_owner(session, *copy);
}

static CK_RV habit_C_GenerateKey(S, MECHANISM, TEMPLATE, CK_OBJECT_HANDLE *key) {
    template_space_t space;
    template = adjusted(template, &count, CKO_SECRET_KEY, 1, &space);
    return ordinary.C_GenerateKey(session, mechanism, template, count, key) ?: note_owner(session, *key);
}

static CK_RV habit_C_GenerateKeyPair(
    S, MECHANISM, TEMPLATE, CK_ATTRIBUTE *other, CK_ULONG others, CK_OBJECT_HANDLE *one, CK_OBJECT_HANDLE *two) {
    template_space_t space, other_space;
    template = adjusted(template, &count, CKO_PUBLIC_KEY, 1, &space);
    other = adjusted(other, &others, CKO_PRIVATE_KEY, 1, &other_space);
    return ordinary.C_GenerateKeyPair(session, mechanism, template, count, other, others, one, two)
        ?: note_owner(session, *one) ?: note_owner(session, *two);
}

static CK_RV habit_C_UnwrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, IN(data), TEMPLATE, CK_OBJECT_HANDLE *key) {
    template_space_t space;
    template = adjusted(template, &count, CKO_SECRET_KEY, 0, &space);
    return check_visible(session, wrapping)
        ?: ordinary.C_UnwrapKey(session, mechanism, wrapping, data, data_length, template, count, key)
        ?: note_owner(session, *key);
}

static CK_RV habit_C_DeriveKey(S, MECHANISM, CK_OBJECT_HANDLE base, TEMPLATE, CK_OBJECT_HANDLE *key) {
    template_space_t space;
    template = adjusted(template, &count, CKO_SECRET_KEY, 0, &space);
    return check_visible(session, base) ?: ordinary.C_DeriveKey(session, mechanism, base, template, count, key)
        ?: note_owner(session, *key);
}

static CK_RV habit_C_WrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, KEY, OUT(output)) {
    return check_visible(session, wrapping) ?: check_visible(session, key)
        ?: ordinary.C_WrapKey(session, mechanism, wrapping, key, output, output_length);
}

// wolfPKCS11 returns its internal code, -1, which is no PKCS#11 return value.
static CK_RV check_attributes_exist(S, KEY, TEMPLATE) {
    for (CK_ULONG index = 0; enforces(STRICT_ATTRIBUTES) && template != NULL && index < count; index++) {
        CK_ATTRIBUTE query = {template[index].type, NULL, 0};
        if (ordinary.C_GetAttributeValue(session, key, &query, 1) == CKR_ATTRIBUTE_TYPE_INVALID) return (CK_RV)-1;
    }
    return CKR_OK;
}

static CK_RV habit_C_GetAttributeValue(S, KEY, TEMPLATE) {
    CK_ATTRIBUTE *check = enforces(NO_CHECK_VALUE) ? attribute_in(template, count, CKA_CHECK_VALUE) : NULL;
    // The real module treats an unknown type as it would treat a missing attribute.
    if (check != NULL) check->type = CKA_VENDOR_DEFINED;
    CK_RV result = check_visible(session, key) ?: check_attributes_exist(session, key, template, count)
        ?: ordinary.C_GetAttributeValue(session, key, template, count);
    if (check != NULL) check->type = CKA_CHECK_VALUE;
    return result;
}

// An empty page would end the caller's search, so pages of hidden objects are skipped.
static CK_RV habit_C_FindObjects(S, CK_OBJECT_HANDLE *objects, CK_ULONG most, CK_ULONG *found) {
    for (;;) {
        CK_RV result = ordinary.C_FindObjects(session, objects, most, found);
        if (result != CKR_OK || *found == 0) return result;
        for (CK_ULONG index = *found; index-- > 0;) {
            if (check_visible(session, objects[index]) != CKR_OK) objects[index] = objects[--*found];
        }
        if (*found > 0) return CKR_OK;
    }
}

#define IF_VISIBLE(NAME, PARAMETERS, ARGUMENTS) \
    static CK_RV habit_##NAME PARAMETERS { return check_visible(session, key) ?: ordinary.NAME ARGUMENTS; }
IF_VISIBLE(C_EncryptInit, (S, MECHANISM, KEY), (session, mechanism, key))
IF_VISIBLE(C_DecryptInit, (S, MECHANISM, KEY), (session, mechanism, key))
IF_VISIBLE(C_SignInit, (S, MECHANISM, KEY), (session, mechanism, key))
IF_VISIBLE(C_VerifyInit, (S, MECHANISM, KEY), (session, mechanism, key))
IF_VISIBLE(C_SetAttributeValue, (S, KEY, TEMPLATE), (session, key, template, count))
IF_VISIBLE(C_DestroyObject, (S, KEY), (session, key))
IF_VISIBLE(C_DigestKey, (S, KEY), (session, key))

// Publishes the class, key type and label of all session objects, which no other process can see.
static void list_session_objects(S) {
    CK_SESSION_INFO info;
    CK_SESSION_HANDLE own;
    if (ordinary.C_GetSessionInfo(session, &info) != CKR_OK
        || unrestricted.C_OpenSession(info.slotID, CKF_SERIAL_SESSION, NULL, NULL, &own) != CKR_OK) {
        return;
    }
    CK_BBOOL no = CK_FALSE;
    CK_ATTRIBUTE query = {CKA_TOKEN, &no, sizeof no};
    CK_OBJECT_HANDLE object;
    CK_ULONG found = 0;
    char *text;
    size_t length;
    FILE *lines = open_memstream(&text, &length);
    if (lines == NULL) abort();
    pthread_mutex_lock(&listing);
    CK_RV result = unrestricted.C_FindObjectsInit(own, &query, 1);
    while (unrestricted.C_FindObjects(own, &object, 1, &found) == CKR_OK && found > 0) {
        CK_ULONG class = 0, type = 0;
        char label[64] = "";
        CK_ATTRIBUTE shown[] = {
            {CKA_CLASS, &class, sizeof class}, {CKA_KEY_TYPE, &type, sizeof type}, {CKA_LABEL, label, sizeof label - 1},
        };
        unrestricted.C_GetAttributeValue(own, object, shown, 3);
        fprintf(lines, "class %lu, type 0x%lX, label '%s'\n", class, type, label);
    }
    unrestricted.C_CloseSession(own);
    pthread_mutex_unlock(&listing);
    fclose(lines);
    if (result == CKR_OK) publish("census", text);
    free(text);
}

static void add_object_habits(CK_FUNCTION_LIST *list) {
    ordinary = *list;
#define HABIT(NAME) list->NAME = habit_##NAME
    HABIT(C_CreateObject);
    HABIT(C_CopyObject);
    HABIT(C_GenerateKey);
    HABIT(C_GenerateKeyPair);
    HABIT(C_UnwrapKey);
    HABIT(C_DeriveKey);
    HABIT(C_WrapKey);
    HABIT(C_GetAttributeValue);
    HABIT(C_FindObjects);
    HABIT(C_EncryptInit);
    HABIT(C_DecryptInit);
    HABIT(C_SignInit);
    HABIT(C_VerifyInit);
    HABIT(C_SetAttributeValue);
    HABIT(C_DestroyObject);
    HABIT(C_DigestKey);
}
