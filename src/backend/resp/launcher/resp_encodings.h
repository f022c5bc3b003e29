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

/* Postmaster, before fork. */
size_t resp_encodings_shmem_size(void);
void resp_encodings_shmem_init(void *mem);

/* The name of the i-th parameter; NULL: there are fewer. Some have two names. */
const char *resp_encoding_name(size_t i);
const char *resp_encoding_value(size_t i, char room[ENCODING_TEXT_MAX]);
/* BAD_REQUEST, in Redis' words. */
KV_CHECK Status resp_encoding_set(size_t i, Slice value, bool only_check);

/* tracking-table-max-keys; UINT64_MAX if that is 0. */
uint64_t resp_tracked_keys_max(void);

/* A size as Redis' parameters take it, such as 2048 or 2kb. BAD_REQUEST, in Redis' words. */
KV_CHECK Status resp_parameter_bytes(Slice text, int64_t *n);

#endif
