/* What a card management system on Windows does with the provider, and what none should do. Ends with 0 when all went well.

   usage: PIN=... client MODULE steps              the steps of a CMS, then the library unloaded and loaded again
          PIN=... client MODULE load SECONDS       8 threads sign, encrypt and derive; every call has to work
          PIN=... client MODULE hostile SEED CALLS every function with wrong arguments; none may end the process
          PIN=... client MODULE distorted SECONDS  the usual calls, whatever comes of them: Tests/windows/distort is in between */

#include <windows.h>
#include <p11-kit/pkcs11.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define NEED(call) need(call, #call)

static CK_FUNCTION_LIST *f;
static CK_SLOT_ID slot;
static CK_BBOOL yes = 1, no = 0;
static CK_OBJECT_CLASS secretKey = CKO_SECRET_KEY;

static void need(CK_RV value, const char *what) {
    if (value == CKR_OK) return;
    fprintf(stderr, "0x%lx: %.100s\n", value, what);
    exit(1);
}
static void check(int isTrue, const char *what) {
    if (isTrue) return;
    fprintf(stderr, "not so: %s\n", what);
    exit(1);
}

static HMODULE load(const char *path) {
    HMODULE module = LoadLibraryA(path);
    check(module != NULL, "the library can be loaded");
    CK_C_GetFunctionList list = (CK_C_GetFunctionList)(void *)GetProcAddress(module, "C_GetFunctionList");
    NEED(list(&f));
    CK_C_INITIALIZE_ARGS arguments = {.flags = CKF_OS_LOCKING_OK};
    NEED(f->C_Initialize(&arguments));
    return module;
}

static CK_SESSION_HANDLE openSession(void) {
    CK_SESSION_HANDLE session;
    NEED(f->C_OpenSession(slot, CKF_SERIAL_SESSION | CKF_RW_SESSION, NULL, NULL, &session));
    return session;
}

static CK_SESSION_HANDLE logIn(void) {
    CK_SLOT_ID slots[8];
    CK_ULONG count = COUNT(slots);
    NEED(f->C_GetSlotList(CK_TRUE, slots, &count));
    check(count == (getenv("HSMCLUSTER_TEST_PARTITION") ? 2 : 1), "there is one slot for each partition");
    slot = slots[count - 1];
    CK_SESSION_HANDLE session = openSession();
    NEED(f->C_Login(session, CKU_USER, (CK_BYTE *)getenv("PIN"), (CK_ULONG)strlen(getenv("PIN"))));
    return session;
}

/* The key with a label; 0 when there is none. */
static CK_OBJECT_HANDLE find(CK_SESSION_HANDLE session, const char *label) {
    CK_ATTRIBUTE template[] = {{CKA_CLASS, &secretKey, sizeof secretKey}, {CKA_LABEL, (void *)label, (CK_ULONG)strlen(label)}};
    CK_OBJECT_HANDLE keys[2];
    CK_ULONG count = 0;
    NEED(f->C_FindObjectsInit(session, template, 2));
    NEED(f->C_FindObjects(session, keys, 2, &count));
    NEED(f->C_FindObjectsFinal(session));
    check(count < 2, "a label names one key");
    return count == 1 ? keys[0] : 0;
}

/* The highest number after "CMS MK ". */
static int lastNumber(CK_SESSION_HANDLE session) {
    CK_ATTRIBUTE template[] = {{CKA_CLASS, &secretKey, sizeof secretKey}};
    static CK_OBJECT_HANDLE keys[4096];
    CK_ULONG count = 0;
    int last = 0;
    NEED(f->C_FindObjectsInit(session, template, 1));
    NEED(f->C_FindObjects(session, keys, COUNT(keys), &count));
    NEED(f->C_FindObjectsFinal(session));
    for (CK_ULONG index = 0; index < count; index++) {
        char label[80] = "";
        CK_ATTRIBUTE read = {CKA_LABEL, label, sizeof label - 1};
        int number;
        NEED(f->C_GetAttributeValue(session, keys[index], &read, 1));
        if (sscanf(label, "CMS MK %d", &number) == 1 && number > last) last = number;
    }
    return last;
}

