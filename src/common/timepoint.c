/*
 * timepoint.c - points in time to text and back. Pure, but for the time zone.
 *
 * A point in time is given in milliseconds since 1970. Operators name one to restore a backup or to read old
 * data, often by pasting it from other output. So the parser takes many forms, among them all that this file prints
 * (common/timepoint.h).
 */
#include "common/timepoint.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/duration.h"
#include "common/integer.h"

#define DIGITS "0123456789"
#define UNIX_DIGITS_MAX 11 /* A Unix time with more digits than this is not in seconds. */
#define UNIX_DIGITS_NOW 10
#define WRITTEN_MAX 80
#define NAME_LETTERS 3 /* The length of the abbreviated name of a month or a weekday. */

void
timepoint_text(uint64_t ms, char out[TIMEPOINT_TEXT])
{
	time_t s = (time_t) (ms / 1000);
	struct tm t;

	localtime_r(&s, &t);
	strftime(out, TIMEPOINT_TEXT, "%Y-%m-%d %H:%M:%S %Z", &t);
}

void
timepoint_text_exact(uint64_t ms, char out[TIMEPOINT_TEXT])
{
	char whole[TIMEPOINT_TEXT], fraction[8] = "";
	const char *zone;

	timepoint_text(ms, whole);
	/* A deadline's year may have up to nine digits. */
	zone = strrchr(whole, ' ');
	if (zone == NULL)
		zone = whole + strlen(whole);
	if (ms % 1000 != 0)
		snprintf(fraction, sizeof fraction, ".%03u", (unsigned) (ms % 1000));
	snprintf(out, TIMEPOINT_TEXT, "%.*s%s%s", (int) (zone - whole), whole, fraction, zone);
}

void
timepoint_text_utc(uint64_t ms, char out[TIMEPOINT_TEXT])
{
	time_t s = (time_t) (ms / 1000);
	struct tm t;

	gmtime_r(&s, &t);
	strftime(out, TIMEPOINT_TEXT, "%Y-%m-%dT%H:%M:%SZ", &t);
}

/*
 * Reads exactly `digits` digits, and then the character `behind` unless that is 0. Returns false if something else is
 * there.
 */
static bool
number(const char **p, int digits, char behind, int *out)
{
	*out = 0;
	for (int i = 0; i < digits; i++, ++*p) {
		if (**p < '0' || **p > '9')
			return false;
		*out = *out * 10 + (**p - '0');
	}
	if (behind != 0 && *(*p)++ != behind)
		return false;
	return true;
}

/*
 * Reads an optional fraction of a second into *ms. Digits after the third are dropped, because the log counts
 * milliseconds.
 */
static bool
fraction(const char **p, int *ms)
{
	size_t digits;

	*ms = 0;
	if (**p != '.' && **p != ',')
		return true;
	digits = strspn(++*p, DIGITS);
	for (size_t i = 0; i < 3; i++)
		*ms = *ms * 10 + (i < digits ? (*p)[i] - '0' : 0);
	*p += digits;
	return digits > 0;
}

/*
 * Reads "2026-12-18 14:59:07.250", or "20261218T145907" as in the name of a backup. tm_year and tm_mon get the numbers
 * as written.
 */
static bool
date_and_time(const char **p, struct tm *t, int *ms)
{
	bool compact = strspn(*p, DIGITS) == 8;
	char dash = compact ? '\0' : '-';

	*ms = 0;
	if (!number(p, 4, dash, &t->tm_year) || !number(p, 2, dash, &t->tm_mon) ||
		!number(p, 2, 0, &t->tm_mday) || (**p != ' ' && **p != 'T' && **p != 't'))
		return false;
	++*p;
	if (!number(p, 2, compact ? '\0' : ':', &t->tm_hour) || !number(p, 2, 0, &t->tm_min))
		return false;
	if (compact || **p == ':') {
		*p += !compact;
		if (!number(p, 2, 0, &t->tm_sec) || !fraction(p, ms))
			return false;
	}
	return t->tm_year >= 1970 && t->tm_mon >= 1 && t->tm_mon <= 12 && t->tm_mday >= 1 && t->tm_hour <= 23 &&
		   t->tm_min <= 59 && t->tm_sec <= 60;
}

