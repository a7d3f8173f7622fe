/* Tests an application's connection through the provider, step by step. The installers for Linux and Windows run it.
   It is written in C so that one small program serves both. The provider prints the details of a failure itself.

   usage: hsmcluster-check LIBRARY PROVIDER_CONF PIN_FILE SLOT SCRATCH_FILE

   The exit status is 0 if every step passes, 3 if only some of the nodes fail, and 1 otherwise. */

#ifdef _WIN32
#include <windows.h>
#define load_library(path) LoadLibraryA(path)
#define find_function(library, name) (void *)GetProcAddress(library, name)
#define load_error() "the library is missing or damaged; run the installer again"
#define setenv(name, value, replace) _putenv_s(name, value)
#else
#include <dlfcn.h>
#include <sys/prctl.h>
#define load_library(path) dlopen(path, RTLD_NOW)
#define find_function(library, name) dlsym(library, name)
#define load_error() dlerror()
#endif
#include <errno.h>
#include <p11-kit/pkcs11.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TEXT_BYTES = 1 << 17, EXIT_DEGRADED = 3, EXIT_USAGE = 64 };

static CK_FUNCTION_LIST *provider;

static bool report(const char *step, bool passed, const char *remedy) {
    if (passed) printf("ok      %s\n", step);
    else printf("FAILED  %s: %s\n", step, remedy);
    fflush(stdout);
    return passed;
}

static void require(const char *step, bool passed, const char *remedy) {
    if (!report(step, passed, remedy)) exit(EXIT_FAILURE);
}

static void require_ok(const char *step, CK_RV result, const char *remedy) {
    char text[256];
    snprintf(text, sizeof text, "%s (PKCS#11 error 0x%lx)", remedy, result);
    require(step, result == CKR_OK, text);
}

static FILE *open_file(const char *path, const char *mode) {
    FILE *file = fopen(path, mode);
    if (!file) require(path, false, strerror(errno));
    return file;
}

/* Returns the text without a byte order mark. */
static char *read_text(const char *path, char buffer[TEXT_BYTES]) {
    FILE *file = open_file(path, "rb");
    size_t length = fread(buffer, 1, TEXT_BYTES - 1, file);
    fclose(file);
    buffer[length] = 0;
    if (strncmp(buffer, "\xFF\xFE", 2) == 0) require(path, false, "save the file as UTF-8 for this test");
    return buffer + (strncmp(buffer, "\xEF\xBB\xBF", 3) == 0 ? 3 : 0);
}

/* The value of the setting "nodes", up to the end of the text. */
static char *find_nodes(char *text) {
    for (char *line = text; line; line = strchr(line + 1, '\n')) {
        int length = 0;
        if (sscanf(line, " nodes =%n", &length) != EOF && length > 0) return line + length;
    }
    return NULL;
}

static CK_RV initialize(const char *configuration) {
    CK_C_INITIALIZE_ARGS arguments = {.flags = CKF_OS_LOCKING_OK};
    setenv("HSMCLUSTER_PROVIDER_CONF", configuration, 1);
    return provider->C_Initialize(&arguments);
}

/* Failover hides a node that a firewall blocks, so each one is tried alone. Returns how many have failed. */
static int check_nodes(char *text, const char *scratch, int *passed) {
    static char list[TEXT_BYTES];
    const char *nodes = find_nodes(text);
    if (!nodes) return !report("nodes", false, "provider.conf lists none");
    int length = (int)strcspn(nodes, "#\r\n"), failed = 0;
    memcpy(list, nodes, length);
    char *rest = NULL;
    for (char *node = strtok_r(list, ", \t", &rest); node; node = strtok_r(NULL, ", \t", &rest)) {
        FILE *file = open_file(scratch, "wb");
        fprintf(file, "%.*s %s %s", (int)(nodes - text), text, node, nodes + length);
        if (fclose(file) != 0) require(scratch, false, strerror(errno));
        CK_ULONG tokens = 0;
        bool connected = initialize(scratch) == CKR_OK && provider->C_GetSlotList(CK_TRUE, NULL, &tokens) == CKR_OK;
        provider->C_Finalize(NULL);
        char step[300];
        snprintf(step, sizeof step, "connection to %.270s", node);
        if (report(step, connected && tokens > 0, "see the provider's message above")) ++*passed;
        else failed++;
    }
    return failed;
}

static void check_use(CK_SLOT_ID slot, char *pin) {
    const char *unavailable = "no HSM responds; run 'hsmcluster doctor'";
    CK_SESSION_HANDLE session;
    CK_BYTE bytes[16];
    require_ok("partition", provider->C_OpenSession(slot, CKF_SERIAL_SESSION, NULL, NULL, &session),
               "its slot cannot be opened; see 'hsmcluster partitions list'");
    CK_RV login = provider->C_Login(session, CKU_USER, (CK_BYTE *)pin, strcspn(pin, "\r\n"));
    bool rejected = login == CKR_PIN_INCORRECT || login == CKR_PIN_LOCKED;
    require_ok("login", login, rejected ? "check the PIN file, and the user in 'hsmcluster users list'" : unavailable);
    require_ok("HSM operation", provider->C_GenerateRandom(session, bytes, sizeof bytes), unavailable);
}

int main(int count, char **arguments) {
    static char configuration[TEXT_BYTES], pin[TEXT_BYTES];
    if (count != 6) {
        fputs("usage: hsmcluster-check LIBRARY PROVIDER_CONF PIN_FILE SLOT SCRATCH_FILE\n", stderr);
        return EXIT_USAGE;
    }
#ifndef _WIN32
    prctl(PR_SET_DUMPABLE, 0UL, 0UL, 0UL, 0UL);
#endif
    void *library = load_library(arguments[1]);
    CK_C_GetFunctionList list = library ? (CK_C_GetFunctionList)find_function(library, "C_GetFunctionList") : NULL;
    if (!list) return !report("library", false, load_error());
    require_ok("library", list(&provider), "it is not a PKCS#11 module");
    require_ok("configuration and certificate", initialize(arguments[2]), "see the provider's message above");
    provider->C_Finalize(NULL);
    int passed = 0;
    int failed = check_nodes(read_text(arguments[2], configuration), arguments[5], &passed);
    if (passed == 0 || initialize(arguments[2]) != CKR_OK) return EXIT_FAILURE;
    check_use(strtoul(arguments[4], NULL, 10), read_text(arguments[3], pin));
    provider->C_Finalize(NULL);
    if (failed > 0) puts("The application can work, but it cannot fail over to every node.");
    return failed > 0 ? EXIT_DEGRADED : EXIT_SUCCESS;
}