static const CK_BYTE block[16] = {0x00, 0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, 0x88, 0x99, 0xaa, 0xbb, 0xcc, 0xdd, 0xee, 0xff};

struct kind {
    const char *name;
    CK_MECHANISM_TYPE generation, codebook, mac, derivation;
    CK_KEY_TYPE type;
    CK_ULONG length;
};
static const struct kind kinds[] = {
    {"AES128", CKM_AES_KEY_GEN, CKM_AES_ECB, CKM_AES_CMAC, CKM_AES_ECB_ENCRYPT_DATA, CKK_AES, 16},
    {"AES256", CKM_AES_KEY_GEN, CKM_AES_ECB, CKM_AES_CMAC, CKM_AES_ECB_ENCRYPT_DATA, CKK_AES, 32},
    {"DES-EDE3", CKM_DES3_KEY_GEN, CKM_DES3_ECB, CKM_DES3_CMAC, CKM_DES3_ECB_ENCRYPT_DATA, CKK_DES3, 24},
};

/* A card's key by encryption, and again by derivation; and a MAC. The first call that fails is the result. */
static CK_RV useKey(CK_SESSION_HANDLE session, CK_OBJECT_HANDLE key, const struct kind *kind, CK_BYTE cardKey[16]) {
    CK_MECHANISM codebook = {kind->codebook, NULL, 0}, mac = {kind->mac, NULL, 0};
    CK_KEY_DERIVATION_STRING_DATA data = {(CK_BYTE *)block, sizeof block};
    CK_MECHANISM derivation = {kind->derivation, &data, sizeof data};
    CK_BYTE value[16], signature[16];
    CK_ULONG length = 16, macLength = sizeof signature;
    CK_KEY_TYPE generic = CKK_GENERIC_SECRET;
    CK_OBJECT_HANDLE derived;
    CK_ATTRIBUTE template[] = {
        {CKA_CLASS, &secretKey, sizeof secretKey}, {CKA_KEY_TYPE, &generic, sizeof generic}, {CKA_VALUE_LEN, &length, sizeof length},
        {CKA_TOKEN, &no, 1}, {CKA_SENSITIVE, &no, 1}, {CKA_EXTRACTABLE, &yes, 1},
    };
    CK_ATTRIBUTE read = {CKA_VALUE, value, sizeof value};
    CK_ULONG room = 16;
    CK_RV result = f->C_EncryptInit(session, &codebook, key);
    if (!result) result = f->C_Encrypt(session, (CK_BYTE *)block, sizeof block, cardKey, &room);
    if (!result) result = f->C_SignInit(session, &mac, key);
    if (!result) result = f->C_Sign(session, (CK_BYTE *)block, sizeof block, signature, &macLength);
    if (!result) result = f->C_DeriveKey(session, &derivation, key, template, COUNT(template), &derived);
    if (!result) result = f->C_GetAttributeValue(session, derived, &read, 1);
    if (!result) result = f->C_DestroyObject(session, derived);
    if (!result && memcmp(value, cardKey, 16) != 0) {
        fputs("derivation and encryption give different keys\n", stderr);
        return CKR_GENERAL_ERROR;
    }
    return result;
}

