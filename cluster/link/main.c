/* hsmclusterd, hsmcluster and hsmcluster-bench are hard links to one file, because three quarters of their code are
   the same libraries. The file's name selects the program. hsmtokend is separate: it handles keys and has no HTTP. */

#include <limits.h>
#include <string.h>
#include <unistd.h>

int hsmclusterd_main(int count, char **arguments);
int hsmcluster_main(int count, char **arguments);
int hsmcluster_bench_main(int count, char **arguments);

int main(int count, char **arguments) {
    /* Unlike the first argument, this does not depend on the caller or on the name of a symbolic link. */
    char path[PATH_MAX] = "";
    const char *name = readlink("/proc/self/exe", path, sizeof path - 1) > 0 || count == 0 ? path : arguments[0];
    const char *slash = strrchr(name, '/');
    if (slash) name = slash + 1;
    if (strstr(name, "hsmclusterd")) return hsmclusterd_main(count, arguments);
    if (strstr(name, "hsmcluster-bench")) return hsmcluster_bench_main(count, arguments);
    return hsmcluster_main(count, arguments);
}
