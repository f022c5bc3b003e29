/*
 * replies.c - answers of commands as Lua values, and the value of a script as an answer. Both as in Redis.
 *
 * A script runs the same commands as a client, so their answers arrive in the Redis protocol. That has more types than
 * Lua. The others become tables with one named field, such as { err = text }, which scripts for Redis rely on.
 */
#include "script/script.h"

#ifdef WITH_LUA

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/double_text.h"
#include "common/integer.h"
#include "common/redis_wire.h"
#include "interpreter.h"

/* The length of the format, such as "txt", before a verbatim string. */
#define FORMAT_SIZE 3

/* ---- from the protocol to Lua. The answers are this server's own. */

/* Replace the value on top of the stack by { name = value }. */
static void
wrap(lua_State *L, const char *name)
{
	lua_createtable(L, 0, 1);
	lua_insert(L, -2);
	lua_setfield(L, -2, name);
}

static void
push_wrapped(lua_State *L, const char *name, Slice text)
{
	push_slice(L, text);
	wrap(L, name);
}

void
reply_push_error(lua_State *L, Slice text)
{
	push_wrapped(L, "err", text);
}

/* Pushes a verbatim string as a table. In the answer, its format and a colon stand just before `text`. */
static void
push_verbatim(lua_State *L, Slice text)
{
	push_wrapped(L, "string", text);
	push_slice(L, slice_of(text.data - FORMAT_SIZE - 1, FORMAT_SIZE));
	lua_setfield(L, -2, "format");
	wrap(L, "verbatim_string");
}

static void push_next(lua_State *L, Slice *answer);

static void
push_elements(lua_State *L, uint8_t type, int n, Slice *answer)
{
	luaL_checkstack(L, 4, "the answer is nested too deeply");
	lua_createtable(L, type == '*' ? n : 0, type == '*' ? 0 : n);
	for (int i = 1; i <= n; i++) {
		push_next(L, answer);
		if (type == '*') {
			lua_rawseti(L, -2, i);
			continue;
		}
		if (type == '%')
			push_next(L, answer);
		else
			lua_pushboolean(L, true);
		lua_rawset(L, -3);
	}
	if (type != '*')
		wrap(L, type == '%' ? "map" : "set");
}

static void
push_next(lua_State *L, Slice *answer)
{
	uint8_t type = answer->len > 0 ? answer->data[0] : 0;
	RedisValue v;

	if (redis_take(answer, &v) != ST_OK)
		interpreter_must(interpreter_of(L), status_fail(ST_INTERNAL, "a command's answer is malformed"));
	if (type == '_') {
		lua_pushnil(L);
	} else if (v.kind == REDIS_NULL || v.kind == REDIS_BOOLEAN) {
		lua_pushboolean(L, v.integer != 0);
	} else if (v.kind == REDIS_INTEGER) {
		lua_pushnumber(L, (lua_Number) v.integer);
	} else if (v.kind == REDIS_NUMBER) {
		/* The CR after the number ends the conversion. */
		lua_pushnumber(L, strtod((const char *) v.text.data, NULL));
		wrap(L, "double");
	} else if (v.kind >= REDIS_ARRAY) {
		push_elements(L, type, (int) (v.kind == REDIS_MAP ? v.count / 2 : v.count), answer);
	} else if (type == '=') {
		push_verbatim(L, v.text);
	} else if (type == '$') {
		push_slice(L, v.text);
	} else {
		push_wrapped(L, type == '-' ? "err" : "ok", v.text);
	}
}

void
reply_push(lua_State *L, Slice answer)
{
	push_next(L, &answer);
}

/* ---- from Lua to the protocol */

typedef struct Writer {
	Interpreter *in;
	lua_State *L;
	Buf *out;
	size_t max;
	bool resp3;
	int depth;
} Writer;

