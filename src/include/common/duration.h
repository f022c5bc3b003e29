/*
 * duration.h - lengths of time as people write them, for settings, options and queries.
 *
 * One parser serves them all, so the same units work everywhere. Callers differ in what a number without a unit means,
 * and in which texts are too ambiguous, so they pass that as rules.
 */
#ifndef COMMON_DURATION_H
#define COMMON_DURATION_H

#include <stdint.h>

#include "common/bytes.h"

#define DURATION_UNITS "us, ms, s, min, h, d, w"
#define DURATION_MAX_MS (UINT64_C(1) << 53)

/* Flags for the argument `rules` of duration_parse(). */
enum {
	/* Refuse a number without a unit, which otherwise means milliseconds. */
	DURATION_NEEDS_UNIT = 1,
	/* Refuse a fraction of a millisecond; without this rule it is rounded, but never to 0. */
	DURATION_WHOLE_MS = 2,
	/* Refuse "6m", which otherwise means minutes. This is for times that are often months long. */
	DURATION_LONG = 4,
	/* A number without a unit means seconds, as in some parameters of Redis. */
	DURATION_BARE_SECONDS = 8,
	/* With DURATION_NEEDS_UNIT, take a bare 0, which is the same in every unit. */
	DURATION_BARE_ZERO = 16
};

/*
 * Parses a duration such as "250ms", "1.5s", "5m", "2w", "30 days", "30D" or "1d12h" into milliseconds. Returns USAGE
 * if the text is no duration or breaks a rule, and VALUE_TOO_LARGE if it is longer than DURATION_MAX_MS.
 */
KV_CHECK Status duration_parse(Slice text, unsigned rules, uint64_t *ms);

#endif
