// Preloaded into the nodes of an end-to-end test, to make one node's disk slow, stalled or full.
//
// FAULTY_DISK names a file with one byte for each node number, a value of `enum fault`. A process finds its number in
// its configuration path, .../node-N/node.yaml; other processes are not affected.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

enum fault { NONE, SLOW, STALLED, FULL };
enum { NODES = 10, SLOW_MICROSECONDS = 400000, POLL_MICROSECONDS = 10000 };

static const volatile unsigned char *control;

__attribute__((constructor)) static void attach(int count, const char *const *arguments) {
    static const char suffix[] = "/node.yaml";
    const char *path = getenv("FAULTY_DISK");
    const char *end = count > 0 ? strstr(arguments[count - 1], suffix) : NULL;
    if (!path || !end || end == arguments[count - 1] || end[-1] < '0' || end[-1] > '9') return;
    int descriptor = open(path, O_RDONLY | O_CLOEXEC);
    const unsigned char *faults = mmap(NULL, NODES, PROT_READ, MAP_SHARED, descriptor, 0);
    close(descriptor);
    if (faults != MAP_FAILED) control = faults + (end[-1] - '0');
}

static enum fault current(void) { return control ? (enum fault)*control : NONE; }

static int delayed(long call, int descriptor) {
    if (current() == SLOW) usleep(SLOW_MICROSECONDS);
    while (current() == STALLED) usleep(POLL_MICROSECONDS);
    return (int)syscall(call, descriptor);
}

// A full disk accepts overwrites. SQLite's write-ahead log is treated as always growing, or the node could take
// minutes to notice. The node's own output is assumed to be on another disk.
static int lacks_space(int descriptor, off_t offset, size_t count) {
    struct stat status;
    if (current() != FULL || descriptor <= STDERR_FILENO || fstat(descriptor, &status) || !S_ISREG(status.st_mode)) {
        return 0;
    }
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, sizeof path - 1) < 0 || strstr(path, "/memfd:")) return 0;
    if (offset < 0) offset = lseek(descriptor, 0, SEEK_CUR);
    errno = ENOSPC;
    return offset + (off_t)count > status.st_size || strstr(path, "-wal");
}

int fsync(int descriptor) { return delayed(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return delayed(SYS_fdatasync, descriptor); }

ssize_t write(int descriptor, const void *bytes, size_t count) {
    return lacks_space(descriptor, -1, count) ? -1 : syscall(SYS_write, descriptor, bytes, count);
}

ssize_t pwrite64(int descriptor, const void *bytes, size_t count, off_t offset) {
    return lacks_space(descriptor, offset, count) ? -1 : syscall(SYS_pwrite64, descriptor, bytes, count, offset);
}

ssize_t pwrite(int descriptor, const void *bytes, size_t count, off_t offset) {
    return pwrite64(descriptor, bytes, count, offset);
}

int posix_fallocate(int descriptor, off_t offset, off_t length) {
    int (*real)(int, off_t, off_t) = (int (*)(int, off_t, off_t))dlsym(RTLD_NEXT, "posix_fallocate");
    return current() == FULL ? ENOSPC : real(descriptor, offset, length);
}

int statvfs(const char *path, struct statvfs *status) {
    int (*real)(const char *, struct statvfs *) = (int (*)(const char *, struct statvfs *))dlsym(RTLD_NEXT, "statvfs");
    int result = real(path, status);
    if (result == 0 && current() == FULL) status->f_bavail = 0;
    return result;
}
