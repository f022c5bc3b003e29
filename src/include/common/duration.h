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

/* Rules that a caller can add. */
enum {
	DURATION_NEEDS_UNIT = 1, /* refuse a bare number; without this rule it is milliseconds */
	/* Refuse a fraction of a millisecond; without this rule it is rounded, but never to 0. */
	DURATION_WHOLE_MS = 2,
	DURATION_LONG = 4,        /* the time is often months long: refuse "6m", which otherwise means minutes */
	DURATION_BARE_SECONDS = 8 /* a bare number is seconds, as in some parameters of Redis */
};

/*
 * Takes "250ms", "1.5s", "5m", "2w", "30 days", "30D" and "1d12h". USAGE: the text is no duration, and the detail
 * lists the units. VALUE_TOO_LARGE: it is longer than DURATION_MAX_MS.
 */
KV_CHECK Status duration_parse(Slice text, unsigned rules, uint64_t *ms);

#endif
