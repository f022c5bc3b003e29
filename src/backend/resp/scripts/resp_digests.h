/*
 * resp_digests.h - which script a digest stands for, as the clients of this node have loaded them.
 *
 * EVALSHA names a script by the SHA-1 of its text, its *digest*. kvd has some well-known scripts built in
 * (resp_builtin.h), and has to recognize them by that name.
 *
 * Clients write the same script with different spaces and quotes, and each spelling has its own digest. So a table in
 * shared memory maps the digests of the texts that have arrived to the numbers of built-in scripts. It has a fixed
 * size, and may forget: at worst, EVALSHA answers NOSCRIPT and the client sends the text again.
 */
#ifndef BACKEND_RESP_DIGESTS_H
#define BACKEND_RESP_DIGESTS_H

#include "common/sha1.h"

/* The numbers of built-in scripts are below this. */
#define RESP_DIGEST_SCRIPTS 255

void resp_digests_put(const uint8_t digest[SHA1_SIZE], size_t script);
/* Finds the number of the built-in script with this digest. Returns false if the digest is not known. */
bool resp_digests_get(const uint8_t digest[SHA1_SIZE], size_t *script);

#endif