static void steps(const char *path) {
    HMODULE module = load(path);
    CK_SESSION_HANDLE session = logIn();
    CK_BYTE cardKey[16], fips[32];
    int number = lastNumber(session);
    check(number > 0, "the cluster's first key, CMS MK NUMBER, is there");

    /* A key copied in: FIPS 197, appendix C.3. */
    CK_KEY_TYPE aes = CKK_AES;
    for (int index = 0; index < 32; index++) fips[index] = (CK_BYTE)index;
    CK_ATTRIBUTE copied[] = {
        {CKA_CLASS, &secretKey, sizeof secretKey}, {CKA_KEY_TYPE, &aes, sizeof aes}, {CKA_TOKEN, &yes, 1}, {CKA_LABEL, "CMS MK 01", 9},
        {CKA_VALUE, fips, 32}, {CKA_ENCRYPT, &yes, 1}, {CKA_SIGN, &yes, 1}, {CKA_DERIVE, &yes, 1}, {CKA_EXTRACTABLE, &no, 1},
        {CKA_ID, "01", 2},
    };
    CK_OBJECT_HANDLE key = find(session, "CMS MK 01");
    if (key == 0) NEED(f->C_CreateObject(session, copied, COUNT(copied), &key));
    NEED(useKey(session, key, &kinds[1], cardKey));
    check(memcmp(cardKey, "\x8e\xa2\xb7\xca\x51\x67\x45\xbf\xea\xfc\x49\x90\x4b\x49\x60\x89", 16) == 0, "the copied key is the standard's");

    for (size_t index = 0; index < COUNT(kinds); index++) {
        const struct kind *kind = &kinds[index];
        char label[32];
        CK_MECHANISM generation = {kind->generation, NULL, 0};
        CK_ULONG length = kind->length;
        int size = snprintf(label, sizeof label, "CMS MK %d", number + 1 + (int)index);
        CK_ATTRIBUTE template[] = {
            {CKA_CLASS, &secretKey, sizeof secretKey}, {CKA_TOKEN, &yes, 1}, {CKA_LABEL, label, (CK_ULONG)size},
            {CKA_SENSITIVE, &yes, 1}, {CKA_EXTRACTABLE, &no, 1}, {CKA_ENCRYPT, &yes, 1}, {CKA_SIGN, &yes, 1}, {CKA_DERIVE, &yes, 1},
            {CKA_ID, label + 7, (CK_ULONG)size - 7}, {CKA_VALUE_LEN, &length, sizeof length},
        };
        NEED(f->C_GenerateKey(session, &generation, template, COUNT(template) - (kind->type == CKK_DES3), &key));
        check(find(session, label) == key, "a new key is found under its label");
        CK_KEY_TYPE type;
        CK_ATTRIBUTE read = {CKA_KEY_TYPE, &type, sizeof type};
        NEED(f->C_GetAttributeValue(session, key, &read, 1));
        check(type == kind->type && read.ulValueLen == sizeof type, "a new key has its type");
        NEED(useKey(session, key, kind, cardKey));
        printf("%s: %s\n", kind->name, label);
    }

    /* Objects beside the master keys have numbers beyond 32 bits. */
    CK_OBJECT_CLASS data = CKO_DATA;
    CK_ATTRIBUTE note[] = {{CKA_CLASS, &data, sizeof data}, {CKA_TOKEN, &yes, 1}, {CKA_LABEL, "Note", 4}, {CKA_VALUE, "text", 4}};
    char text[8];
    CK_ATTRIBUTE read = {CKA_VALUE, text, sizeof text};
    NEED(f->C_CreateObject(session, note, COUNT(note), &key));
    NEED(f->C_GetAttributeValue(session, key, &read, 1));
    check(read.ulValueLen == 4 && memcmp(text, "text", 4) == 0, "a data object can be read");
    NEED(f->C_DestroyObject(session, key));
    check(f->C_GetAttributeValue(session, key, &read, 1) == CKR_OBJECT_HANDLE_INVALID, "a destroyed object is gone");

    NEED(f->C_Logout(session));
    NEED(f->C_Finalize(NULL));
    for (int round = 0; round < 5; round++) {
        check(FreeLibrary(module), "the library can be unloaded");
        module = load(path);
        session = logIn();
        key = find(session, "CMS MK 01");
        NEED(useKey(session, key, &kinds[1], cardKey));
        NEED(f->C_Finalize(NULL));
    }
    puts("all steps done");
}

static volatile LONG calls, failed, longest;
static DWORD end;

