/*
 * value_size.h - the setting max_value_size. Each protocol checks the values that clients send; the Redis protocol has
 * its own text for that. Stored values may be larger, so commands that only copy them do not check.
 */
#ifndef BACKEND_VALUE_SIZE_H
#define BACKEND_VALUE_SIZE_H

#include "common/config.h"
#include "common/status.h"

/* VALUE_TOO_LARGE. */
KV_CHECK static inline Status
value_size_check(uint64_t size)
{
	if (size <= (uint64_t) config.max_value_size)
		return ST_OK;
	return status_fail(ST_VALUE_TOO_LARGE, "a value has at most %lld bytes (max_value_size), this one %llu",
					   (long long) config.max_value_size, (unsigned long long) size);
}

#endif
