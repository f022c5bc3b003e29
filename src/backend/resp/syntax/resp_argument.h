/*
 * resp_argument.h - integers in arguments, and mistakes in Redis' words. Pure.
 *
 * Programs look for the texts of Redis' errors, so the common ones are written once, here. A *mistake* is a client's
 * wrong argument. It is returned as BAD_REQUEST, which resp_call() answers as "ERR" and the text. So a parser needs no
 * client, and can leave through KV_TRY.
 */
#ifndef BACKEND_RESP_ARGUMENT_H
#define BACKEND_RESP_ARGUMENT_H

#include "common/integer.h"
#include "resp_commands.h"

static inline KV_CHECK Status
resp_mistake(const char *text)
{
	(void) status_fail(ST_BAD_REQUEST, "%s", text);
	return ST_BAD_REQUEST;
}

static inline KV_CHECK Status
resp_syntax_error(void)
{
	return resp_mistake("syntax error");
}

/* Returns BAD_REQUEST with Redis' message for a wrong subcommand. `parent` is in capitals, such as "XGROUP". */
static inline KV_CHECK Status
resp_wrong_subcommand(const RespRequest *r, const char *parent)
{
	return status_fail(ST_BAD_REQUEST,
					   "unknown subcommand or wrong number of arguments for '%.*s'. Try %s HELP.",
					   RESP_SHOWN(r->arg[1]), parent);
}

/*
 * Parses an integer argument. Otherwise returns BAD_REQUEST with the text `mistake`, or with the usual one if that is
 * NULL.
 */
static inline KV_CHECK Status
resp_integer(Slice arg, const char *mistake, int64_t *n)
{
	if (integer_parse(arg, n))
		return ST_OK;
	return resp_mistake(mistake != NULL ? mistake : "value is not an integer or out of range");
}

/* Parses an integer argument of at least `least`. Otherwise returns BAD_REQUEST with the text `mistake`. */
static inline KV_CHECK Status
resp_integer_from(Slice arg, int64_t least, const char *mistake, int64_t *n)
{
	return integer_parse(arg, n) && *n >= least ? ST_OK : resp_mistake(mistake);
}

/*
 * Clips the indexes from `start` to `stop`, both included, to `count` elements. A negative index counts from the end.
 * Returns how many elements that leaves, and in *first the index of the first one.
 */
static inline uint64_t
resp_index_range(int64_t start, int64_t stop, int64_t count, uint64_t *first)
{
	start = start >= 0 ? start : start + count > 0 ? start + count : 0;
	stop = stop < 0 ? stop + count : stop < count ? stop : count - 1;
	*first = start <= stop ? (uint64_t) start : 0;
	return start <= stop ? (uint64_t) (stop - start + 1) : 0;
}

#endif
