/*
 * value_size.h - refuses a value that is larger than the setting max_value_size.
 *
 * The limit applies to what clients send, so the protocols check it, and not storage. This function gives them one
 * message; the Redis protocol and HTTP's JSON requests have their own. A stored value may be larger, for example if the
 * setting was lowered since. Commands that only copy such a value do not check.
 */
#ifndef BACKEND_VALUE_SIZE_H
#define BACKEND_VALUE_SIZE_H

#include "common/config.h"
#include "common/status.h"

/* Returns VALUE_TOO_LARGE if a value of this size exceeds the setting max_value_size. */
KV_CHECK static inline Status
value_size_check(uint64_t size)
{
	if (size <= (uint64_t) config.max_value_size)
		return ST_OK;
	return status_fail(ST_VALUE_TOO_LARGE, "a value has at most %lld bytes (max_value_size), this one %llu",
					   (long long) config.max_value_size, (unsigned long long) size);
}

#endif
