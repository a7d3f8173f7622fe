// Vendor modules crash, hang, leak and fail, and network HSMs have a distance and a capacity, but not when a test or
// a benchmark needs it. This module stands before a real one (SoftHSM) and behaves as it is told, also while it runs.
// README.md beside this file says how to talk to it. Its environment:
//   FAULTY_MODULE_TARGET   the real module
//   FAULTY_MODULE_CONTROL  a file of orders; read again whenever it has changed
//   FAULTY_MODULE_LOG      a file that gets one line `FUNCTION` for every call, for tests that count
//   FAULTY_MODULE_SHARED   a file of 4,096 bytes that is mapped: processes that name the same one stand before the
//                          same modelled HSM and share its capacity
//   FAULTY_MODULE_COMBINES when set, there are the XOR and concatenation derivations, which SoftHSM 2.6 lacks
//   FAULTY_MODULE_GMAC     when set, C_Sign has CKM_AES_GMAC
//   FAULTY_MODULE_ML_DSA   when set, a model of ML-DSA replaces DSA; `hedged` makes no deterministic signatures
//   FAULTY_MODULE_KDFS     the vendor whose key derivations the module has
//   FAULTY_MODULE_GENERATES_IVS  when set, the module replaces an AES-GCM IV of zeros
//   FAULTY_MODULE_REUSES_HANDLES  when set, sessions and objects get the lowest free number; `shared` also gives
//                          free numbers to the objects of other processes
//   FAULTY_MODULE_SHUFFLES_SEARCHES  when set, search results come in random order and in short pages
//   FAULTY_MODULE_INSTANT  when set, the benchmark's ECDSA signatures take no time, and no other setting applies

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <p11-kit/pkcs11.h>
#include <pthread.h>
#include <search.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define S CK_SESSION_HANDLE session
#define MECHANISM CK_MECHANISM *mechanism
#define KEY CK_OBJECT_HANDLE key
#define IN(NAME) CK_BYTE *NAME, CK_ULONG NAME##_length
#define OUT(NAME) CK_BYTE *NAME, CK_ULONG *NAME##_length
#define TEMPLATE CK_ATTRIBUTE *template, CK_ULONG count

static long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000000L + time.tv_nsec;
}

// The SplitMix64 output function.
static unsigned long scrambled(unsigned long number) {
    number = (number ^ number >> 30) * 0xBF58476D1CE4E5B9;
    number = (number ^ number >> 27) * 0x94D049BB133111EB;
    return number ^ number >> 31;
}

// A pseudo-random number that differs between calls and between processes.
static unsigned long random_number(void) {
    static atomic_ulong calls;
    return scrambled((unsigned long)now() + atomic_fetch_add(&calls, 0x9E3779B97F4A7C15));
}

// SoftHSM's lists of objects do not bear that one thread searches while another makes or destroys an object
// (Sources/Token/PKCS11/ObjectStoreTurn.swift). The turn is taken here, after the misbehaviour, and not by the caller,
// which takes this module for another one: else a search would wait for as long as a call hangs.
static pthread_mutex_t listing = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;

#include "RuleNames.h"
#include "VendorRules.h"
#include "MissingAlgorithms.h"
#include "ObjectHabits.h"
#include "MemoryToken.h"
#include "KeyUse.h"
#include "GMAC.h"
#include "MLDSA.h"
#include "ShuffledSearches.h"
#include "ReusedHandles.h"
#include "Corruption.h"
#include "VendorMechanisms.h"
#include "GeneratedIV.h"
#include "InputLimits.h"
#include "InstantSignatures.h"

enum { ORDERS = 64, UNITS = 256, SHARED_BYTES = 4096, LEAK_BYTES = 64 << 20, SCRATCH_BYTES = 65536, WATCH_NANOSECONDS = 5000000 };

typedef enum {
    NOTHING, HANG, FREEZE, CRASH, CRASH_THREAD, EXIT, LEAK, LOGOUT, DROP, RENUMBER, EXPIRE, VECTOR, DELAY, BLOCK,
    ANSWER, CORRUPTION, CENSUS, LINGER,
} action_t;

