/*
 * sha1.h - SHA-1 (FIPS 180-4). Redis clients name scripts by it. It is broken for signatures: protect nothing with it.
 *
 * EVALSHA needs it also in a build without OpenSSL. A script is in memory as a whole, so one call hashes all of it.
 */
#ifndef COMMON_SHA1_H
#define COMMON_SHA1_H

#include "common/bytes.h"

#define SHA1_SIZE 20

void sha1(Slice data, uint8_t out[SHA1_SIZE]);

#endif
