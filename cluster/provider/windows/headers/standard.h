// As much of the C library as OpenSSL's headers speak of. The build gives it the names of all headers that they
// include.
#ifndef HSMCLUSTER_WINDOWS_STANDARD_H
#define HSMCLUSTER_WINDOWS_STANDARD_H

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

typedef struct standard_file FILE;
typedef int64_t time_t;
typedef int64_t ssize_t, off_t;
struct tm;
struct timeval;
void *memchr(const void *bytes, int byte, size_t count);
size_t strlen(const char *);
void *memcpy(void *restrict target, const void *restrict source, size_t count);

// Of accept4, which no application calls.
#define SOCK_NONBLOCK 0
#define SOCK_CLOEXEC 0
struct sockaddr;
typedef int socklen_t;

#endif