typedef struct {
    char function[64];
    action_t action;
    unsigned long value;   // the return value, or a delay in nanoseconds
    unsigned long every;   // only every so manieth call
    unsigned long share;   // only this many of 1,000 calls, chosen at random
    int once;              // only the first call after the file has changed
    atomic_ulong calls;
} order_t;

// What the control file says. Replaced as a whole under the lock.
typedef struct {
    order_t orders[ORDERS];
    int count;
    rules_t rules;         // see RuleNames.h
    unsigned firmware;     // see VendorRules.h
    unsigned long dialect;      // see MissingAlgorithms.h
    unsigned long input_limit;  // see InputLimits.h
    long nanoseconds_per_byte;
    long distance;         // nanoseconds that every call takes
    long prime_search;     // nanoseconds for which the generation of an RSA key blocks searches and new objects
    long latency;          // nanoseconds that every operation takes besides
    long service;          // nanoseconds that a unit of the modelled HSM is taken by one operation; 0 for no model
    int charges_requests;  // latency and service apply to every request, not only to operations
    int units;             // how many operations the modelled HSM does at once
    long queue;            // how many may wait for a unit before the HSM says that it is busy
} plan_t;

static CK_FUNCTION_LIST real, faulty;
static plan_t plan;
static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct stat known;
static atomic_ulong generation;

// When each unit of the modelled HSM is free, in nanoseconds of CLOCK_MONOTONIC.
static atomic_long own_units[UNITS];
static _Atomic(atomic_long *) units;

static void sleep_until(long instant) {
    struct timespec time = {instant / 1000000000L, instant % 1000000000L};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL) == EINTR) {}
}

static void note(const char *function) {
    const char *path = getenv("FAULTY_MODULE_LOG");
    int file = path == NULL ? -1 : open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (file < 0) return;
    dprintf(file, "%s\n", function);
    close(file);
}

