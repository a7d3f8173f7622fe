/* An application that logs in once, then searches and signs until the file "stop" appears in its working directory. It
   exits at the first error or changed signature, and prints a line for every hundred rounds.

   usage: PIN=USER:PASSWORD signing-load RSA_KEY_LABEL */

#include <dlfcn.h>
#include <p11-kit/pkcs11.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CALL(name, ...) require(#name, provider->name(__VA_ARGS__))

static CK_FUNCTION_LIST *provider;

static void require(const char *step, CK_RV result) {
    if (result == CKR_OK) return;
    printf("%s failed: 0x%lx\n", step, result);
    exit(EXIT_FAILURE);
}

static CK_OBJECT_HANDLE find(CK_SESSION_HANDLE session, char *label) {
    CK_OBJECT_CLASS class = CKO_PRIVATE_KEY;
    CK_ATTRIBUTE template[] = {{CKA_CLASS, &class, sizeof class}, {CKA_LABEL, label, strlen(label)}};
    CK_OBJECT_HANDLE key = CK_INVALID_HANDLE;
    CK_ULONG count = 0;
    CALL(C_FindObjectsInit, session, template, 2);
    CALL(C_FindObjects, session, &key, 1, &count);
    CALL(C_FindObjectsFinal, session);
    require("the search", count != 1);
    return key;
}

int main(int count, char **arguments) {
    char *pin = getenv("PIN");
    void *library = dlopen("libhsmcluster-pkcs11.so", RTLD_NOW);
    if (count != 2 || !pin || !library) return EXIT_FAILURE;
    require("C_GetFunctionList", ((CK_C_GetFunctionList)dlsym(library, "C_GetFunctionList"))(&provider));
    CK_SLOT_ID slots[8];
    CK_ULONG slot_count = 8;
    CK_SESSION_HANDLE session;
    CALL(C_Initialize, NULL);
    CALL(C_GetSlotList, CK_TRUE, slots, &slot_count);
    require("the slot list", slot_count == 0);
    CALL(C_OpenSession, slots[slot_count - 1], CKF_SERIAL_SESSION, NULL, NULL, &session);
    CALL(C_Login, session, CKU_USER, (CK_BYTE *)pin, strlen(pin));
    CK_MECHANISM mechanism = {CKM_SHA256_RSA_PKCS, NULL, 0};
    CK_BYTE message[32] = {0}, first[256] = {0};
    for (long round = 1; access("stop", F_OK) != 0; round++) {
        CK_BYTE signature[sizeof first] = {0};
        CK_ULONG length = sizeof signature;
        CALL(C_SignInit, session, &mechanism, find(session, arguments[1]));
        CALL(C_Sign, session, message, sizeof message, signature, &length);
        if (round == 1) memcpy(first, signature, sizeof first);
        require("the comparison", memcmp(first, signature, sizeof first) != 0);
        if (round % 100 == 0) printf("%ld\n", round);
        fflush(stdout);
    }
    return EXIT_SUCCESS;
}
