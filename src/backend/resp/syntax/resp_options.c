/*
 * resp_options.c - options of SET, GETEX, EXPIRE, SCAN and their like: what goes together, and times that are possible.
 *
 * Several commands share these options, and have to refuse the same combinations as Redis, in its words. Each form of a
 * time becomes a deadline in *log time*, the clock that the leader stamps into the log and by which keys expire. The
 * numbers come from clients, so that arithmetic is checked for overflow.
 */
#include <ctype.h>
#include <errno.h>
#include <stdckdint.h>
#include <stdlib.h>

#include "common/integer.h"
#include "ipc/logclock.h"
#include "resp_options.h"
#include "resp_word.h"

static Status
syntax_error(void)
{
	return status_fail(ST_BAD_REQUEST, "syntax error");
}

static Status
bad_time(const char *command)
{
	return status_fail(ST_BAD_REQUEST, "invalid expire time in '%s' command", command);
}

static Status
parse_time(Slice arg, int64_t *n)
{
	if (!integer_parse(arg, n))
		return status_fail(ST_BAD_REQUEST, "value is not an integer or out of range");
	return ST_OK;
}

/* Converts the time argument *n, in this unit, into a deadline in log time. */
static Status
to_deadline(const char *command, RespTimeUnit unit, int64_t now_ms, int64_t *n)
{
	if (unit.seconds && ckd_mul(n, *n, 1000))
		return bad_time(command);
	if (!unit.absolute && ckd_add(n, *n, now_ms))
		return bad_time(command);
	if (unit.absolute && *n > 0)
		*n = (int64_t) logclock_from_wall((uint64_t) *n);
	return ST_OK;
}

Status
resp_set_deadline(const char *command, Slice when, RespTimeUnit unit, int64_t now_ms, int64_t *at_ms)
{
	KV_TRY(parse_time(when, at_ms));
	return *at_ms > 0 ? to_deadline(command, unit, now_ms, at_ms) : bad_time(command);
}

/* ---- SET, GETEX ----------------------------------------------------------- */

/* The flags of the options that do not appear in RespSetOptions.flags. */
#define KEEPTTL 512
#define PERSIST 16
#define EX 32
#define PX 64
#define EXAT 128
#define PXAT 256
#define TIMES (EX | PX | EXAT | PXAT)

static const struct Option {
	const char *name;
	int flag;
	/* The flags of the options that this one must not be combined with. An option may be repeated. */
	int clashes;
	bool set, getex;
	/* For the options in TIMES: the unit of the argument that follows. */
	RespTimeUnit unit;
} options[] = {
	{ "nx", RESP_NX, RESP_XX | RESP_IF, true, false, { 0 } },
	{ "xx", RESP_XX, RESP_NX | RESP_IF, true, false, { 0 } },
	{ "get", RESP_GET, 0, true, false, { 0 } },
	{ "keepttl", KEEPTTL, TIMES, true, false, { 0 } },
	{ "persist", PERSIST, TIMES, false, true, { 0 } },
	{ "ex", EX, KEEPTTL | PERSIST | (TIMES & ~EX), true, true, { .seconds = true } },
	{ "px", PX, KEEPTTL | PERSIST | (TIMES & ~PX), true, true, { 0 } },
	{ "exat", EXAT, KEEPTTL | PERSIST | (TIMES & ~EXAT), true, true, { .seconds = true, .absolute = true } },
	{ "pxat", PXAT, KEEPTTL | PERSIST | (TIMES & ~PXAT), true, true, { .absolute = true } },
};

/* Returns the option that `word` names, or NULL if it is unknown or clashes with the flags `before`. */
static const struct Option *
find_option(Slice word, bool getex, int before)
{
	for (size_t i = 0; i < sizeof options / sizeof *options; i++)
		if (resp_is_word(word, options[i].name))
			return (getex ? options[i].getex : options[i].set) && (before & options[i].clashes) == 0
					   ? &options[i]
					   : NULL;
	return NULL;
}