// Understands one line; false when it says nothing.
static int understand(const char *line, plan_t *plan) {
    char name[64] = "", action[64] = "", more[64] = "";
    int words = sscanf(line, "%63s %63s %63s", name, action, more);
    if (words < 2 || name[0] == '#') return 0;
    if (strcmp(name, "vendor") == 0) {
        plan->rules |= rules_named(action);
        return 1;
    }
    if (strcmp(name, "quirks") == 0) {
        plan->dialect = strtoul(action, NULL, 10);
        plan->rules |= rules_from_seed(plan->dialect);
        return 1;
    }
    if (strcmp(name, "dialect") == 0) {
        plan->dialect = strtoul(action, NULL, 10);
        return 1;
    }
    if (strcmp(name, "firmware") == 0) {
        plan->firmware = (unsigned)strtoul(action, NULL, 10);
        return 1;
    }
    if (strcmp(name, "distance") == 0) {
        plan->distance = (long)(strtod(action, NULL) * 1e6);
        return 1;
    }
    if (strcmp(name, "prime-search") == 0) {
        plan->prime_search = (long)(strtod(action, NULL) * 1e6);
        return 1;
    }
    if (strcmp(name, "input-limit") == 0) {
        plan->input_limit = strtoul(action, NULL, 10);
        return 1;
    }
    if (strcmp(name, "input-rate") == 0) {
        double rate = strtod(action, NULL);
        plan->nanoseconds_per_byte = rate >= 1 ? (long)(1e9 / rate) : 0;
        return 1;
    }
    if (strcmp(name, "latency") == 0) {
        plan->latency = (long)(strtod(action, NULL) * 1e6);
        return 1;
    }
    if (strcmp(name, "charge") == 0) return plan->charges_requests = strcmp(action, "requests") == 0;
    if (strcmp(name, "capacity") == 0) {
        double rate = strtod(action, NULL);
        long at_once = 1, queue = 1000000;
        sscanf(line, "%*s %*s %ld %ld", &at_once, &queue);
        if (rate <= 0 || at_once < 1) return 0;
        plan->units = at_once > UNITS ? UNITS : (int)at_once;
        plan->service = (long)(1e9 * plan->units / rate);
        plan->queue = queue;
        return 1;
    }
    if (plan->count == ORDERS) return 0;
    order_t *order = &plan->orders[plan->count];
    strcpy(order->function, name);
    order->every = 1;
    if (strcmp(action, "hang") == 0) order->action = HANG;
    else if (strcmp(action, "freeze") == 0) order->action = FREEZE;
    else if (strcmp(action, "linger") == 0) order->action = LINGER;
    else if (strcmp(action, "crash") == 0) order->action = CRASH;
    else if (strcmp(action, "crash-thread") == 0) order->action = CRASH_THREAD;
    else if (strcmp(action, "exit") == 0) order->action = EXIT;
    else if (strcmp(action, "leak") == 0) order->action = LEAK;
    else if (strcmp(action, "logout") == 0) order->action = LOGOUT;
    else if (strcmp(action, "drop") == 0) order->action = DROP;
    else if (strcmp(action, "renumber") == 0) order->action = RENUMBER;
    else if (strcmp(action, "expire") == 0) order->action = EXPIRE;
    else if (strcmp(action, "vector") == 0) order->action = VECTOR;
    else if (strcmp(action, "census") == 0) order->action = CENSUS;
    else if (strcmp(action, "corrupt") == 0) order->action = CORRUPTION;
    else if (strcmp(action, "busy") == 0) { order->action = ANSWER; order->value = CKR_DEVICE_MEMORY; }
    else if (strncmp(action, "delay=", 6) == 0) {
        order->action = DELAY;
        order->value = (unsigned long)(strtod(action + 6, NULL) * 1e6);
    } else if (strncmp(action, "block=", 6) == 0) {
        order->action = BLOCK;
        order->value = (unsigned long)(strtod(action + 6, NULL) * 1e6);
    } else { order->action = ANSWER; order->value = strtoul(action, NULL, 0); }
    order->once = strcmp(more, "once") == 0;
    if (strncmp(more, "every=", 6) == 0) order->every = strtoul(more + 6, NULL, 10);
    if (order->every == 0) order->every = 1;
    order->share = strncmp(more, "share=", 6) == 0 ? strtoul(more + 6, NULL, 10) : 1000;
    plan->count++;
    return 1;
}

// Reads the control file if it is another one than before. Looked for at every call: one stat(2).
static void look(void) {
    const char *path = getenv("FAULTY_MODULE_CONTROL");
    struct stat present;
    memset(&present, 0, sizeof present);
    int is_there = path != NULL && stat(path, &present) == 0;
    if (!is_there) memset(&present, 0, sizeof present);
    pthread_rwlock_rdlock(&lock);
    int is_known = present.st_ino == known.st_ino && present.st_size == known.st_size
        && present.st_mtim.tv_sec == known.st_mtim.tv_sec && present.st_mtim.tv_nsec == known.st_mtim.tv_nsec;
    pthread_rwlock_unlock(&lock);
    if (is_known) return;
    static plan_t next;
    pthread_rwlock_wrlock(&lock);
    memset(&next, 0, sizeof next);
    FILE *control = is_there ? fopen(path, "re") : NULL;
    char line[256];
    while (control != NULL && fgets(line, sizeof line, control) != NULL) understand(line, &next);
    if (control != NULL) fclose(control);
    memcpy(&plan, &next, sizeof plan);
    known = present;
    atomic_store(&active_rules, plan.rules);
    atomic_store(&dialect, plan.dialect);
    atomic_store(&firmware, plan.firmware);
    atomic_store(&input_limit, plan.input_limit);
    atomic_store(&nanoseconds_per_byte, plan.nanoseconds_per_byte);
    atomic_fetch_add(&generation, 1);
    pthread_rwlock_unlock(&lock);
}

// Waits as long as the orders stay the same.
static void freeze(void) {
    unsigned long since = atomic_load(&generation);
    while (atomic_load(&generation) == since) {
        sleep_until(now() + WATCH_NANOSECONDS);
        look();
    }
}

