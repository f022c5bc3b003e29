/*
 * resp_encodings.h - Redis' parameters for encodings, which CONFIG changes for this node until it restarts.
 *
 * They tell Redis up to which size it stores a collection compactly, as hash-max-listpack-entries does. kvd stores
 * collections in its own way, but deployment scripts set them. So it accepts them, and keeps them in shared memory for
 * all processes. Most only decide what OBJECT ENCODING answers. A few also affect XTRIM ~, the form of a HyperLogLog,
 * or the number of keys that CLIENT TRACKING follows.
 */
#ifndef BACKEND_RESP_ENCODINGS_H
#define BACKEND_RESP_ENCODINGS_H

#include "common/bytes.h"

#define ENCODING_TEXT_MAX 24

/* The postmaster calls these before it forks. */
size_t resp_encodings_shmem_size(void);
void resp_encodings_shmem_init(void *mem);

/* Returns the name of the i-th parameter, or NULL after the last one. Some parameters appear under two names. */
const char *resp_encoding_name(size_t i);
const char *resp_encoding_value(size_t i, char room[ENCODING_TEXT_MAX]);
/*
 * Sets the i-th parameter, or with only_check only checks the value. Returns BAD_REQUEST, with Redis' message, if it is
 * invalid.
 */
KV_CHECK Status resp_encoding_set(size_t i, Slice value, bool only_check);

/* Returns tracking-table-max-keys, or UINT64_MAX if that is 0. */
uint64_t resp_tracked_keys_max(void);

/*
 * Parses a size as Redis' parameters take it, such as 2048 or 2kb. Returns BAD_REQUEST, with Redis' message, if it is
 * invalid.
 */
KV_CHECK Status resp_parameter_bytes(Slice text, int64_t *n);

#endif
