/*
 * sha256.h - SHA-256 (FIPS 180-4) and HMAC with it (RFC 2104), and what handling secrets needs beside them.
 *
 * Logins and the proofs between nodes need them, also in a build without OpenSSL. A password is hashed thousands of
 * times with one key, so an HMAC key can be prepared once.
 */
#ifndef COMMON_SHA256_H
#define COMMON_SHA256_H

#include "common/bytes.h"

#define SHA256_SIZE 32
#define SHA256_BLOCK 64

typedef struct Sha256 {
	uint32_t state[8];
	/* The bytes that were added so far. The last len % SHA256_BLOCK of them wait in `block`. */
	uint64_t len;
	uint8_t block[SHA256_BLOCK];
} Sha256;

void sha256_begin(Sha256 *h);
void sha256_add(Sha256 *h, const void *data, size_t len);
/* Writes the hash of all added bytes to `out`, and wipes *h. */
void sha256_end(Sha256 *h, uint8_t out[SHA256_SIZE]);

/* A key of HMAC-SHA-256 that is prepared for many messages. Wipe it after use. */
typedef struct HmacKey {
	Sha256 inner, outer;
} HmacKey;
void hmac_key(HmacKey *k, Slice key);
void hmac_with(const HmacKey *k, const Slice *pieces, int n, uint8_t out[SHA256_SIZE]);
/* Replaces the 32 bytes of `hash` by their HMAC. It hashes only two blocks, for the inner loop of PBKDF2. */
void hmac_again(const HmacKey *k, uint8_t hash[SHA256_SIZE]);

/*
 * Computes HMAC-SHA-256 of the concatenation of n pieces. The caller has to ensure that different pieces cannot give
 * the same concatenation.
 */
void hmac_sha256(Slice key, const Slice *pieces, int n, uint8_t out[SHA256_SIZE]);

/*
 * Returns whether two byte strings are equal. The time does not depend on where they differ, so an attacker cannot
 * guess a secret byte by byte.
 */
bool secret_equal(const void *a, const void *b, size_t len);
/* Overwrites memory with zeros, in a way that the compiler cannot optimize away. */
void secret_wipe(void *p, size_t len);

#endif
