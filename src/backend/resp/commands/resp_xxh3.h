/*
 * resp_xxh3.h - the digest of a value, as DIGEST answers it. Pure.
 *
 * A client can make SET or DELEX depend on this hash of the old value, and so need not send a long value back.
 */
#ifndef BACKEND_RESP_XXH3_H
#define BACKEND_RESP_XXH3_H

#include "common/bytes.h"

/* XXH3 of 64 bits, with seed 0 and the default secret. Clients compute the same, so it must never change. */
uint64_t resp_xxh3(Slice s);

#endif
