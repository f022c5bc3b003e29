/*
 * args_typed.c - parses kvctl's options by their type: sizes, durations, points in time, prefixes and databases.
 *
 * This is done in one place, so that all commands take the same forms, and give the same warnings. A *doubt* is a value
 * that is valid but probably not meant, for example because of its unit. Most doubts only give a warning, because a
 * question would stop a script that runs in a terminal. kvctl asks for confirmation where the mistake would last: for
 * sizes, lifetimes and prefixes that are stored.
 */
#include "backup/timepoint.h"
#include "common/cut.h"
#include "common/doubt.h"
#include "common/duration.h"
#include "common/size.h"
#include "kvctl.h"
#include "port/clock.h"

int
arg_duration(Ctl *ctl, const char *name, const char *text, ArgType type, uint64_t *ms)
{
	unsigned rules = (type != ARG_DURATION ? DURATION_LONG : 0) | (type == ARG_AGE ? DURATION_NEEDS_UNIT : 0);
	Status st = duration_parse(slice_str(text), rules, ms);
	char doubt[DOUBT_TEXT];

	if (st == ST_OK && type == ARG_AGE && (*ms == 0 || *ms > clock_wall_ms()))
		st = status_fail(ST_USAGE, "%s is out of range", text);
	if (st != ST_OK)
		return ctl_usage(ctl, "%s: %s%s", name,
						 type == ARG_AGE ? "expected an age with its unit, such as 14d: " : "",
						 status_detail());
	if (ctl->mute || !doubt_duration(name, text, rules, doubt))
		return EXIT_DONE;
	if (type == ARG_LIFETIME)
		return confirm_doubt(ctl, "%s", doubt);
	ctl_warn(ctl, doubt);
	return EXIT_DONE;
}

static int
arg_size(Ctl *ctl, const char *name, const char *text, uint64_t *bytes)
{
	char doubt[DOUBT_TEXT];

	if (size_parse(slice_str(text), bytes) != ST_OK)
		return ctl_usage(ctl, "%s: %s", name, status_detail());
	if (*bytes == 0)
		return ctl_usage(ctl, "%s must be more than 0", name);
	return doubt_size(name, text, doubt) ? confirm_doubt(ctl, "%s", doubt) : EXIT_DONE;
}

static int
arg_timepoint(Ctl *ctl, const char *name, const char *text, kv_at *at)
{
	uint64_t number, now_ms = clock_wall_ms();
	char doubt[DOUBT_TEXT];
	bool is_time;

	if (timepoint_or_version(text, now_ms, &number, &is_time) != ST_OK ||
		(is_time && timepoint_ask("kvctl", text, &number) != ST_OK))
		return ctl_usage(ctl, "%s: %s", name, status_detail());
	if (!is_time && doubt_version(name, number, now_ms, doubt))
		ctl_warn(ctl, doubt);
	*at = (kv_at){ .revision = is_time ? 0 : number, .time_ms = is_time ? number : 0 };
	return EXIT_DONE;
}

void
arg_prefix(Ctl *ctl, const char *name, kv_bytes prefix)
{
	char doubt[DOUBT_TEXT];

	(void) snprintf(doubt, sizeof doubt, "%s is empty, so it matches everything", name);
	if (prefix.len == 0 || doubt_prefix(slice_kv(prefix), "", doubt))
		ctl_warn(ctl, doubt);
}

int
arg_stored_prefix(Ctl *ctl, kv_bytes prefix, const char *after)
{
	char doubt[DOUBT_TEXT];

	return doubt_prefix(slice_kv(prefix), after, doubt) ? confirm_doubt(ctl, "%s", doubt) : EXIT_DONE;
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
		if (value->len > 0 || args_option(c, a, "--yes") == NULL)
			arg_prefix(ctl, spec->name, *value);
		break;
	case ARG_NONE:
	case ARG_TEXT:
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
