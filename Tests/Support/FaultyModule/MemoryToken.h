// A token for benchmarks with many keys. SoftHSM decrypts every object for each search, so this layer keeps token
// objects as session objects of a private session and answers searches for them from its own index. They last as long
// as the process. The caller holds the listing lock for all calls but C_FindObjects, C_FindObjectsFinal and
// C_GetAttributeValue.

enum { STORED_OBJECTS = 32768, NAME_BYTES = 64, INDEXED = 3 };
static const CK_ATTRIBUTE_TYPE indexed_types[INDEXED] = {CKA_ID, CKA_LABEL, CKA_CLASS};

typedef struct {
    CK_OBJECT_HANDLE handle;
    CK_ULONG lengths[INDEXED];
    CK_BYTE values[INDEXED][NAME_BYTES];
} stored_t;

static CK_FUNCTION_LIST backing;
static CK_SESSION_HANDLE keeper;
static stored_t stored[STORED_OBJECTS];
static CK_ULONG stored_count;
// The same handles as a search tree with its own lock, because C_GetAttributeValue follows every use of a key.
static void *stored_handles;
static pthread_rwlock_t stored_handles_lock = PTHREAD_RWLOCK_INITIALIZER;
// The thread's search in the index; no handles if the real module is searching.
static _Thread_local struct { CK_OBJECT_HANDLE *handles; CK_ULONG count, next; } matches;

static int compare_handles(const void *one, const void *other) {
    return ((CK_OBJECT_HANDLE)one > (CK_OBJECT_HANDLE)other) - ((CK_OBJECT_HANDLE)one < (CK_OBJECT_HANDLE)other);
}

// Turns the template of a token object into that of a session object, and returns the session to create it in.
static CK_SESSION_HANDLE divert(S, TEMPLATE) {
    static CK_BBOOL no = CK_FALSE;
    if (!says(template, count, CKA_TOKEN, CK_TRUE)) return session;
    attribute_in(template, count, CKA_TOKEN)->pValue = &no;
    CK_SESSION_INFO info;
    if (keeper == 0 && backing.C_GetSessionInfo(session, &info) == CKR_OK) {
        backing.C_OpenSession(info.slotID, CKF_SERIAL_SESSION | CKF_RW_SESSION, NULL, NULL, &keeper);
    }
    return keeper;
}

static CK_RV add_to_index(S, CK_RV result, const CK_OBJECT_HANDLE *object) {
    if (result != CKR_OK || session != keeper) return result;
    if (stored_count == STORED_OBJECTS) return CKR_DEVICE_MEMORY;
    stored_t *entry = &stored[stored_count++];
    entry->handle = *object;
    pthread_rwlock_wrlock(&stored_handles_lock);
    tsearch((void *)*object, &stored_handles, compare_handles);
    pthread_rwlock_unlock(&stored_handles_lock);
    for (int index = 0; index < INDEXED; index++) {
        CK_ATTRIBUTE query = {indexed_types[index], entry->values[index], NAME_BYTES};
        backing.C_GetAttributeValue(session, *object, &query, 1);
        entry->lengths[index] = query.ulValueLen;
    }
    return CKR_OK;
}

static CK_RV memory_C_CreateObject(S, TEMPLATE, CK_OBJECT_HANDLE *object) {
    session = divert(session, template, count);
    return add_to_index(session, backing.C_CreateObject(session, template, count, object), object);
}

static CK_RV memory_C_GenerateKey(S, MECHANISM, TEMPLATE, CK_OBJECT_HANDLE *key) {
    session = divert(session, template, count);
    return add_to_index(session, backing.C_GenerateKey(session, mechanism, template, count, key), key);
}

static CK_RV memory_C_GenerateKeyPair(
    S, MECHANISM, TEMPLATE, CK_ATTRIBUTE *other, CK_ULONG others, CK_OBJECT_HANDLE *one, CK_OBJECT_HANDLE *two) {
    session = divert(divert(session, template, count), other, others);
    CK_RV result = backing.C_GenerateKeyPair(session, mechanism, template, count, other, others, one, two);
    return add_to_index(session, add_to_index(session, result, one), two);
}

static CK_RV memory_C_UnwrapKey(S, MECHANISM, CK_OBJECT_HANDLE wrapping, IN(data), TEMPLATE, CK_OBJECT_HANDLE *key) {
    session = divert(session, template, count);
    CK_RV result = backing.C_UnwrapKey(session, mechanism, wrapping, data, data_length, template, count, key);
    return add_to_index(session, result, key);
}