static atomic_long *shared_units(void) {
    atomic_long *found = atomic_load(&units);
    if (found != NULL) return found;
    found = own_units;
    const char *path = getenv("FAULTY_MODULE_SHARED");
    int file = path == NULL ? -1 : open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file >= 0) {
        void *page = ftruncate(file, SHARED_BYTES) != 0
            ? MAP_FAILED : mmap(NULL, SHARED_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
        if (page != MAP_FAILED) found = page;
        close(file);
    }
    atomic_store(&units, found);
    return found;
}

// One operation on the modelled HSM: the first unit that is free is taken for the service time, in the order of
// arrival. A unit is taken by moving its time, so that a process that dies leaves nothing locked.
static CK_RV serve(long latency, long service, int count, long queue) {
    long arrival = now(), end = arrival;
    if (service > 0) {
        atomic_long *units = shared_units();
        for (;;) {
            int first = 0;
            long free_at = atomic_load(&units[0]);
            for (int index = 1; index < count; index++) {
                long other = atomic_load(&units[index]);
                if (other < free_at) { free_at = other; first = index; }
            }
            long begin = free_at > arrival ? free_at : arrival;
            if ((begin - arrival) / service * count >= queue && begin > arrival) return CKR_DEVICE_MEMORY;
            end = begin + service;
            if (atomic_compare_exchange_strong(&units[first], &free_at, end)) break;
        }
    }
    end += latency;
    if (end > arrival) sleep_until(end);
    return CKR_OK;
}

static void drop(CK_SESSION_HANDLE session) {
    CK_SESSION_INFO info;
    if (real.C_GetSessionInfo(session, &info) == CKR_OK) real.C_CloseAllSessions(info.slotID);
}

static void *crash(void *unused) {
    (void)unused;
    abort();
}

// True when the call under way is to write an initialization vector of the HSM's own, as AWS CloudHSM does for AES-GCM.
static _Thread_local int makes_vector;

// True when the call under way is to take effect, but not to return until the rules change.
static _Thread_local int lingers;

// Counts a call that the rule names, and returns whether the rule applies to it.
static int is_due(order_t *order) {
    unsigned long call = atomic_fetch_add(&order->calls, 1);
    return (order->once ? call == 0 : call % order->every == 0) && random_number() % 1000 < order->share;
}

static int is_corrupted(const char *function) {
    look();
    int applies = 0;
    pthread_rwlock_rdlock(&lock);
    for (int index = 0; index < plan.count && !applies; index++) {
        order_t *order = &plan.orders[index];
        applies = order->action == CORRUPTION
            && (strcmp(order->function, function) == 0 || strcmp(order->function, "results") == 0) && is_due(order);
    }
    pthread_rwlock_unlock(&lock);
    return applies;
}

// False for the calls that the client of a network HSM answers by itself.
static int is_request(const char *function) {
    static const char *const local[] = {
        "C_EncryptInit", "C_DecryptInit", "C_DigestInit", "C_SignInit", "C_VerifyInit", "C_FindObjects",
        "C_FindObjectsFinal", "C_GetInfo", "C_GetSessionInfo", "C_GetSlotList",
    };
    for (size_t index = 0; index < sizeof local / sizeof *local; index++) {
        if (strcmp(function, local[index]) == 0) return 0;
    }
    return 1;
}

