/*
 * args_typed.c - parses kvctl's options by their type: sizes, durations, points in time, prefixes and databases.
 *
 * This is done in one place, so that all commands take the same forms, and refuse the same ones. A *doubt* is a value
 * that is valid but probably not meant, such as an empty prefix: see confirm_doubt().
 */
#include <inttypes.h>

#include "backup/timepoint.h"
#include "common/cut.h"
#include "common/duration.h"
#include "common/size.h"
#include "kvctl.h"
#include "port/clock.h"

/* No version is lower than this, because the log begins after one segment, and no segment is smaller. */
#define VERSION_LEAST (1u << 20)
#define WEEK_S 604800
#define SHOWN_BYTES 80

int
arg_duration(Ctl *ctl, const char *name, const char *text, ArgType type, uint64_t *ms)
{
	unsigned rules = DURATION_NEEDS_UNIT | DURATION_BARE_ZERO | (type != ARG_DURATION ? DURATION_LONG : 0);
	Status st = duration_parse(slice_str(text), rules, ms);

	if (st == ST_OK && type == ARG_AGE && (*ms == 0 || *ms > clock_wall_ms()))
		st = status_fail(ST_USAGE, "%s is out of range", text);
	if (st != ST_OK)
		return ctl_usage(ctl, "%s: %s%s", name,
						 type == ARG_AGE ? "expected an age with its unit, such as 14d: " : "",
						 status_detail());
	return EXIT_DONE;
}

static int
arg_size(Ctl *ctl, const char *name, const char *text, uint64_t *bytes)
{
	if (size_parse_typed(slice_str(text), bytes) != ST_OK)
		return ctl_usage(ctl, "%s: %s", name, status_detail());
	return *bytes > 0 ? EXIT_DONE : ctl_usage(ctl, "%s must be more than 0", name);
}

/* Doubts a version that was probably meant as a time. */
static int
arg_version(Ctl *ctl, const char *name, uint64_t version, uint64_t now_s)
{
	if (version < VERSION_LEAST)
		return confirm_doubt(
			ctl,
			"%s %" PRIu64 " means a version before the first write; for a time, write '%" PRIu64 "min ago'",
			name, version, version);
	if (version > now_s + WEEK_S || version + WEEK_S < now_s)
		return EXIT_DONE;
	return confirm_doubt(ctl, "%s %" PRIu64 " means a version; for seconds since 1970, write @%" PRIu64, name,
						 version, version);
}

static int
arg_timepoint(Ctl *ctl, const char *name, const char *text, kv_at *at)
{
	uint64_t number, now_ms = clock_wall_ms();
	bool is_time;

	if (timepoint_or_version(text, now_ms, &number, &is_time) != ST_OK ||
		(is_time && timepoint_ask(text, &number) != ST_OK))
		return ctl_usage(ctl, "%s: %s", name, status_detail());
	*at = (kv_at){ .revision = is_time ? 0 : number, .time_ms = is_time ? number : 0 };
	return is_time ? EXIT_DONE : arg_version(ctl, name, number, now_ms / 1000);
}

int
arg_starred_prefix(Ctl *ctl, kv_bytes prefix, const char *after)
{
	const char *text = prefix.data, *star = prefix.len > 0 ? memchr(text, '*', prefix.len) : NULL;
	int shown = prefix.len < SHOWN_BYTES ? (int) prefix.len : SHOWN_BYTES;

	if (star == NULL || ctl->has_escaped_stars)
		return EXIT_DONE;
	return confirm_doubt(
		ctl,
		"the star in \"%.*s%.8s\" is not a wildcard: * is an ordinary character in a prefix. "
		"For all that begins so, write \"%.*s%.8s\"",
		shown, text, after, star - text < shown ? (int) (star - text) : shown, text, after);
}

int
arg_prefix(Ctl *ctl, const char *name, kv_bytes prefix)
{
	return prefix.len == 0 ? confirm_doubt(ctl, "%s is empty, so it matches everything", name)
						   : arg_starred_prefix(ctl, prefix, "");
}

int
arg_bound(Ctl *ctl, const char *name, kv_bytes bound)
{
	return bound.len > 0 ? EXIT_DONE
						 : confirm_doubt(ctl, "%s is empty, so the range has no limit there", name);
}

static int
arg_database(Ctl *ctl, const kv_bytes *value)
{
	int database = 0;

	if (!database_option(ctl, value, &database))
		return EXIT_USAGE;
	if (database >= CUT_DATABASES)
		return ctl_usage(ctl, "there is no database %d: the last one is %d", database, CUT_DATABASES - 1);
	if (database != ctl->shell_database && ctl->txn != NULL)
		return ctl_usage(ctl, "a transaction has only database %d: commit or rollback first",
						 ctl->shell_database);
	ctl->database = database;
	return EXIT_DONE;
}

static int
read_option(Ctl *ctl, const Command *c, int i, Args *a)
{
	const ArgSpec *spec = &c->option[i];
	const kv_bytes *value = a->option[i];

	switch (spec->type) {
	case ARG_SIZE:
		return arg_size(ctl, spec->name, value->data, &a->number[i]);
	case ARG_DURATION:
	case ARG_LIFETIME:
	case ARG_AGE:
		return arg_duration(ctl, spec->name, value->data, spec->type, &a->number[i]);
	case ARG_MOMENT:
		return arg_timepoint(ctl, spec->name, value->data, &a->at);
	case ARG_DATABASE:
		return arg_database(ctl, value);
	case ARG_PREFIX:
		return arg_prefix(ctl, spec->name, *value);
	case ARG_BOUND:
		return arg_bound(ctl, spec->name, *value);
	case ARG_NONE:
	case ARG_TEXT:
	case ARG_DATA:
	case ARG_SOME_DATABASE:
		break;
	}
	return EXIT_DONE;
}

int
args_read_typed(Ctl *ctl, const Command *c, Args *a)
{
	int code = EXIT_DONE;

	for (int i = 0; i < ARGS_OPTIONS_MAX && code == EXIT_DONE; i++)
		if (a->option[i] != NULL)
			code = read_option(ctl, c, i, a);
	return code;
}
