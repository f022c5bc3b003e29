/*
 * size_limits.h - size limits, as administrators and users see them (storage/size_limit.h). Backends.
 *
 * A limit bounds the bytes of the keys with some prefix in one database (*keyspace*). A *cache* evicts keys to stay
 * below it, and a *quota* refuses writes. Storage enforces that. These functions add what depends on the client: a
 * change is a replicated write by an administrator, and a user is told of eviction only if its own keys may be
 * affected.
 */
#ifndef BACKEND_SIZE_LIMITS_H
#define BACKEND_SIZE_LIMITS_H

#include "backend/admin.h"
#include "storage/size_limit.h"

/*
 * Sets the limit, or removes the one with its keyspace and prefix if l->bytes is 0. Returns NOT_FOUND if there is none
 * to remove. REQUIRES the permission admin, no read, and no other writes of the client.
 */
KV_CHECK Status op_change_limit(Client *c, const SizeLimit *l, int timeout_ms);
/* May a cache evict a key of this keyspace that the client may read or write? */
bool op_may_lose_keys(uint8_t space);
/* Calls `emit` for the metrics of each size limit, for STATS. */
KV_CHECK Status limit_metrics_emit(StatsEmit emit, void *arg);

#endif