static DWORD WINAPI work(void *argument) {
    (void)argument;
    CK_SESSION_HANDLE session = openSession();
    CK_OBJECT_HANDLE key = find(session, "CMS MK 01");
    CK_BYTE expected[16], cardKey[16];
    NEED(useKey(session, key, &kinds[1], expected));
    while ((LONG)(end - GetTickCount()) > 0) {
        DWORD begin = GetTickCount();
        CK_RV result = useKey(session, key, &kinds[1], cardKey);
        LONG time = (LONG)(GetTickCount() - begin);
        if (result != CKR_OK) {
            fprintf(stderr, "0x%lx after %ld ms\n", result, time);
            InterlockedIncrement(&failed);
        } else {
            check(memcmp(cardKey, expected, 16) == 0, "a key gives the same every time");
        }
        InterlockedAdd(&calls, 7);
        if (time > longest) longest = time;
    }
    NEED(f->C_CloseSession(session));
    return 0;
}

static void loadTest(const char *path, int seconds) {
    HANDLE threads[8];
    load(path);
    logIn();
    end = GetTickCount() + (DWORD)seconds * 1000;
    for (size_t index = 0; index < COUNT(threads); index++) threads[index] = CreateThread(NULL, 0, work, NULL, 0, NULL);
    WaitForMultipleObjects(COUNT(threads), threads, TRUE, INFINITE);
    printf("%ld calls, %ld failed; the slowest seven took %ld ms\n", calls, failed, longest);
    NEED(f->C_Finalize(NULL));
    check(failed == 0, "no call fails");
}

static unsigned long long state;
static unsigned dice(unsigned sides) {
    state = state * 6364136223846793005ull + 1442695040888963407ull;
    return (unsigned)(state >> 33) % sides;
}

/* Wrong numbers where a number is wanted; pointers always point to memory with as much room as they claim, or are null. */
static CK_BYTE memory[1 << 16], parameter[64];
static CK_ATTRIBUTE template[16];
static CK_ULONG length, number;
static CK_SESSION_HANDLE sessions[4];
static CK_OBJECT_HANDLE objects[4];

static CK_ULONG odd(void) {
    static const CK_ULONG numbers[] = {0, 1, 2, 5, 8, 16, 0x7fffffff, 0x80000000, 0x80000001, 0x40000000, 0x40000001, 0xfffffffe, 0xffffffff};
    return numbers[dice(COUNT(numbers))];
}
static CK_SESSION_HANDLE session(void) { return dice(10) ? sessions[dice(4)] : odd(); }
static CK_OBJECT_HANDLE object(void) { return dice(5) ? objects[dice(4)] : odd(); }
static CK_BYTE *bytes(void) { return dice(10) ? memory : NULL; }
static CK_ULONG size(void) { return dice(10) ? dice(4096) : odd(); }
static CK_ULONG *room(CK_BYTE *output) {
    length = output ? dice(sizeof memory) : odd();
    return dice(20) ? &length : NULL;
}

