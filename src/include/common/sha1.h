/*
 * sha1.h - SHA-1 (FIPS 180-4). Redis clients name scripts by it. It is broken for signatures: protect nothing with it.
 */
#ifndef COMMON_SHA1_H
#define COMMON_SHA1_H

#include "common/bytes.h"

#define SHA1_SIZE 20

void sha1(Slice data, uint8_t out[SHA1_SIZE]);

#endif