bool
resp_comparison(Slice word, Slice with, RespComparison *c)
{
	static const char *const names[] = { "ifeq", "ifne", "ifdeq", "ifdne" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (resp_is_word(word, names[i])) {
			*c = (RespComparison){ .differs = i % 2 != 0, .of_digest = i >= 2, .with = with };
			return true;
		}
	return false;
}

Status
resp_set_options(bool getex, const Slice *arg, int n, RespSetOptions *o)
{
	int flags = 0;

	*o = (RespSetOptions){ 0 };
	for (int i = 0; i < n; i++) {
		const struct Option *option = find_option(arg[i], getex, flags);

		if (option == NULL) {
			if (getex || (flags & (RESP_NX | RESP_XX | RESP_IF)) != 0 || i + 1 == n ||
				!resp_comparison(arg[i], arg[i + 1], &o->comparison))
				return syntax_error();
			flags |= RESP_IF;
			i++;
			continue;
		}
		flags |= option->flag;
		if ((option->flag & TIMES) == 0)
			continue;
		if (++i == n)
			return syntax_error();
		o->when = arg[i];
		o->unit = option->unit;
	}
	o->flags = flags & (RESP_NX | RESP_XX | RESP_GET | RESP_IF);
	if ((flags & TIMES) != 0)
		o->deadline = DEADLINE_AT;
	else if ((flags & KEEPTTL) != 0 || (getex && (flags & PERSIST) == 0))
		o->deadline = DEADLINE_KEEP;
	return ST_OK;
}

/* ---- EXPIRE --------------------------------------------------------------- */

static Status
expire_flags(const Slice *arg, int n, RespExpireOptions *o)
{
	for (int i = 0; i < n; i++) {
		o->nx |= resp_is_word(arg[i], "nx");
		o->xx |= resp_is_word(arg[i], "xx");
		o->gt |= resp_is_word(arg[i], "gt");
		o->lt |= resp_is_word(arg[i], "lt");
		if (!resp_is_word(arg[i], "nx") && !resp_is_word(arg[i], "xx") && !resp_is_word(arg[i], "gt") &&
			!resp_is_word(arg[i], "lt"))
			return status_fail(ST_BAD_REQUEST, "Unsupported option %.*s",
							   arg[i].len < 128 ? (int) arg[i].len : 128, (const char *) arg[i].data);
	}
	if (o->nx && (o->xx || o->gt || o->lt))
		return status_fail(ST_BAD_REQUEST, "NX and XX, GT or LT options at the same time are not compatible");
	if (o->gt && o->lt)
		return status_fail(ST_BAD_REQUEST, "GT and LT options at the same time are not compatible");
	return ST_OK;
}

Status
resp_expire_options(const char *command, const Slice *arg, int n, RespTimeUnit unit, int64_t now_ms,
					RespExpireOptions *o)
{
	*o = (RespExpireOptions){ 0 };
	KV_TRY(expire_flags(arg + 1, n - 1, o));
	KV_TRY(parse_time(arg[0], &o->at_ms));
	return to_deadline(command, unit, now_ms, &o->at_ms);
}

bool
resp_expire_allowed(const RespExpireOptions *o, uint64_t old)
{
	/* A key without a deadline counts as expiring infinitely late. */
	int64_t before = old == 0 || old > INT64_MAX ? INT64_MAX : (int64_t) old;

	return !(o->nx && old != 0) && !(o->xx && old == 0) && !(o->gt && o->at_ms <= before) &&
		   !(o->lt && old != 0 && o->at_ms >= before);
}

/* Parses the cursor of a SCAN. As in Redis, it may be anything that strtoull() accepts. */
Status
resp_scan_cursor(Slice arg, uint64_t *cursor)
{
	char text[32] = "", *end;

	if (arg.len > 0 && arg.len < sizeof text && !isspace(arg.data[0]))
		memcpy(text, arg.data, arg.len);
	errno = 0;
	*cursor = strtoull(text, &end, 10);
	return errno == 0 && (size_t) (end - text) == arg.len ? ST_OK
														  : status_fail(ST_BAD_REQUEST, "invalid cursor");
}

Status
resp_scan_options(const Slice *arg, int n, const char *own, RespScanOptions *o)
{
	bool of_keys = own != NULL && strcmp(own, "type") == 0;

	*o = (RespScanOptions){ .pattern = slice_str("*"), .count = 10 };
	for (int i = 0; i < n; i += 2) {
		for (; i < n && own != NULL && !of_keys && resp_is_word(arg[i], own); i++)
			o->only_names = true;
		if (i == n)
			break;
		if (i + 1 == n)
			return syntax_error();
		if (resp_is_word(arg[i], "match")) {
			o->pattern = arg[i + 1];
		} else if (of_keys && resp_is_word(arg[i], "type")) {
			o->has_type = true;
			o->type = arg[i + 1];
		} else if (resp_is_word(arg[i], "count") && !integer_parse(arg[i + 1], &o->count)) {
			return status_fail(ST_BAD_REQUEST, "value is not an integer or out of range");
		} else if (!resp_is_word(arg[i], "count") || o->count < 1) {
			return syntax_error();
		} else {
			o->has_count = true;
		}
	}
	return ST_OK;
}