/* Mechanisms with the fields of their parameters: p a pointer, l the length of what one points to, n another number. */
static const struct { CK_MECHANISM_TYPE type; const char *fields; } mechanisms[] = {
    {CKM_RSA_PKCS, ""}, {CKM_RSA_PKCS_OAEP, "nnnpl"}, {CKM_RSA_PKCS_PSS, "nnn"}, {CKM_SHA256, ""}, {CKM_SHA256_HMAC_GENERAL, "n"},
    {CKM_CONCATENATE_BASE_AND_KEY, "n"}, {CKM_AES_KEY_GEN, ""}, {CKM_AES_ECB, ""}, {CKM_AES_CBC, "nnnn"}, {CKM_AES_CBC_PAD, "nnnn"},
    {CKM_AES_CTR, "nnnnn"}, {CKM_AES_GCM, "plnpln"}, {CKM_AES_CCM, "nplpln"}, {CKM_AES_CMAC, ""}, {CKM_AES_ECB_ENCRYPT_DATA, "pl"},
    {CKM_AES_CBC_ENCRYPT_DATA, "nnnnpl"}, {CKM_AES_KEY_WRAP, ""}, {CKM_ECDH1_DERIVE, "nlplp"}, {0xffffffff, "n"},
    {0x3ac /* SP 800-108 */, "nlpnn"}, {CKM_RSA_AES_KEY_WRAP, "np"},
};
/* Writes the fields without gaps. All pointers are null and all lengths odd, or neither is. */
static CK_ULONG structure(CK_BYTE *at, const char *fields, void *target) {
    CK_BYTE *start = at;
    for (; *fields; fields++) {
        CK_ULONG value = *fields == 'l' && target ? dice(64) : odd();
        size_t size = *fields == 'p' ? sizeof target : sizeof value;
        memcpy(at, *fields == 'p' ? (void *)&target : &value, size);
        at += size;
    }
    return (CK_ULONG)(at - start);
}

static CK_MECHANISM *mechanism(void) {
    static CK_MECHANISM made;
    static CK_BYTE inner[64 * 16];
    int chosen = (int)dice(COUNT(mechanisms));
    void *target = dice(5) ? memory : NULL;
    made = (CK_MECHANISM){mechanisms[chosen].type, dice(10) ? parameter : NULL, 0};
    if (target && made.mechanism == 0x3ac) {
        target = inner;
        for (int part = 0; part < 64; part++) structure(inner + 16 * part, "npl", memory);
    }
    if (target && made.mechanism == CKM_RSA_AES_KEY_WRAP) structure(target = inner, "nnnpl", memory);
    made.ulParameterLen = structure(parameter, mechanisms[chosen].fields, target);
    if (dice(5) == 0) made.ulParameterLen = dice(2) ? made.ulParameterLen / 2 : 0;
    return dice(20) ? &made : NULL;
}

static CK_ATTRIBUTE *attributes(int isOutput) {
    static const CK_ATTRIBUTE_TYPE types[] = {
        CKA_CLASS, CKA_TOKEN, CKA_PRIVATE, CKA_LABEL, CKA_VALUE, CKA_KEY_TYPE, CKA_ID, CKA_SENSITIVE, CKA_ENCRYPT, CKA_SIGN, CKA_DERIVE,
        CKA_VALUE_LEN, CKA_EXTRACTABLE, CKA_WRAP_TEMPLATE, 0x40000600, CKA_MODULUS_BITS, CKA_CHECK_VALUE, 0xffffffff,
    };
    for (size_t index = 0; index < COUNT(template); index++) {
        CK_BYTE *value = dice(5) ? memory + 1024 * index : NULL;
        CK_ULONG sizes[] = {0, 1, 4, 4, 8, 15, 16, 32};
        template[index] = (CK_ATTRIBUTE){types[dice(COUNT(types))], value, value || isOutput ? sizes[dice(8)] : odd()};
        if (!isOutput && value != NULL) memset(value, 0, 32), *value = (CK_BYTE)dice(40);
        /* Token objects are made by the whole cluster, which takes its time. */
        if (template[index].type == CKA_TOKEN && !isOutput && value != NULL) *value = dice(100) == 0;
        if (template[index].type == CKA_WRAP_TEMPLATE && !isOutput) template[index].pValue = NULL;
    }
    return dice(20) ? template : NULL;
}
static CK_ULONG attributeCount(void) { return dice(20) ? dice(COUNT(template)) : 0xffffffff - dice(2); }

