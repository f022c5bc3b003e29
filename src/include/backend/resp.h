/*
 * resp.h - the Redis protocol of doc/redis.md, as a backend's protocol.
 */
#ifndef BACKEND_RESP_H
#define BACKEND_RESP_H

#include "backend/client.h"

extern const Protocol resp_protocol;

/* What its backends share: postmaster, before fork. */
size_t resp_shmem_size(void);
KV_CHECK Status resp_shmem_init(void *mem);
size_t resp_digests_shmem_size(void);
KV_CHECK Status resp_digests_shmem_init(void *mem);
size_t resp_roster_shmem_size(int slots);
void resp_roster_shmem_init(void *mem, int slots);
size_t resp_pubsub_shmem_size(int slots);
void resp_pubsub_shmem_init(void *mem, int slots);

#endif