static int
days_of_month(const struct tm *t)
{
	static const int days[] = { 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31 };
	bool leap = t->tm_year % 4 == 0 && (t->tm_year % 100 != 0 || t->tm_year % 400 == 0);

	return days[t->tm_mon - 1] + (t->tm_mon == 2 && leap);
}

/* Returns the seconds since 1970 of a time in UTC. Here tm_year is the full year, and tm_mon counts from 1. */
static int64_t
utc_seconds(const struct tm *t)
{
	/* The year begins in March here, so that the day that some years have more is the last one. */
	int64_t y = t->tm_mon <= 2 ? t->tm_year - 1 : t->tm_year, month = (t->tm_mon + 9) % 12;
	int64_t days = 365 * y + y / 4 - y / 100 + y / 400 + (153 * month + 2) / 5 + t->tm_mday - 1 - 719468;

	return ((days * 24 + t->tm_hour) * 60 + t->tm_min) * 60 + t->tm_sec;
}

/* Returns the seconds since 1970 of a local time, read as summer time or as standard time of this process's zone. */
static int64_t
local_seconds(struct tm t, bool summer)
{
	t.tm_year -= 1900;
	t.tm_mon -= 1;
	t.tm_isdst = summer;
	return (int64_t) mktime(&t);
}

/* Returns by how many seconds local clocks are ahead of UTC at this time. */
static int64_t
local_offset(int64_t seconds)
{
	time_t s = (time_t) seconds;
	struct tm t;

	localtime_r(&s, &t);
	t.tm_year += 1900;
	t.tm_mon += 1;
	return utc_seconds(&t) - seconds;
}

/*
 * Finds the earlier and the later time at which local clocks show `t`, which differ if the clocks are set back. Returns
 * false if the clocks skip `t`.
 */
static bool
local_readings(const struct tm *t, int64_t seconds[2])
{
	int64_t shown = utc_seconds(t);
	bool found = false;

	/* The offsets of the day before and of the day after are the two that can apply. */
	for (int64_t day = -1; day <= 1; day += 2) {
		int64_t ahead = local_offset(shown + day * 86400);

		if (local_offset(shown - ahead) != ahead)
			continue;
		seconds[1] = shown - ahead;
		seconds[0] = found ? seconds[0] : seconds[1];
		found = true;
	}
	return found;
}

/*
 * Parses an offset from UTC, "+01:00", "+0100" or "+01", into seconds. A zone's name may follow, as Go prints it:
 * "+0100 CET".
 */
static bool
offset(const char *p, int64_t *seconds)
{
	int sign = *p == '-' ? -1 : 1, hours, minutes = 0;

	if (*p != '+' && *p != '-')
		return false;
	p++;
	if (!number(&p, 2, 0, &hours))
		return false;
	if (*p != '\0' && *p != ' ') {
		p += *p == ':';
		if (!number(&p, 2, 0, &minutes))
			return false;
	}
	if (*p == ' ' && p[1] != '\0')
		p += 1 + strspn(p + 1, "ABCDEFGHIJKLMNOPQRSTUVWXYZ");
	*seconds = (int64_t) sign * (hours * 3600 + minutes * 60);
	return *p == '\0' && hours <= 23 && minutes <= 59;
}

/*
 * Returns whether `zone` is UTC or an offset. An offset is stored in *ahead, in seconds, and UTC leaves *ahead
 * unchanged.
 */
static bool
fixed_zone(const char *zone, int64_t *ahead)
{
	return strcasecmp(zone, "Z") == 0 || strcasecmp(zone, "UTC") == 0 || strcasecmp(zone, "GMT") == 0 ||
		   offset(zone, ahead);
}

static Status
fail_spelling(const char *text)
{
	return status_fail(
		ST_USAGE,
		"\"%.64s\" is not a valid time: write \"5min ago\", \"14:59\" or \"2026-12-18 14:59:07\" for local "
		"time, "
		"add Z or an offset such as +01:00 for another zone, or write @ and the seconds since 1970",
		text);
}

/*
 * Parses a Unix time such as "@1798272718", with an optional fraction. The @ may be missing before ten digits, as
 * metrics print them.
 */
