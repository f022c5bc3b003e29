/*
 * resp_version.h - the version of Redis that this node reports, and whose answers it gives: the setting redis_version.
 *
 * A few commands answer differently in Redis 7.0 and 7.4, for example in the digits of a score, and a program may rely
 * on either form. So the operator chooses one version, and those commands ask resp_as_7_0(). The setting hides no
 * feature: commands that Redis 7.0 lacks work with both values.
 */
#ifndef BACKEND_RESP_VERSION_H
#define BACKEND_RESP_VERSION_H

#include "common/config.h"

static inline bool
resp_as_7_0(void)
{
	return config.redis_version == 0;
}

static inline const char *
resp_version(void)
{
	return resp_as_7_0() ? "7.0.15" : "7.4.7";
}

/* Returns the reported version of Redis as a number, with one byte each for major, minor and patch. */
static inline int
resp_version_number(void)
{
	return resp_as_7_0() ? 0x07000f : 0x070407;
}

#endif