static void
put(const Writer *w, Slice s)
{
	if (w->out->len + s.len > w->max)
		interpreter_must(
			w->in,
			status_fail(ST_BATCH_TOO_LARGE,
						"the answer of the script takes more than %zu bytes: nothing was written", w->max));
	interpreter_must(w->in, buf_append_slice(w->out, s));
}

static void
put_text(const Writer *w, const char *text)
{
	put(w, slice_str(text));
}

static void
put_number(const Writer *w, char type, int64_t n)
{
	char text[INTEGER_TEXT_MAX + 3] = { type };
	size_t len = 1 + integer_format(n, text + 1);

	text[len++] = '\r';
	text[len++] = '\n';
	put(w, slice_of(text, len));
}

static void
put_bulk(const Writer *w, Slice s)
{
	put_number(w, '$', (int64_t) s.len);
	put(w, s);
	put_text(w, "\r\n");
}

/* Appends a text with spaces in place of CR and LF, or a script could forge answers. */
static void
put_in_line(const Writer *w, Slice s)
{
	put(w, s);
	for (size_t i = w->out->len - s.len; i < w->out->len; i++)
		if (w->out->data[i] == '\r' || w->out->data[i] == '\n')
			w->out->data[i] = ' ';
}

static void
put_line(const Writer *w, const char *type, Slice s)
{
	put_text(w, type);
	put_in_line(w, s);
	put_text(w, "\r\n");
}

/* Cuts a text at its first zero byte, as Redis does with errors and statuses. */
static Slice
up_to_zero(Slice s)
{
	const uint8_t *zero = memchr(s.data, 0, s.len);

	return zero != NULL ? slice_of(s.data, (size_t) (zero - s.data)) : s;
}

static Slice
without_line_ends(Slice s)
{
	while (s.len > 0 && (s.data[s.len - 1] == '\r' || s.data[s.len - 1] == '\n'))
		s.len--;
	return s;
}

static void
put_error(const Writer *w, Slice text, Slice suffix)
{
	put_text(w, "-");
	put_in_line(w, suffix.len > 0 ? up_to_zero(text) : without_line_ends(up_to_zero(text)));
	put_line(w, "", suffix);
}

void
reply_put_error(Interpreter *in, Slice text, Slice suffix, Buf *out)
{
	put_error(&(Writer){ .in = in, .out = out, .max = SIZE_MAX }, text, suffix);
}

static void put_value(Writer *w);

/*
 * The next functions encode the field of a table that is on top of the stack. They return false if its form is wrong.
 */

static bool
put_err(Writer *w)
{
	put_error(w, string_at(w->L, -1), slice_of(NULL, 0));
	return true;
}

static bool
put_ok(Writer *w)
{
	put_line(w, "+", up_to_zero(string_at(w->L, -1)));
	return true;
}

static bool
put_double(Writer *w)
{
	double d = lua_tonumber(w->L, -1);
	char text[DOUBLE_TEXT_MAX] = "nan";

	if (!isnan(d))
		(void) double_text(d, interpreter_of(w->L)->host->as_7_0 ? DIGITS_ALL : DIGITS_FEWEST, text);
	if (w->resp3)
		put_line(w, ",", slice_str(text));
	else
		put_bulk(w, slice_str(text));
	return true;
}

static bool
put_big_number(Writer *w)
{
	Slice digits = string_at(w->L, -1);

	if (!w->resp3)
		put_number(w, '$', (int64_t) digits.len);
	put_line(w, w->resp3 ? "(" : "", digits);
	return true;
}

static bool
put_verbatim(Writer *w)
{
	int table = lua_gettop(w->L);
	char format[FORMAT_SIZE + 2];
	Slice text;

	if (push_field(w->L, table, "format") != LUA_TSTRING || push_field(w->L, table, "string") != LUA_TSTRING)
		return false;
	text = string_at(w->L, -1);
	if (!w->resp3) {
		put_bulk(w, text);
		return true;
	}
	snprintf(format, sizeof format, "%-3.3s:", lua_tostring(w->L, -2));
	put_number(w, '=', (int64_t) (text.len + FORMAT_SIZE + 1));
	put_text(w, format);
	put(w, text);
	put_text(w, "\r\n");
	return true;
}