// Carries out what is ordered for `function`. True when `result` is to be returned.
static int misbehave(const char *function, int is_operation, CK_SESSION_HANDLE session, CK_RV *result) {
    note(function);
    look();
    action_t action = NOTHING;
    unsigned long value = 0;
    pthread_rwlock_rdlock(&lock);
    long latency = plan.latency, service = plan.service, queue = plan.queue, distance = plan.distance;
    int count = plan.units, is_charged = is_operation || (plan.charges_requests && is_request(function));
    for (int index = 0; index < plan.count && action == NOTHING; index++) {
        order_t *order = &plan.orders[index];
        int applies = strcmp(order->function, function) == 0
            || (is_operation && strcmp(order->function, "operations") == 0);
        if (!applies || order->action == CORRUPTION || !is_due(order)) continue;
        action = order->action;
        value = order->value;
    }
    pthread_rwlock_unlock(&lock);
    lingers = action == LINGER;
    if (distance > 0) sleep_until(now() + distance);
    if (is_charged ? latency > 0 || service > 0 : service > 0 && strcmp(function, "C_GetAttributeValue") == 0) {
        *result = serve(is_charged ? latency : 0, service, count, queue);
        if (*result != CKR_OK) return 1;
    }
    switch (action) {
        case NOTHING: case CORRUPTION: case LINGER: return 0;
        case HANG: for (;;) pause();
        case FREEZE: freeze(); return 0;
        case CRASH: abort();
        case CRASH_THREAD: {
            pthread_t thread;
            if (pthread_create(&thread, NULL, crash, NULL) != 0) abort();
            for (;;) pause();
        }
        case EXIT: exit(5);
        case LEAK: {
            char *lost = malloc(LEAK_BYTES);
            if (lost != NULL) memset(lost, 1, LEAK_BYTES);
            // The compiler must not prove that nobody needs it.
            __asm__ volatile("" : : "r"(lost) : "memory");
            return 0;
        }
        case LOGOUT: real.C_Logout(session); return 0;
        case DROP: drop(session); return 0;
        case RENUMBER: renumber(); return 0;
        case EXPIRE: expire(session); return 0;
        case CENSUS: list_session_objects(session); return 0;
        case VECTOR: makes_vector = 1; return 0;
        case DELAY: sleep_until(now() + (long)value); return 0;
        case BLOCK:
            pthread_mutex_lock(&listing);
            sleep_until(now() + (long)value);
            pthread_mutex_unlock(&listing);
            return 0;
        case ANSWER: *result = value; return 1;
    }
    return 0;
}

#define FAULTY(NAME, IS_OPERATION, SESSION, PARAMETERS, ARGUMENTS) \
    static CK_RV faulty_##NAME PARAMETERS { \
        CK_RV result; \
        return misbehave(#NAME, IS_OPERATION, SESSION, &result) ? result : real.NAME ARGUMENTS; \
    }

