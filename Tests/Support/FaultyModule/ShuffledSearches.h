// SoftHSM returns search results in a fixed order and fills the caller's array. PKCS#11 promises neither, so this
// layer returns them in random order and in short pages.

enum { LONGEST_PAGE = 3, SEARCH_BATCH = 256 };

typedef struct search {
    struct search *next;
    CK_SESSION_HANDLE session;
    CK_OBJECT_HANDLE *objects;  // the results that the caller has not received yet
    CK_ULONG count;
} search_t;

static CK_FUNCTION_LIST ordered;
static search_t *searches;
static pthread_mutex_t searching = PTHREAD_MUTEX_INITIALIZER;

// The caller holds `searching`.
static search_t **search_link(S) {
    search_t **link = &searches;
    while (*link != NULL && (*link)->session != session) link = &(*link)->next;
    return link;
}

static void forget_search(S) {
    pthread_mutex_lock(&searching);
    search_t **link = search_link(session), *search = *link;
    if (search != NULL) {
        *link = search->next;
        free(search->objects);
        free(search);
    }
    pthread_mutex_unlock(&searching);
}

// A closed session can leave its search behind, and a later session can have its handle.
static CK_RV shuffled_C_FindObjectsInit(S, TEMPLATE) {
    CK_RV result = ordered.C_FindObjectsInit(session, template, count);
    if (result == CKR_OK) forget_search(session);
    return result;
}

static CK_RV shuffled_C_FindObjects(S, CK_OBJECT_HANDLE *objects, CK_ULONG most, CK_ULONG *found) {
    if (objects == NULL || found == NULL) return ordered.C_FindObjects(session, objects, most, found);
    // Every call reaches the real module, which knows whether the session and the search still exist.
    for (;;) {
        CK_OBJECT_HANDLE batch[SEARCH_BATCH];
        CK_ULONG count = 0;
        CK_RV result = ordered.C_FindObjects(session, batch, SEARCH_BATCH, &count);
        if (result != CKR_OK) return result;
        pthread_mutex_lock(&searching);
        search_t **link = search_link(session);
        if (*link == NULL) *link = calloc(1, sizeof **link);
        search_t *search = *link;
        if (search == NULL) abort();
        search->session = session;
        if (count == 0) {
            CK_ULONG page = 1 + random_number() % LONGEST_PAGE;
            for (*found = 0; *found < page && *found < most && search->count > 0; ++*found) {
                CK_OBJECT_HANDLE *chosen = &search->objects[random_number() % search->count];
                objects[*found] = *chosen;
                *chosen = search->objects[--search->count];
            }
            pthread_mutex_unlock(&searching);
            return CKR_OK;
        }
        search->objects = reallocarray(search->objects, search->count + count, sizeof *batch);
        if (search->objects == NULL) abort();
        memcpy(search->objects + search->count, batch, count * sizeof *batch);
        search->count += count;
        pthread_mutex_unlock(&searching);
    }
}

static CK_RV shuffled_C_FindObjectsFinal(S) {
    forget_search(session);
    return ordered.C_FindObjectsFinal(session);
}

static void shuffle_searches(CK_FUNCTION_LIST *list) {
    ordered = *list;
    list->C_FindObjectsInit = shuffled_C_FindObjectsInit;
    list->C_FindObjects = shuffled_C_FindObjects;
    list->C_FindObjectsFinal = shuffled_C_FindObjectsFinal;
}