static CK_RV step(void) {
    CK_SESSION_HANDLE s = session();
    CK_BYTE *in = bytes(), *out = bytes();
    CK_ULONG n = in ? dice(4096) : size(), *to = room(out);
    CK_OBJECT_HANDLE *made = dice(20) ? &objects[dice(4)] : NULL;
    CK_SLOT_ID where = dice(10) ? slot : odd();
    switch (dice(60)) {
        case 0: return f->C_GetInfo(NULL);
        case 1: return f->C_GetSlotList((CK_BBOOL)dice(2), NULL, dice(5) ? &number : NULL);
        case 2: return f->C_GetSlotInfo(where, (CK_SLOT_INFO *)(dice(2) ? memory : NULL));
        case 3: return f->C_GetTokenInfo(where, (CK_TOKEN_INFO *)(dice(2) ? memory : NULL));
        case 4: return number = 4096, f->C_GetMechanismList(where, (CK_MECHANISM_TYPE *)(dice(2) ? memory : NULL), &number);
        case 5: return f->C_GetMechanismInfo(where, odd(), (CK_MECHANISM_INFO *)memory);
        case 6: return f->C_InitToken(where, in, n, out);
        case 7: return f->C_InitPIN(s, in, n);
        case 8: return f->C_SetPIN(s, in, n, in, n);
        case 9: return f->C_OpenSession(where, dice(10) ? 6 : odd(), NULL, NULL, dice(10) ? &sessions[dice(4)] : NULL);
        case 10: return dice(10) ? CKR_OK : f->C_CloseSession(s);
        case 11: return f->C_CloseAllSessions(odd() | 2);
        case 12: return f->C_GetSessionInfo(s, (CK_SESSION_INFO *)(dice(2) ? memory : NULL));
        case 13: return f->C_GetOperationState(s, out, to);
        case 14: return f->C_SetOperationState(s, in, n, object(), object());
        case 15: return f->C_CreateObject(s, attributes(0), attributeCount(), made);
        case 16: return f->C_CopyObject(s, object(), attributes(0), attributeCount(), made);
        case 17: return f->C_DestroyObject(s, objects[dice(4)] & 0x80000000 ? objects[dice(4)] | 0x80000000 : odd() | 0x80000000);
        case 18: return f->C_GetObjectSize(s, object(), dice(2) ? &number : NULL);
        case 19: case 20: case 21: return f->C_GetAttributeValue(s, object(), attributes(1), attributeCount());
        case 22: return f->C_FindObjectsInit(s, attributes(0), attributeCount() % 3);
        case 23: return f->C_FindObjects(s, dice(5) ? objects : NULL, dice(5), dice(5) ? &number : NULL);
        case 24: return f->C_FindObjectsFinal(s);
        case 25: case 26: return f->C_EncryptInit(s, mechanism(), object());
        case 27: return f->C_Encrypt(s, in, n, out, to);
        case 28: return f->C_EncryptUpdate(s, in, n, out, to);
        case 29: return f->C_EncryptFinal(s, out, to);
        case 30: case 31: return f->C_DecryptInit(s, mechanism(), object());
        case 32: return f->C_Decrypt(s, in, n, out, to);
        case 33: return f->C_DecryptUpdate(s, in, n, out, to);
        case 34: return f->C_DecryptFinal(s, out, to);
        case 35: return f->C_DigestInit(s, mechanism());
        case 36: return f->C_Digest(s, in, n, out, to);
        case 37: return f->C_DigestUpdate(s, in, n);
        case 38: return f->C_DigestKey(s, object());
        case 39: return f->C_DigestFinal(s, out, to);
        case 40: case 41: return f->C_SignInit(s, mechanism(), object());
        case 42: return f->C_Sign(s, in, n, out, to);
        case 43: return f->C_SignUpdate(s, in, n);
        case 44: return f->C_SignFinal(s, out, to);
        case 45: return f->C_VerifyInit(s, mechanism(), object());
        case 46: return f->C_Verify(s, in, n, in, n);
        case 47: return f->C_VerifyUpdate(s, in, n);
        case 48: return f->C_VerifyFinal(s, in, n);
        case 49: return f->C_SignEncryptUpdate(s, in, n, out, to);
        case 50: return f->C_GenerateKey(s, mechanism(), attributes(0), attributeCount(), made);
        case 51: return f->C_WrapKey(s, mechanism(), object(), object(), out, to);
        case 52: return f->C_UnwrapKey(s, mechanism(), object(), in, n, attributes(0), attributeCount(), made);
        case 53: case 54: return f->C_DeriveKey(s, mechanism(), object(), attributes(0), attributeCount(), made);
        case 55: return f->C_SeedRandom(s, in, n);
        case 56: return f->C_GenerateRandom(s, memory, dice(4096));
        case 57: return f->C_WaitForSlotEvent(odd(), &slot, NULL);
        case 58: return f->C_GetFunctionStatus(s);
        default: return f->C_Finalize(memory);
    }
}

