// Preloaded into an application. Names under .test resolve to the loopback address, and slow.test does so only once
// the file $NAME_SERVICE_RELEASE exists. No lookup leaves the process.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

atomic_int lookups_on_other_threads;

int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints, struct addrinfo **result) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    if (!name || !strstr(name, ".test") || (hints && (hints->ai_flags & AI_NUMERICHOST)))
        return real(name, port, hints, result);
    if (gettid() != getpid()) lookups_on_other_threads++;
    const char *release = getenv("NAME_SERVICE_RELEASE");
    while (strcmp(name, "slow.test") == 0 && release && access(release, F_OK) != 0) usleep(10000);
    return real("127.0.0.1", port, hints, result);
}
