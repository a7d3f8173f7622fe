// OpenSSL deprecates these functions in favour of EVP_Digest, which reads openssl.cnf, loads providers and can fail.
// The core needs a pure function.
#ifndef HSMCLUSTER_CSHA256_SHIM_H
#define HSMCLUSTER_CSHA256_SHIM_H

#include <openssl/sha.h>

#pragma clang diagnostic push
#pragma clang diagnostic ignored "-Wdeprecated-declarations"

// Writes 32 bytes to `digest`.
static inline void CSHA256_hash(const unsigned char *bytes, size_t count, unsigned char *digest) {
    SHA256_CTX context;
    SHA256_Init(&context);
    SHA256_Update(&context, bytes, count);
    SHA256_Final(digest, &context);
}

static inline void CSHA256_begin(SHA256_CTX *context) { SHA256_Init(context); }

static inline void CSHA256_add(SHA256_CTX *context, const unsigned char *bytes, size_t count) {
    SHA256_Update(context, bytes, count);
}

// Writes 32 bytes to `digest`, and leaves the context as it is.
static inline void CSHA256_peek(SHA256_CTX context, unsigned char *digest) { SHA256_Final(digest, &context); }

#pragma clang diagnostic pop

#endif
