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
	uint64_t len; /* bytes so far; the last len % SHA256_BLOCK of them wait in `block` */
	uint8_t block[SHA256_BLOCK];
} Sha256;

void sha256_begin(Sha256 *h);
void sha256_add(Sha256 *h, const void *data, size_t len);
/* The hash of all that was added. Nothing of it is left in *h. */
void sha256_end(Sha256 *h, uint8_t out[SHA256_SIZE]);

/* A key of HMAC-SHA-256, made ready for many texts. Wipe it after use. */
typedef struct HmacKey {
	Sha256 inner, outer;
} HmacKey;
void hmac_key(HmacKey *k, Slice key);
void hmac_with(const HmacKey *k, const Slice *pieces, int n, uint8_t out[SHA256_SIZE]);
/* The HMAC of these bytes takes their place: two blocks, the least that there can be. */
void hmac_again(const HmacKey *k, uint8_t hash[SHA256_SIZE]);

/* HMAC-SHA-256 of n pieces, one behind the other. The caller sees to it that no other pieces give the same bytes. */
void hmac_sha256(Slice key, const Slice *pieces, int n, uint8_t out[SHA256_SIZE]);

/* Are they equal? Takes the same time wherever they differ, so that nobody finds a secret byte by byte. */
bool secret_equal(const void *a, const void *b, size_t len);
/* Overwrite with zeros, also where the compiler sees that nobody reads them. */
void secret_wipe(void *p, size_t len);

#endif