static bool
unix_time(const char *p, int64_t *seconds, int *ms)
{
	bool marked = *p == '@';
	size_t digits = strspn(p + marked, DIGITS);

	if (marked ? digits == 0 || digits > UNIX_DIGITS_MAX : digits != UNIX_DIGITS_NOW)
		return false;
	p += marked;
	*seconds = strtoll(p, NULL, 10);
	p += digits;
	return fraction(&p, ms) && *p == '\0';
}

/* Returns the position, from 1 on, of a three-letter name in a list such as "JanFeb...", or 0 if it is not there. */
static int
name_number(const char *word, const char *names)
{
	for (size_t i = 0; strlen(word) == NAME_LETTERS && names[i] != '\0'; i += NAME_LETTERS)
		if (strncasecmp(word, names + i, NAME_LETTERS) == 0)
			return (int) (i / NAME_LETTERS) + 1;
	return 0;
}

/* The kinds of words in a date as date(1) prints it. Their order depends on the locale. */
enum { WORD_WEEKDAY, WORD_MONTH, WORD_DAY, WORD_YEAR, WORD_CLOCK, WORD_HALF, WORD_ZONE, WORD_KINDS };
#define MONTHS "JanFebMarAprMayJunJulAugSepOctNovDec"

static int
kind_of_word(const char *word)
{
	size_t digits = strspn(word, DIGITS);

	if (word[digits] == '\0')
		return digits <= 2 ? WORD_DAY : WORD_YEAR;
	if (digits >= 1 && digits <= 2 && word[digits] == ':')
		return WORD_CLOCK;
	if (strcasecmp(word, "AM") == 0 || strcasecmp(word, "PM") == 0)
		return WORD_HALF;
	if (name_number(word, MONTHS) != 0)
		return WORD_MONTH;
	return name_number(word, "MonTueWedThuFriSatSun") != 0 ? WORD_WEEKDAY : WORD_ZONE;
}

/*
 * Writes the date in `word` as YYYY-MM-DD. If the words have no date, it is today in `zone`. Returns false for an
 * incomplete date.
 */
static bool
date_of_words(const char *const word[WORD_KINDS], const char *zone, uint64_t now_ms, char out[TIMEPOINT_TEXT])
{
	int64_t now = (int64_t) (now_ms / 1000), ahead = 0;
	time_t shown;
	struct tm t;

	if (word[WORD_YEAR] != NULL && word[WORD_MONTH] != NULL && word[WORD_DAY] != NULL)
		return snprintf(out, TIMEPOINT_TEXT, "%s-%02d-%02ld", word[WORD_YEAR],
						name_number(word[WORD_MONTH], MONTHS),
						strtol(word[WORD_DAY], NULL, 10)) < TIMEPOINT_TEXT;
	for (int kind = WORD_WEEKDAY; kind <= WORD_YEAR; kind++)
		if (word[kind] != NULL)
			return false;
	shown = (time_t) (now + (fixed_zone(zone, &ahead) ? ahead : local_offset(now)));
	return strftime(out, TIMEPOINT_TEXT, "%Y-%m-%d", gmtime_r(&shown, &t)) > 0;
}

/* Rewrites "14:59", and "Fri Dec 18 02:59:07 PM CET 2026" as date(1) prints it, for date_and_time(). */
static bool
rewrite_words(const char *text, uint64_t now_ms, char out[WRITTEN_MAX])
{
	char copy[WRITTEN_MAX], date[TIMEPOINT_TEXT], *rest = NULL, *minutes;
	const char *word[WORD_KINDS] = { NULL }, *zone;
	long hour;

	if (snprintf(copy, sizeof copy, "%s", text) >= WRITTEN_MAX)
		return false;
	for (char *w = strtok_r(copy, " ,", &rest); w != NULL; w = strtok_r(NULL, " ,", &rest)) {
		int kind = kind_of_word(w);

		if (word[kind] != NULL || (kind == WORD_ZONE && word[WORD_CLOCK] == NULL))
			return false;
		word[kind] = w;
	}
	if (word[WORD_CLOCK] == NULL)
		return false;
	hour = strtol(word[WORD_CLOCK], &minutes, 10);
	if (word[WORD_HALF] != NULL && (hour < 1 || hour > 12))
		return false;
	if (word[WORD_HALF] != NULL)
		hour = hour % 12 + (strcasecmp(word[WORD_HALF], "PM") == 0 ? 12 : 0);
	zone = word[WORD_ZONE] != NULL ? word[WORD_ZONE] : "";
	return date_of_words(word, *zone != '\0' ? zone : minutes + strspn(minutes, DIGITS ":."), now_ms, date) &&
		   snprintf(out, WRITTEN_MAX, "%s %02ld%s%s%s", date, hour, minutes, *zone != '\0' ? " " : "", zone) <
			   WRITTEN_MAX;
}

