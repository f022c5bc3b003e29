/*
 * duration.c - the one parser of durations. Pure; all programs use it.
 *
 * Settings, options and queries share it, so that a text such as "1d12h" means the same everywhere. The result is in
 * milliseconds.
 *
 * A duration is a bare number, or numbers with units from the largest to the smallest.
 */
#include "common/duration.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define TEXT_MAX 64
#define NAMES_MAX 6
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define US_PER_MS 1000
#define US_PER_S INT64_C(1000000)
/* Decimal fractions are not exact in binary. A smaller error than this is not a fraction of a millisecond. */
#define TOLERANCE_MS 1e-6L

/* The units of time, whose names match in any letter case. Months and years are missing because their length varies. */
static const struct {
	int64_t us;
	const char *names[NAMES_MAX];
} units[] = {
	{ US_PER_S * 604800, { "w", "week", "weeks" } },
	{ US_PER_S * 86400, { "d", "day", "days" } },
	{ US_PER_S * 3600, { "h", "hr", "hrs", "hour", "hours" } },
	{ US_PER_S * 60, { "m", "min", "mins", "minute", "minutes" } },
	{ US_PER_S, { "s", "sec", "secs", "second", "seconds" } },
	{ US_PER_MS, { "ms", "msec", "millisecond", "milliseconds" } },
	{ 1, { "us", "usec", "microsecond", "microseconds" } },
};

/* Returns the microseconds in the unit with this name, or 0 if the name is unknown. */
static int64_t
unit_us(const char *name, size_t len)
{
	for (size_t i = 0; i < sizeof units / sizeof units[0]; i++)
		for (size_t k = 0; k < NAMES_MAX && units[i].names[k] != NULL; k++)
			if (strlen(units[i].names[k]) == len && strncasecmp(units[i].names[k], name, len) == 0)
				return units[i].us;
	return 0;
}

static Status
fail_syntax(const char *text)
{
	return status_fail(
		ST_USAGE, "\"%s\" is not a time; write a number and a unit (" DURATION_UNITS "), such as 5s or 1d12h",
		text);
}

/* Refuses a number without a unit, which means seconds to some people and milliseconds to others. */
static Status
fail_no_unit(const char *text)
{
	return status_fail(ST_USAGE,
					   "%s needs a unit (" DURATION_UNITS "), such as %ss for seconds or %sd for days", text,
					   text, text);
}

static Status
fail_months(const char *text)
{
	return status_fail(ST_USAGE,
					   "\"%s\" could mean minutes or months; write min for minutes, or use days, such as 30d",
					   text);
}

static Status
add_parts(const char *text, unsigned rules, long double *ms)
{
	const char *p = text;
	int64_t previous = INT64_MAX;

	for (*ms = 0;; p += strspn(p, " ")) {
		char *end;
		long double number;
		size_t len;
		int64_t us;

		if (strspn(p + (p == text && *p == '.'), "0123456789") == 0)
			return fail_syntax(text);
		number = strtold(p, &end);
		if (p == text && *end == '\0') {
			*ms = (rules & DURATION_BARE_SECONDS) != 0 ? number * 1000 : number;
			if (number == 0 && (rules & DURATION_BARE_ZERO) != 0)
				return ST_OK;
			return (rules & DURATION_NEEDS_UNIT) != 0 ? fail_no_unit(text) : ST_OK;
		}
		p = end + strspn(end, " ");
		len = strspn(p, LETTERS);
		if (len == 1 && (*p == 'M' || (*p == 'm' && p[1] == '\0' && previous == INT64_MAX &&
									   (rules & DURATION_LONG) != 0)))
			return fail_months(text);
		us = unit_us(p, len);
		if (us == 0 || us >= previous)
			return fail_syntax(text);
		*ms += us < US_PER_MS ? number / US_PER_MS : number * ((long double) us / US_PER_MS);
		previous = us;
		p += len;
		if (*p == '\0')
			return ST_OK;
	}
}

Status
duration_parse(Slice text, unsigned rules, uint64_t *ms)
{
	char copy[TEXT_MAX] = "";
	long double exact = 0, error;
	uint64_t rounded;

	if (text.len > 0)
		memcpy(copy, text.data, text.len < sizeof copy ? text.len : sizeof copy - 1);
	if (strlen(copy) != text.len)
		return fail_syntax(copy);
	KV_TRY(add_parts(copy, rules, &exact));
	if (exact > (long double) DURATION_MAX_MS)
		return status_fail(ST_VALUE_TOO_LARGE, "the time \"%s\" is too long", copy);
	rounded = (uint64_t) (exact + 0.5L);
	/* To many callers 0 means "no limit". */
	if (rounded == 0 && exact > 0)
		rounded = 1;
	error = exact - (long double) rounded;
	if ((rules & DURATION_WHOLE_MS) != 0 && (error > TOLERANCE_MS || error < -TOLERANCE_MS))
		return status_fail(ST_USAGE, "the time \"%s\" is not a whole number of milliseconds", copy);
	*ms = rounded;
	return ST_OK;
}