static void hostile(const char *path, int seed, int count) {
    load(path);
    sessions[0] = logIn();
    objects[0] = find(sessions[0], "CMS MK 01");
    state = (unsigned long long)seed;
    CK_SLOT_ID own = slot;
    int done = 0;
    for (int index = 0; index < count; index++) {
        slot = own;
        done += step() == CKR_OK;
        if (dice(20) == 0) objects[0] = find(sessions[0] = openSession(), "CMS MK 01");
    }
    slot = own;
    NEED(f->C_CloseAllSessions(slot));
    CK_SESSION_HANDLE session = logIn();
    CK_BYTE cardKey[16];
    NEED(useKey(session, find(session, "CMS MK 01"), &kinds[1], cardKey));
    printf("seed %d: %d calls, %d of them done\n", seed, count, done);
}

static void distorted(const char *path, int seconds) {
    int rounds = 0, done = 0;
    load(path);
    end = GetTickCount() + (DWORD)seconds * 1000;
    while ((LONG)(end - GetTickCount()) > 0) {
        CK_SESSION_HANDLE session = 0;
        CK_ULONG count = COUNT(objects);
        CK_ATTRIBUTE key[] = {{CKA_CLASS, &secretKey, sizeof secretKey}, {CKA_LABEL, "CMS MK 01", 9}};
        CK_BYTE cardKey[16];
        f->C_GetSlotList(CK_TRUE, &slot, &(CK_ULONG){1});
        f->C_GetTokenInfo(slot, (CK_TOKEN_INFO *)memory);
        f->C_GetMechanismList(slot, (CK_MECHANISM_TYPE *)memory, &(CK_ULONG){4096});
        f->C_OpenSession(slot, CKF_SERIAL_SESSION | CKF_RW_SESSION, NULL, NULL, &session);
        f->C_Login(session, CKU_USER, (CK_BYTE *)getenv("PIN"), (CK_ULONG)strlen(getenv("PIN")));
        f->C_FindObjectsInit(session, key, dice(4) ? 2 : 0);
        f->C_FindObjects(session, objects, COUNT(objects), &count);
        f->C_FindObjectsFinal(session);
        f->C_GetAttributeValue(session, objects[0], attributes(1), COUNT(template));
        for (int call = 0; call < 5; call++) done += useKey(session, objects[0], &kinds[1], cardKey) == CKR_OK;
        rounds++;
        /* Anew, for a link that was lost is left alone for longer and longer. */
        f->C_Finalize(NULL);
        f->C_Initialize(NULL);
    }
    printf("%d connections, %d card keys\n", rounds, done);
}

int main(int argc, char **argv) {
    if (argc == 3 && strcmp(argv[2], "steps") == 0) steps(argv[1]);
    else if (argc == 4 && strcmp(argv[2], "load") == 0) loadTest(argv[1], atoi(argv[3]));
    else if (argc == 5 && strcmp(argv[2], "hostile") == 0) hostile(argv[1], atoi(argv[3]), atoi(argv[4]));
    else if (argc == 4 && strcmp(argv[2], "distorted") == 0) distorted(argv[1], atoi(argv[3]));
    else return fputs("usage: PIN=... client MODULE steps | load SECONDS | hostile SEED CALLS | distorted SECONDS\n", stderr), 64;
    return 0;
}
