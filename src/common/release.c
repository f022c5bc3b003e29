/*
 * release.c - checks the version that another server has named (common/release.h). Pure.
 */
#include "common/release.h"

#include <inttypes.h>

#include "common/integer.h"
#include "common/slice_take.h"

Status
release_check(Slice version)
{
	Slice rest = version;
	uint64_t major, minor;

	if (!integer_parse_u64(slice_take_until(&rest, '.'), &major) ||
		!integer_parse_u64(slice_take_until(&rest, '.'), &minor))
		return status_fail(ST_BAD_VERSION, "it runs a kvd before %d.%d: " RELEASE_ADVICE,
						   RELEASE_OLDEST_MAJOR, RELEASE_OLDEST_MINOR);
	if (major > RELEASE_OLDEST_MAJOR || (major == RELEASE_OLDEST_MAJOR && minor >= RELEASE_OLDEST_MINOR))
		return ST_OK;
	return status_fail(ST_BAD_VERSION,
					   "it runs kvd %" PRIu64 ".%" PRIu64
					   ", and this one needs %d.%d or later: " RELEASE_ADVICE,
					   major, minor, RELEASE_OLDEST_MAJOR, RELEASE_OLDEST_MINOR);
}

bool
release_is_older(Slice a, Slice b)
{
	uint64_t of_a, of_b;

	while (integer_parse_u64(slice_take_until(&a, '.'), &of_a) &&
		   integer_parse_u64(slice_take_until(&b, '.'), &of_b))
		if (of_a != of_b)
			return of_a < of_b;
	return false;
}