static CK_RV memory_C_DestroyObject(S, KEY) {
    for (CK_ULONG index = 0; index < stored_count; index++) {
        if (stored[index].handle == key) stored[index] = stored[--stored_count];
    }
    CK_RV result = backing.C_DestroyObject(session, key);
    pthread_rwlock_wrlock(&stored_handles_lock);
    tdelete((void *)key, &stored_handles, compare_handles);
    pthread_rwlock_unlock(&stored_handles_lock);
    return result;
}

static CK_RV memory_C_GetAttributeValue(S, KEY, TEMPLATE) {
    CK_RV result = backing.C_GetAttributeValue(session, key, template, count);
    int has_values = result == CKR_OK || result == CKR_ATTRIBUTE_SENSITIVE || result == CKR_ATTRIBUTE_TYPE_INVALID
        || result == CKR_BUFFER_TOO_SMALL;
    CK_ATTRIBUTE *flag = has_values ? attribute_in(template, count, CKA_TOKEN) : NULL;
    if (flag == NULL || flag->pValue == NULL || flag->ulValueLen != sizeof(CK_BBOOL)) return result;
    pthread_rwlock_rdlock(&stored_handles_lock);
    if (tfind((void *)key, &stored_handles, compare_handles) != NULL) *(CK_BBOOL *)flag->pValue = CK_TRUE;
    pthread_rwlock_unlock(&stored_handles_lock);
    return result;
}

static int is_match(const stored_t *entry, int index, const CK_ATTRIBUTE *wanted) {
    return wanted == NULL || (wanted->ulValueLen == entry->lengths[index]
        && memcmp(wanted->pValue, entry->values[index], wanted->ulValueLen) == 0);
}

// No other process can reach these objects, so a file asks for one to be deleted by label.
static void lose_requested_object(void) {
    char label[NAME_BYTES];
    const char *path = getenv("FAULTY_MODULE_IN_MEMORY");
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return;
    ssize_t length = read(file, label, sizeof label);
    close(file);
    if (length <= 0) return;
    unlink(path);
    const CK_ATTRIBUTE wanted = {CKA_LABEL, label, (CK_ULONG)length};
    for (CK_ULONG index = stored_count; index-- > 0;) {
        if (is_match(&stored[index], 1, &wanted)) memory_C_DestroyObject(keeper, stored[index].handle);
    }
}

static CK_RV memory_C_FindObjectsInit(S, TEMPLATE) {
    if (!says(template, count, CKA_TOKEN, CK_TRUE)) return backing.C_FindObjectsInit(session, template, count);
    lose_requested_object();
    matches.handles = malloc((stored_count + 1) * sizeof *matches.handles);
    if (matches.handles == NULL) return CKR_HOST_MEMORY;
    matches.count = matches.next = 0;
    const CK_ATTRIBUTE *wanted[INDEXED];
    for (int index = 0; index < INDEXED; index++) wanted[index] = attribute_in(template, count, indexed_types[index]);
    for (const stored_t *entry = stored; entry < stored + stored_count; entry++) {
        int index = 0;
        while (index < INDEXED && is_match(entry, index, wanted[index])) index++;
        if (index == INDEXED) matches.handles[matches.count++] = entry->handle;
    }
    return CKR_OK;
}

static CK_RV memory_C_FindObjects(S, CK_OBJECT_HANDLE *objects, CK_ULONG most, CK_ULONG *found) {
    if (matches.handles == NULL) return backing.C_FindObjects(session, objects, most, found);
    for (*found = 0; *found < most && matches.next < matches.count; ++*found) {
        objects[*found] = matches.handles[matches.next++];
    }
    return CKR_OK;
}

static CK_RV memory_C_FindObjectsFinal(S) {
    if (matches.handles == NULL) return backing.C_FindObjectsFinal(session);
    free(matches.handles);
    matches.handles = NULL;
    return CKR_OK;
}

static void keep_objects_in_memory(CK_FUNCTION_LIST *list) {
    backing = *list;
    list->C_CreateObject = memory_C_CreateObject;
    list->C_GenerateKey = memory_C_GenerateKey;
    list->C_GenerateKeyPair = memory_C_GenerateKeyPair;
    list->C_UnwrapKey = memory_C_UnwrapKey;
    list->C_DestroyObject = memory_C_DestroyObject;
    list->C_GetAttributeValue = memory_C_GetAttributeValue;
    list->C_FindObjectsInit = memory_C_FindObjectsInit;
    list->C_FindObjects = memory_C_FindObjects;
    list->C_FindObjectsFinal = memory_C_FindObjectsFinal;
}
