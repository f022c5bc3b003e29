/*
 * resp_argument.h - integers in arguments, and mistakes in Redis' words. Pure.
 *
 * Each function returns BAD_REQUEST for a mistake, which resp_call() answers as "ERR" and the text.
 */
#ifndef BACKEND_RESP_ARGUMENT_H
#define BACKEND_RESP_ARGUMENT_H

#include "common/integer.h"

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

/* mistake: the text if it is no integer; NULL: the usual one. */
static inline KV_CHECK Status
resp_integer(Slice arg, const char *mistake, int64_t *n)
{
	if (integer_parse(arg, n))
		return ST_OK;
	return resp_mistake(mistake != NULL ? mistake : "value is not an integer or out of range");
}

/* mistake: the text if it is no integer, or below `least`. */
static inline KV_CHECK Status
resp_integer_from(Slice arg, int64_t least, const char *mistake, int64_t *n)
{
	return integer_parse(arg, n) && *n >= least ? ST_OK : resp_mistake(mistake);
}

#endif
