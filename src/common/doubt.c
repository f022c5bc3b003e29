/*
 * doubt.c - the warnings of bare numbers and starred prefixes. Pure; kvctl and kvd use it.
 *
 * A time of "30" means milliseconds, and the prefix "user:*" has a literal star. People mostly mean something else.
 * But such values are valid, and scripts may rely on them, so they only get a warning (common/doubt.h).
 */
#include "common/doubt.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/duration.h"
#include "common/size.h"

/*
 * A number without a unit gets no warning from these values on, because it was probably computed in the base unit. 30
 * days in seconds are still below MEANT_MS.
 */
#define MEANT_MS 3600000
#define MEANT_BYTES (1u << 20)
/* No version is lower than this, because the log begins after one segment, and no segment is smaller. */
#define VERSION_LEAST (1u << 20)
#define WEEK_S 604800
#define SHOWN_BYTES 80

static bool
is_bare(const char *text)
{
	return text[strspn(text, "0123456789.")] == '\0';
}

bool
doubt_duration(const char *name, const char *text, unsigned rules, char out[DOUBT_TEXT])
{
	bool is_long = (rules & DURATION_LONG) != 0;
	uint64_t ms;

	if (!is_bare(text) || duration_parse(slice_str(text), rules, &ms) != ST_OK || ms == 0 ||
		(ms >= MEANT_MS && !is_long))
		return false;
	(void) snprintf(out, DOUBT_TEXT,
					is_long ? "%.64s %.20s means milliseconds; add a unit, such as %.20sd for days"
							: "%.64s %.20s means milliseconds; write %.20ss for seconds, or add ms",
					name, text, text);
	return true;
}

bool
doubt_size(const char *name, const char *text, char out[DOUBT_TEXT])
{
	uint64_t bytes;

	if (!is_bare(text) || size_parse(slice_str(text), &bytes) != ST_OK || bytes == 0 || bytes >= MEANT_BYTES)
		return false;
	(void) snprintf(out, DOUBT_TEXT, "%.64s %.20s means bytes; write %.20sMB for megabytes, or add B", name,
					text, text);
	return true;
}

bool
doubt_version(const char *name, uint64_t version, uint64_t now_ms, char out[DOUBT_TEXT])
{
	bool is_small = version < VERSION_LEAST;

	if (!is_small && (version > now_ms / 1000 + WEEK_S || version + WEEK_S < now_ms / 1000))
		return false;
	(void) snprintf(out, DOUBT_TEXT,
					is_small ? "%.64s %" PRIu64
							   " means a version before the first write; for a time, write '%" PRIu64
							   "min ago'"
							 : "%.64s %" PRIu64 " means a version; for seconds since 1970, write @%" PRIu64,
					name, version, version);
	return true;
}

bool
doubt_prefix(Slice prefix, const char *after, char out[DOUBT_TEXT])
{
	const char *text = (const char *) prefix.data,
			   *star = prefix.len > 0 ? memchr(text, '*', prefix.len) : NULL;
	int shown = prefix.len < SHOWN_BYTES ? (int) prefix.len : SHOWN_BYTES;

	if (star == NULL)
		return false;
	(void) snprintf(out, DOUBT_TEXT,
					"the star in \"%.*s%.8s\" is not a wildcard: * is an ordinary character in a prefix. "
					"For all that begins so, write \"%.*s%.8s\"",
					shown, text, after, star - text < shown ? (int) (star - text) : shown, text, after);
	return true;
}
