// What the provider asks of its system, for Windows; system.c has it. The functions of the C library that its sources
// call have their usual names here. All types have one size for Swift, which believes to be on a system with a `long`
// of eight bytes, and
// for mingw: so there is no `long`.
#ifndef HSMCLUSTER_WINDOWS_SYSTEM_H
#define HSMCLUSTER_WINDOWS_SYSTEM_H

#include <stddef.h>
#include <stdint.h>

// Windows' libraries have functions of these names, too, with other types.
#define HSMCLUSTER(name) __asm__("HSMCluster_" #name)

// Windows' own numbers: `errno` is what GetLastError or WSAGetLastError said.
#define ENOENT 2
#define EFBIG 223
#define EINTR 10004
#define EAGAIN 10035
#define ETIMEDOUT 10060

#define MSG_DONTWAIT 0
#define MSG_NOSIGNAL 0
#define SHUT_RDWR 2
#define POLLIN 1
#define POLLOUT 4
#define CLOCK_MONOTONIC 1

struct pollfd {
    int32_t fd;
    int16_t events, revents;
};
struct timespec {
    int64_t tv_sec, tv_nsec;
};
typedef int32_t pid_t;

int32_t *HSMCluster_errno(void);
ptrdiff_t recv(int32_t socket, void *bytes, size_t count, int32_t flags) HSMCLUSTER(recv);
ptrdiff_t send(int32_t socket, const void *bytes, size_t count, int32_t flags) HSMCLUSTER(send);
int32_t shutdown(int32_t socket, int32_t how) HSMCLUSTER(shutdown);
int32_t close(int32_t socket) HSMCLUSTER(close);
int32_t poll(struct pollfd *polls, uint64_t count, int32_t milliseconds) HSMCLUSTER(poll);
int32_t clock_gettime(int32_t clock, struct timespec *time) HSMCLUSTER(clock_gettime);
pid_t getpid(void) HSMCLUSTER(getpid);
int32_t HSMCluster_processors(void);
int32_t usleep(uint32_t microseconds) HSMCLUSTER(usleep);

// Sockets. Both return what is negative on an error, whose number is then in errno.
//
// The addresses of a host, one after the other: a byte for the length, the family, the bytes of the sockaddr.
int32_t HSMCluster_resolve(const char *host, uint16_t port, int32_t isNumeric, uint8_t *addresses, int32_t room);
int32_t HSMCluster_connect(int32_t family, const uint8_t *address, int32_t length, int32_t idleSeconds, int32_t intervalSeconds);
int32_t HSMCluster_pending_error(int32_t socket);

// Files. Paths and texts are UTF-8.
//
// The length of a file, which is read as far as there is room; -1 on an error, whose number is then in errno.
// `isExposed` is set where everybody may read the file.
int64_t HSMCluster_read_file(const char *path, uint8_t *bytes, int64_t room, int32_t *isExposed);
int32_t HSMCluster_append(const char *path, const char *text);
// %ProgramData%\HSMCluster\provider.conf
const char *HSMCluster_configuration_path(void);
// The time in UTC, as in 2026-01-31T23:59:59Z.
void HSMCluster_timestamp(char *text, int32_t room);
// To the event log, and to standard error where there is one.
void HSMCluster_log(const char *line);
// The system's words for an error. Returns their length.
int32_t HSMCluster_text(int32_t error, char *text, int32_t room);

// Starts a thread that nobody joins. Returns 0, or the error.
int32_t HSMCluster_start_thread(uint32_t (*body)(void *), void *argument);

// Locks.
void *HSMCluster_make_lock(void);
void HSMCluster_free_lock(void *lock);
void HSMCluster_lock(void *lock);
int32_t HSMCluster_try_lock(void *lock);
void HSMCluster_unlock(void *lock);

#endif