static Status
calendar_time(const char *text, uint64_t now_ms, int64_t seconds[2], int *ms)
{
	char rewritten[WRITTEN_MAX];
	const char *zone = rewrite_words(text, now_ms, rewritten) ? rewritten : text;
	struct tm t = { .tm_sec = 0 };
	int64_t ahead = 0;

	if (!date_and_time(&zone, &t, ms))
		return fail_spelling(text);
	if (t.tm_mday > days_of_month(&t))
		return status_fail(ST_USAGE, "\"%s\" is not a valid time: that month has %d days", text,
						   days_of_month(&t));
	zone += strspn(zone, " ");
	if (fixed_zone(zone, &ahead))
		seconds[0] = utc_seconds(&t) - ahead;
	else if (*zone == '\0' || (strcmp(zone, tzname[0]) == 0 && strcmp(zone, tzname[1]) == 0))
		return local_readings(&t, seconds) ? ST_OK
										   : status_fail(ST_USAGE,
														 "\"%s\" is not a valid time: the clocks of this "
														 "time zone skip it; add Z or an offset "
														 "such as +01:00 if you mean another zone",
														 text);
	else if (strcmp(zone, tzname[0]) == 0 || strcmp(zone, tzname[1]) == 0)
		seconds[0] = local_seconds(t, strcmp(zone, tzname[1]) == 0);
	else
		return fail_spelling(text);
	seconds[1] = seconds[0];
	return ST_OK;
}

/*
 * Parses the `len` bytes before "ago" as a duration, and subtracts that from now_ms. They may end in a space, or in a
 * plus as in a URL.
 */
static Status
time_ago(const char *text, size_t len, uint64_t now_ms, uint64_t *ms)
{
	uint64_t ago;

	len -= len > 0 && (text[len - 1] == ' ' || text[len - 1] == '+');
	if (duration_parse(slice_of(text, len), DURATION_NEEDS_UNIT, &ago) != ST_OK)
		return ST_USAGE;
	*ms = ago < now_ms ? now_ms - ago : 1;
	return ST_OK;
}

Status
timepoint_readings(const char *text, uint64_t now_ms, uint64_t *earlier_ms, uint64_t *later_ms)
{
	int64_t seconds[2] = { 0, 0 };
	size_t len = strlen(text);
	int rest = 0;

	if (len >= 3 && strcmp(text + len - 3, "ago") == 0) {
		KV_TRY(time_ago(text, len - 3, now_ms, later_ms));
		*earlier_ms = *later_ms;
		return ST_OK;
	}
	tzset();
	if (unix_time(text, &seconds[0], &rest))
		seconds[1] = seconds[0];
	else
		KV_TRY(calendar_time(text, now_ms, seconds, &rest));
	/* For a restore, the time 0 means "the newest". */
	if (seconds[0] <= 0)
		return status_fail(ST_USAGE, "\"%s\" is not a time that a backup can have: it is too early", text);
	*earlier_ms = (uint64_t) seconds[0] * 1000 + (uint64_t) rest;
	*later_ms = (uint64_t) seconds[1] * 1000 + (uint64_t) rest;
	return ST_OK;
}

Status
timepoint_or_version(const char *text, uint64_t now_ms, uint64_t *out, bool *is_time)
{
	uint64_t earlier;

	*is_time = !integer_parse_u64(slice_str(text), out) || *out == 0;
	if (!*is_time || timepoint_readings(text, now_ms, &earlier, out) == ST_OK)
		return ST_OK;
	return status_prefix(ST_USAGE, "this is no version and no time");
}

bool
timepoint_is_backup_id(const char *text)
{
	return strspn(text, DIGITS) == 8 && text[8] == 'T' && strspn(text + 9, DIGITS) == 6 &&
		   strcmp(text + 15, "Z") == 0;
}
