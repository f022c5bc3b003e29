/*
 * size_limits.h - size limits, as administrators and users see them (storage/size_limit.h). Backends.
 */
#ifndef BACKEND_SIZE_LIMITS_H
#define BACKEND_SIZE_LIMITS_H

#include "backend/admin.h"
#include "storage/size_limit.h"

/*
 * Sets the limit, or removes the one with its keyspace and prefix if l->bytes is 0. NOT_FOUND: there is none to remove.
 * REQUIRES the permission admin, no read, and no other writes of the client.
 */
KV_CHECK Status op_change_limit(Client *c, const SizeLimit *l, int timeout_ms);
/* May a cache evict a key of this keyspace that the client may read or write? */
bool op_may_lose_keys(uint8_t space);
/* For STATS. */
KV_CHECK Status limit_figures_emit(StatsEmit emit, void *arg);

#endif