// Under these rules, creating a session object can search, store or destroy.
#define LISTING_RULES (BIT(UNIQUE_ID) | BIT(ALWAYS_TOKEN) | KEY_RULES)
#define LISTING(NAME, IS_OPERATION, IS_LISTING, PARAMETERS, ARGUMENTS) \
    static CK_RV faulty_##NAME PARAMETERS { \
        CK_RV result; \
        if (misbehave(#NAME, IS_OPERATION, session, &result)) return result; \
        int takes_turn = (IS_LISTING) || (atomic_load(&active_rules) & LISTING_RULES); \
        if (takes_turn) pthread_mutex_lock(&listing); \
        result = real.NAME ARGUMENTS; \
        if (takes_turn) pthread_mutex_unlock(&listing); \
        if (lingers) note("lingering"), freeze(); \
        return result; \
    }

static int is_stored(const CK_ATTRIBUTE *template, CK_ULONG count) {
    for (CK_ULONG index = 0; template != NULL && index < count; index++) {
        const CK_ATTRIBUTE *attribute = &template[index];
        if (attribute->type != CKA_TOKEN || attribute->pValue == NULL) continue;
        return attribute->ulValueLen == 1 && *(const CK_BBOOL *)attribute->pValue != 0;
    }
    return 0;
}

static CK_RV faulty_C_GetInfo(CK_INFO *info) {
    CK_RV result = real.C_GetInfo(info);
    static const char manufacturer[sizeof info->manufacturerID + 1] = "HSMCluster tests                ";
    if (result == CKR_OK) memcpy(info->manufacturerID, manufacturer, sizeof info->manufacturerID);
    return result;
}

// A function that ends an operation also when it fails: the real module must not think that it goes on.
#define ENDING(NAME, PARAMETERS, ARGUMENTS, FAILING) TERMINATING(NAME, 1, PARAMETERS, ARGUMENTS, NAME FAILING)
#define TERMINATING(NAME, IS_OPERATION, PARAMETERS, ARGUMENTS, TERMINATION) \
    static CK_RV faulty_##NAME PARAMETERS { \
        CK_RV result; \
        if (!misbehave(#NAME, IS_OPERATION, session, &result)) return real.NAME ARGUMENTS; \
        if (result != CKR_BUFFER_TOO_SMALL) { \
            CK_BYTE scratch[SCRATCH_BYTES]; \
            CK_ULONG scratch_length = sizeof scratch; \
            (void)scratch_length; \
            (void)scratch; \
            real.TERMINATION; \
        } \
        return result; \
    }

FAULTY(C_Initialize, 0, 0, (void *arguments), (arguments))
FAULTY(C_Finalize, 0, 0, (void *reserved), (reserved))
FAULTY(C_GetSlotList, 0, 0, (CK_BBOOL present, CK_SLOT_ID *slots, CK_ULONG *count), (present, slots, count))
FAULTY(C_GetTokenInfo, 0, 0, (CK_SLOT_ID slot, CK_TOKEN_INFO *info), (slot, info))
FAULTY(C_OpenSession, 0, 0,
       (CK_SLOT_ID slot, CK_FLAGS flags, void *application, CK_NOTIFY notify, CK_SESSION_HANDLE *session),
       (slot, flags, application, notify, session))
FAULTY(C_CloseSession, 0, session, (S), (session))
FAULTY(C_GetSessionInfo, 0, session, (S, CK_SESSION_INFO *info), (session, info))
FAULTY(C_Login, 0, session, (S, CK_USER_TYPE user, IN(pin)), (session, user, pin, pin_length))
FAULTY(C_Logout, 0, session, (S), (session))
LISTING(C_CreateObject, 0, is_stored(template, count), (S, TEMPLATE, CK_OBJECT_HANDLE *object),
        (session, template, count, object))
LISTING(C_DestroyObject, 0, 1, (S, CK_OBJECT_HANDLE object), (session, object))
FAULTY(C_GetAttributeValue, 0, session, (S, CK_OBJECT_HANDLE object, TEMPLATE),
       (session, object, template, count))
LISTING(C_FindObjectsInit, 0, 1, (S, TEMPLATE), (session, template, count))
FAULTY(C_FindObjects, 0, session, (S, CK_OBJECT_HANDLE *objects, CK_ULONG most, CK_ULONG *found),
       (session, objects, most, found))
FAULTY(C_FindObjectsFinal, 0, session, (S), (session))
FAULTY(C_GetMechanismList, 0, 0, (CK_SLOT_ID slot, CK_MECHANISM_TYPE *types, CK_ULONG *count), (slot, types, count))
FAULTY(C_SetAttributeValue, 0, session, (S, KEY, TEMPLATE), (session, key, template, count))
LISTING(C_CopyObject, 0, 1, (S, KEY, TEMPLATE, CK_OBJECT_HANDLE *copy), (session, key, template, count, copy))
static CK_RV faulty_C_EncryptInit(S, MECHANISM, KEY) {
    CK_RV result;
    makes_vector = 0;
    if (misbehave("C_EncryptInit", 0, session, &result)) return result;
    if (makes_vector && mechanism->mechanism == CKM_AES_GCM) {
        CK_GCM_PARAMS *parameters = mechanism->pParameter;
        memset(parameters->pIv, 0xA5, parameters->ulIvLen);
    }
    return real.C_EncryptInit(session, mechanism, key);
}
ENDING(C_Encrypt, (S, IN(data), OUT(output)), (session, data, data_length, output, output_length),
       (session, data, data_length, scratch, &scratch_length))
TERMINATING(C_EncryptUpdate, 0, (S, IN(data), OUT(output)), (session, data, data_length, output, output_length),
            C_EncryptFinal(session, scratch, &scratch_length))
TERMINATING(C_EncryptFinal, 0, (S, OUT(output)), (session, output, output_length),
            C_EncryptFinal(session, scratch, &scratch_length))
TERMINATING(C_VerifyFinal, 0, (S, IN(signature)), (session, signature, signature_length),
            C_VerifyFinal(session, signature, signature_length))
FAULTY(C_DecryptInit, 0, session, (S, MECHANISM, KEY), (session, mechanism, key))
ENDING(C_Decrypt, (S, IN(data), OUT(output)), (session, data, data_length, output, output_length),
       (session, data, data_length, scratch, &scratch_length))
FAULTY(C_DigestInit, 0, session, (S, MECHANISM), (session, mechanism))
ENDING(C_Digest, (S, IN(data), OUT(output)), (session, data, data_length, output, output_length),
       (session, data, data_length, scratch, &scratch_length))
FAULTY(C_SignInit, 0, session, (S, MECHANISM, KEY), (session, mechanism, key))
ENDING(C_Sign, (S, IN(data), OUT(output)), (session, data, data_length, output, output_length),
       (session, data, data_length, scratch, &scratch_length))
FAULTY(C_VerifyInit, 0, session, (S, MECHANISM, KEY), (session, mechanism, key))
ENDING(C_Verify, (S, IN(data), IN(signature)), (session, data, data_length, signature, signature_length),
       (session, data, data_length, signature, signature_length))
LISTING(C_GenerateKey, 1, is_stored(template, count), (S, MECHANISM, TEMPLATE, CK_OBJECT_HANDLE *key),
       (session, mechanism, template, count, key))
LISTING(C_GenerateKeyPair, 1, is_stored(template, count) || is_stored(other, others),
       (S, MECHANISM, TEMPLATE, CK_ATTRIBUTE *other, CK_ULONG others, CK_OBJECT_HANDLE *one, CK_OBJECT_HANDLE *two),
       (session, mechanism, template, count, other, others, one, two))

// A template that is rejected starts no search.
static CK_RV slow_C_GenerateKeyPair(
    S, MECHANISM, TEMPLATE, CK_ATTRIBUTE *other, CK_ULONG others, CK_OBJECT_HANDLE *one, CK_OBJECT_HANDLE *two) {
    CK_RV result = faulty_C_GenerateKeyPair(session, mechanism, template, count, other, others, one, two);
    pthread_rwlock_rdlock(&lock);
    long duration = plan.prime_search;
    pthread_rwlock_unlock(&lock);
    if (result != CKR_OK || duration == 0 || mechanism->mechanism != CKM_RSA_PKCS_KEY_PAIR_GEN) return result;
    pthread_mutex_lock(&listing);
    sleep_until(now() + duration);
    pthread_mutex_unlock(&listing);
    return result;
}

FAULTY(C_WrapKey, 1, session, (S, MECHANISM, CK_OBJECT_HANDLE wrapping, KEY, OUT(output)),
       (session, mechanism, wrapping, key, output, output_length))
LISTING(C_UnwrapKey, 1, is_stored(template, count),
        (S, MECHANISM, CK_OBJECT_HANDLE wrapping, IN(data), TEMPLATE, CK_OBJECT_HANDLE *key),
        (session, mechanism, wrapping, data, data_length, template, count, key))
LISTING(C_DeriveKey, 1, is_stored(template, count),
        (S, MECHANISM, CK_OBJECT_HANDLE base, TEMPLATE, CK_OBJECT_HANDLE *key),
        (session, mechanism, base, template, count, key))
FAULTY(C_GenerateRandom, 1, session, (S, IN(data)), (session, data, data_length))

#include "Combinations.h"

CK_RV C_GetFunctionList(CK_FUNCTION_LIST **list) {
    const char *path = getenv("FAULTY_MODULE_TARGET");
    void *library = path == NULL ? NULL : dlopen(path, RTLD_NOW | RTLD_LOCAL);
    if (library == NULL) return CKR_GENERAL_ERROR;
    CK_C_GetFunctionList get = (CK_C_GetFunctionList)dlsym(library, "C_GetFunctionList");
    CK_FUNCTION_LIST *found = NULL;
    if (get == NULL || get(&found) != CKR_OK || found == NULL) return CKR_GENERAL_ERROR;
    real = *found;
    // Rules are bypassed, because they cost a lock and a stat(2) per call.
    if (getenv("FAULTY_MODULE_INSTANT") != NULL) {
        sign_instantly(&real);
        real.C_GetFunctionList = C_GetFunctionList;
        *list = &real;
        return CKR_OK;
    }
    if (getenv("FAULTY_MODULE_IN_MEMORY") != NULL) keep_objects_in_memory(&real);
    const char *ml_dsa = getenv("FAULTY_MODULE_ML_DSA");
    if (ml_dsa != NULL) add_ml_dsa(&real, strcmp(ml_dsa, "hedged") == 0);
    const char *vendor = getenv("FAULTY_MODULE_KDFS");
    if (vendor != NULL) add_vendor_kdfs(&real, vendor);
    if (getenv("FAULTY_MODULE_GENERATES_IVS") != NULL) generate_ivs(&real);
    remove_algorithms(&real);
    add_vendor_rules(&real);
    if (getenv("FAULTY_MODULE_GMAC") != NULL) add_gmac(&real);
    if (getenv("FAULTY_MODULE_SHUFFLES_SEARCHES") != NULL) shuffle_searches(&real);
    const char *reuse = getenv("FAULTY_MODULE_REUSES_HANDLES");
    if (reuse != NULL) reuse_handles(&real, strcmp(reuse, "shared") == 0);
    if (ml_dsa != NULL) lock_while_wrapping(&real);
    add_object_habits(&real);
    limit_input(&real);
    add_corruption(&real);
    faulty = real;
    faulty.C_GetFunctionList = C_GetFunctionList;
#define STAND_BEFORE(NAME) faulty.NAME = faulty_##NAME
    STAND_BEFORE(C_GetInfo);
    STAND_BEFORE(C_Initialize);
    STAND_BEFORE(C_Finalize);
    STAND_BEFORE(C_GetSlotList);
    STAND_BEFORE(C_GetTokenInfo);
    STAND_BEFORE(C_OpenSession);
    STAND_BEFORE(C_CloseSession);
    STAND_BEFORE(C_GetSessionInfo);
    STAND_BEFORE(C_Login);
    STAND_BEFORE(C_Logout);
    STAND_BEFORE(C_CreateObject);
    STAND_BEFORE(C_DestroyObject);
    STAND_BEFORE(C_GetAttributeValue);
    STAND_BEFORE(C_FindObjectsInit);
    STAND_BEFORE(C_FindObjects);
    STAND_BEFORE(C_FindObjectsFinal);
    STAND_BEFORE(C_GetMechanismList);
    STAND_BEFORE(C_SetAttributeValue);
    STAND_BEFORE(C_CopyObject);
    STAND_BEFORE(C_EncryptInit);
    STAND_BEFORE(C_Encrypt);
    STAND_BEFORE(C_EncryptUpdate);
    STAND_BEFORE(C_EncryptFinal);
    STAND_BEFORE(C_DecryptInit);
    STAND_BEFORE(C_Decrypt);
    STAND_BEFORE(C_DigestInit);
    STAND_BEFORE(C_Digest);
    STAND_BEFORE(C_SignInit);
    STAND_BEFORE(C_Sign);
    STAND_BEFORE(C_VerifyInit);
    STAND_BEFORE(C_Verify);
    STAND_BEFORE(C_VerifyFinal);
    STAND_BEFORE(C_GenerateKey);
    faulty.C_GenerateKeyPair = slow_C_GenerateKeyPair;
    STAND_BEFORE(C_WrapKey);
    STAND_BEFORE(C_UnwrapKey);
    STAND_BEFORE(C_DeriveKey);
    STAND_BEFORE(C_GenerateRandom);
    if (getenv("FAULTY_MODULE_COMBINES") != NULL) {
        faulty.C_CreateObject = combining_C_CreateObject;
        faulty.C_DeriveKey = combining_C_DeriveKey;
        faulty.C_GetMechanismList = combining_C_GetMechanismList;
        faulty.C_GetMechanismInfo = combining_C_GetMechanismInfo;
    }
    *list = &faulty;
    return CKR_OK;
}
