/*
 * resp_key_count.h - how many keys a database has, for DBSIZE and INFO.
 */
#ifndef BACKEND_RESP_KEY_COUNT_H
#define BACKEND_RESP_KEY_COUNT_H

#include "resp_client.h"

typedef struct RespTtls {
	uint64_t keys;    /* that have a TTL */
	uint64_t mean_ms; /* of their TTLs */
} RespTtls;

/* REQUIRES a read that is open. The numbers are estimates if counting takes long. ttls may be NULL. */
KV_CHECK Status resp_count_keys(RespClient *k, int database, uint64_t *n, RespTtls *ttls);

#endif