static void
put_members(Writer *w, bool with_values)
{
	lua_State *L = w->L;
	int64_t n = 0;

	for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1))
		n++;
	if (w->resp3)
		put_number(w, with_values ? '%' : '~', n);
	else
		put_number(w, '*', with_values ? 2 * n : n);
	for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1), n--) {
		lua_pushvalue(L, -2);
		put_value(w);
		lua_pop(L, 1);
		if (with_values)
			put_value(w);
	}
	/* The collector may have taken members of a weak table meanwhile. The answer must have as many as it says. */
	lua_pushnil(L);
	for (n *= with_values ? 2 : 1; n > 0; n--)
		put_value(w);
	lua_pop(L, 1);
}

static bool
put_map(Writer *w)
{
	put_members(w, true);
	return true;
}

static bool
put_set(Writer *w)
{
	put_members(w, false);
	return true;
}

/* Encodes the table on top of the stack as an array, which ends before the first nil. */
static void
put_array(Writer *w)
{
	int n = 0;

	for (; lua_rawgeti(w->L, -1, n + 1), !lua_isnil(w->L, -1); n++)
		lua_pop(w->L, 1);
	lua_pop(w->L, 1);
	put_number(w, '*', n);
	for (int i = 1; i <= n; i++) {
		lua_rawgeti(w->L, -1, i);
		put_value(w);
		lua_pop(w->L, 1);
	}
}

/* A table with such a field stands for another type than an array. The first one counts. */
static const struct {
	const char *field;
	int type;
	bool (*put)(Writer *w);
} forms[] = {
	{ "err", LUA_TSTRING, put_err },
	{ "ok", LUA_TSTRING, put_ok },
	{ "double", LUA_TNUMBER, put_double },
	{ "big_number", LUA_TSTRING, put_big_number },
	{ "verbatim_string", LUA_TTABLE, put_verbatim },
	{ "map", LUA_TTABLE, put_map },
	{ "set", LUA_TTABLE, put_set },
};

static void
put_table(Writer *w)
{
	int table = lua_gettop(w->L);
	bool done = false;

	interpreter_check(w->in);
	if (w->depth == DEPTH_MAX || !lua_checkstack(w->L, 6)) {
		put_text(w, "-ERR reached lua stack limit\r\n");
		return;
	}
	w->depth++;
	for (size_t i = 0; i < sizeof forms / sizeof *forms && !done; i++) {
		done = push_field(w->L, table, forms[i].field) == forms[i].type && forms[i].put(w);
		lua_settop(w->L, table);
	}
	if (!done)
		put_array(w);
	w->depth--;
}

/* Encodes the value on top of the stack, and leaves it there. */
static void
put_value(Writer *w)
{
	int type = lua_type(w->L, -1);
	bool yes = lua_toboolean(w->L, -1);

	if (type == LUA_TSTRING)
		put_bulk(w, string_at(w->L, -1));
	else if (type == LUA_TNUMBER)
		put_number(w, ':', whole_number(lua_tonumber(w->L, -1)));
	else if (type == LUA_TTABLE)
		put_table(w);
	else if (type == LUA_TBOOLEAN && w->in->version == 3 && w->resp3)
		put_text(w, yes ? "#t\r\n" : "#f\r\n");
	else if (type == LUA_TBOOLEAN && (yes || w->in->version == 3))
		put_number(w, ':', yes);
	else
		put_text(w, w->resp3 ? "_\r\n" : "$-1\r\n");
}

void
reply_put(Interpreter *in, const ScriptCall *call, Buf *out)
{
	put_value(&(Writer){ in, in->L, out, call->answer_max, call->version == 3, 0 });
}

#endif
