/*
 * lib_json.c - the Lua library `cjson`, with which scripts encode and decode JSON.
 *
 * Scripts that were written for Redis rely on this library's results, settings and error texts, so this file reproduces
 * them. The library accepts more than JSON allows, such as any bytes in strings and hexadecimal numbers. That is why it
 * does not use the server's own parser, common/json.h.
 */
#include "script/script.h"

#ifdef WITH_LUA

#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "common/escape.h"
#include "interpreter.h"

/* In JSON, each byte of `escaped` is written as a backslash and the letter at the same index of `escapes`. */
static const char escaped[] = "\"\\/\b\f\n\r\t", escapes[] = "\"\\/bfnrt";

/* ---- settings */

enum { INVALID_OFF, INVALID_ON, INVALID_NULL };

static const struct {
	/* The cjson function that changes the setting, or NULL if it is a further argument of the function before. */
	const char *function;
	int usual, least, most;
	bool is_switch;
} settings[JSON_SETTINGS] = {
	[JSON_SPARSE_CONVERT] = { "encode_sparse_array", 0, 0, 1, true },
	[JSON_SPARSE_RATIO] = { NULL, 2, 0, INT_MAX, false },
	[JSON_SPARSE_SAFE] = { NULL, 10, 0, INT_MAX, false },
	[JSON_ENCODE_DEPTH] = { "encode_max_depth", DEPTH_MAX, 1, INT_MAX, false },
	[JSON_DECODE_DEPTH] = { "decode_max_depth", DEPTH_MAX, 1, INT_MAX, false },
	[JSON_PRECISION] = { "encode_number_precision", 14, 1, 14, false },
	[JSON_KEEP_BUFFER] = { "encode_keep_buffer", 1, 0, 1, true },
	[JSON_ENCODE_INVALID] = { "encode_invalid_numbers", INVALID_OFF, 0, INVALID_NULL, true },
	[JSON_DECODE_INVALID] = { "decode_invalid_numbers", INVALID_ON, 0, 1, true },
};

void
lib_json_reset(Interpreter *in)
{
	for (int i = 0; i < JSON_SETTINGS; i++)
		in->json[i] = settings[i].usual;
}

static int
setting_at(lua_State *L, int index, int which)
{
	const char *const words[] = { "off", "on", settings[which].most == INVALID_NULL ? "null" : NULL, NULL };
	int least = settings[which].least, most = settings[which].most, value;

	if (settings[which].is_switch)
		return lua_isboolean(L, index) ? lua_toboolean(L, index) : luaL_checkoption(L, index, NULL, words);
	value = luaL_checkint(L, index);
	if (value < least || value > most)
		luaL_argerror(L, 1, lua_pushfstring(L, "expected integer between %d and %d", least, most));
	return value;
}

/*
 * Implements cjson's functions for settings. Its upvalue is the index of its first setting. It changes the settings
 * that are given, and returns all of its settings.
 */
static int
json_setting(lua_State *L)
{
	int *value = interpreter_of(L)->json, first = (int) lua_tointeger(L, lua_upvalueindex(1)), n = 1;

	while (first + n < JSON_SETTINGS && settings[first + n].function == NULL)
		n++;
	luaL_argcheck(L, lua_gettop(L) <= n, n + 1, "found too many arguments");
	lua_settop(L, n);
	for (int i = first; i < first + n; i++) {
		if (!lua_isnil(L, i - first + 1))
			value[i] = setting_at(L, i - first + 1, i);
		if (!settings[i].is_switch)
			lua_pushinteger(L, value[i]);
		else if (value[i] == INVALID_NULL)
			lua_pushliteral(L, "null");
		else
			lua_pushboolean(L, value[i]);
	}
	return n;
}

/* ---- encoding */

static void
put(lua_State *L, const char *text)
{
	scratch_append(interpreter_of(L), text, strlen(text));
}

static void
cannot_encode(lua_State *L, int index, const char *why)
{
	luaL_error(L, "Cannot serialise %s: %s", luaL_typename(L, index), why);
}

static bool
needs_escape(uint8_t c)
{
	return c < ' ' || c == '"' || c == '\\' || c == '/' || c == 0x7f;
}

static void
encode_string(lua_State *L, Slice s)
{
	size_t from = 0;

	put(L, "\"");
	for (size_t i = 0; i < s.len; i++) {
		const char *known;
		char text[8];

		if (!needs_escape(s.data[i]))
			continue;
		scratch_append(interpreter_of(L), s.data + from, i - from);
		from = i + 1;
		known = memchr(escaped, s.data[i], sizeof escaped - 1);
		if (known != NULL)
			snprintf(text, sizeof text, "\\%c", escapes[known - escaped]);
		else
			snprintf(text, sizeof text, "\\u%04x", s.data[i]);
		put(L, text);
	}
	scratch_append(interpreter_of(L), s.data + from, s.len - from);
	put(L, "\"");
}

static void
encode_number(lua_State *L, int index)
{
	const int *setting = interpreter_of(L)->json;
	double d = lua_tonumber(L, index);
	char text[40];

	if (!isfinite(d) && setting[JSON_ENCODE_INVALID] == INVALID_OFF)
		cannot_encode(L, index, "must not be NaN or Inf");
	if (!isfinite(d) && setting[JSON_ENCODE_INVALID] == INVALID_NULL)
		snprintf(text, sizeof text, "null");
	else
		snprintf(text, sizeof text, "%.*g", setting[JSON_PRECISION], isnan(d) ? fabs(d) : d);
	put(L, text);
}

/* Returns the length of the table on top of the stack as a JSON array, or 0 if it has to be encoded as an object. */
static int
array_length(lua_State *L)
{
	const int *setting = interpreter_of(L)->json;
	double highest = 0, items = 0;

	for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
		double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;

		if (key < 1 || key != floor(key) || key >= INT_MAX) {
			lua_pop(L, 2);
			return 0;
		}
		highest = fmax(highest, key);
		items++;
	}
	if (setting[JSON_SPARSE_RATIO] == 0 || highest <= items * setting[JSON_SPARSE_RATIO] ||
		highest <= setting[JSON_SPARSE_SAFE])
		return (int) highest;
	if (!setting[JSON_SPARSE_CONVERT])
		cannot_encode(L, -1, "excessively sparse array");
	return 0;
}

static void encode_value(lua_State *L, int depth);

static void
encode_object(lua_State *L, int depth)
{
	const char *separator = "";

	put(L, "{");
	for (lua_pushnil(L); lua_next(L, -2); separator = ",") {
		put(L, separator);
		if (lua_type(L, -2) == LUA_TSTRING) {
			encode_string(L, string_at(L, -2));
		} else if (lua_type(L, -2) == LUA_TNUMBER) {
			put(L, "\"");
			encode_number(L, -2);
			put(L, "\"");
		} else
			cannot_encode(L, -2, "table key must be a number or string");
		put(L, ":");
		encode_value(L, depth);
	}
	put(L, "}");
}

static void
encode_table(lua_State *L, int depth)
{
	int n;

	if (depth > interpreter_of(L)->json[JSON_ENCODE_DEPTH] || depth > DEPTH_MAX || !lua_checkstack(L, 3))
		luaL_error(L, "Cannot serialise, excessive nesting (%d)", depth);
	n = array_length(L);
	if (n == 0)
		encode_object(L, depth);
	for (int i = 1; i <= n; i++) {
		put(L, i == 1 ? "[" : ",");
		lua_rawgeti(L, -1, i);
		encode_value(L, depth);
	}
	put(L, n > 0 ? "]" : "");
}

/* Appends the value on top of the stack as JSON to the scratch buffer, and pops it. */
static void
encode_value(lua_State *L, int depth)
{
	int type = lua_type(L, -1);

	if (type == LUA_TSTRING)
		encode_string(L, string_at(L, -1));
	else if (type == LUA_TNUMBER)
		encode_number(L, -1);
	else if (type == LUA_TBOOLEAN)
		put(L, lua_toboolean(L, -1) ? "true" : "false");
	else if (type == LUA_TTABLE)
		encode_table(L, depth + 1);
	else if (type == LUA_TNIL || type == LUA_TLIGHTUSERDATA)
		put(L, "null");
	else
		cannot_encode(L, -1, "type not supported");
	lua_pop(L, 1);
}

static int
json_encode(lua_State *L)
{
	luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
	buf_clear(&interpreter_of(L)->scratch);
	encode_value(L, 0);
	scratch_push(L);
	return 1;
}

/* ---- decoding */

/* The tokens of JSON, as error messages name them. Reading one from T_STRING to T_NULL pushes its value. */
typedef enum Token {
	T_OBJ_BEGIN,
	T_OBJ_END,
	T_ARR_BEGIN,
	T_ARR_END,
	T_COLON,
	T_COMMA,
	T_END,
	T_STRING,
	T_NUMBER,
	T_BOOLEAN,
	T_NULL,
	T_ERROR
} Token;
static const char *const token_names[] = { "T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END",
										   "T_COLON",     "T_COMMA",   "T_END",       "T_STRING",
										   "T_NUMBER",    "T_BOOLEAN", "T_NULL" };
/* The tokens of one character, in the order of Token. The terminating zero byte stands for T_END. */
static const char single_tokens[] = "{}[]:,";

typedef struct Decoder {
	lua_State *L;
	/* The text, which ends with a zero byte, and the next character to read. */
	const char *text, *next;
	/* Where the present token begins, or where its error is. */
	const char *at;
	const char *error;
	Token token;
	int depth;
} Decoder;

static Token
bad_token(Decoder *d, const char *error)
{
	d->at = d->next;
	d->error = error;
	return T_ERROR;
}

/* Returns the number in an escape \uXXXX at `p`, or -1 if there is no such escape. */
static long
code_unit(const char *p)
{
	long unit = 0;

	if (p[0] != '\\' || p[1] != 'u')
		return -1;
	for (int i = 2; i < 6; i++) {
		if (hex_digit(p[i]) < 0)
			return -1;
		unit = unit * 16 + hex_digit(p[i]);
	}
	return unit;
}

/* Append \uXXXX, or a pair of surrogates, as UTF-8. */
static bool
take_unicode(Decoder *d)
{
	long code = code_unit(d->next), low;
	char bytes[4];

	if (code < 0 || (code >= 0xdc00 && code < 0xe000))
		return false;
	if (code >= 0xd800 && code < 0xdc00) {
		low = code_unit(d->next + 6);
		if (low < 0xdc00 || low >= 0xe000)
			return false;
		code = 0x10000 + (code - 0xd800) * 0x400 + (low - 0xdc00);
		d->next += 6;
	}
	d->next += 6;
	scratch_append(interpreter_of(d->L), bytes, utf8_encode((uint32_t) code, bytes));
	return true;
}

static Token
take_string(Decoder *d)
{
	Interpreter *in = interpreter_of(d->L);

	buf_clear(&in->scratch);
	for (d->next++; *d->next != '"';) {
		size_t plain = strcspn(d->next, "\"\\");
		const char *known = *d->next == '\\' ? memchr(escapes, d->next[1], sizeof escapes - 1) : NULL;

		if (*d->next == '\0')
			return bad_token(d, "unexpected end of string");
		if (plain > 0) {
			scratch_append(in, d->next, plain);
			d->next += plain;
		} else if (known != NULL) {
			scratch_append(in, &escaped[known - escapes], 1);
			d->next += 2;
		} else if (d->next[1] != 'u') {
			return bad_token(d, "invalid escape code");
		} else if (!take_unicode(d))
			return bad_token(d, "invalid unicode escape code");
	}
	d->next++;
	scratch_push(d->L);
	return T_STRING;
}

/* Does it begin like a number that strtod() takes, and JSON does not? */
static bool
is_invalid_number(const char *p)
{
	if (*p == '+')
		return true;
	p += *p == '-';
	if (*p == '0')
		return (p[1] | 0x20) == 'x' || (p[1] >= '0' && p[1] <= '9');
	return strncasecmp(p, "inf", 3) == 0 || strncasecmp(p, "nan", 3) == 0;
}

static Token
take_number(Decoder *d)
{
	bool begins_well = *d->next == '-' || (*d->next >= '0' && *d->next <= '9'),
		 invalid = is_invalid_number(d->next);
	char *end;
	double number;

	if (invalid ? !interpreter_of(d->L)->json[JSON_DECODE_INVALID] : !begins_well)
		return bad_token(d, begins_well ? "invalid number" : "invalid token");
	number = strtod(d->next, &end);
	if (end == d->next)
		return bad_token(d, "invalid number");
	d->next = end;
	lua_pushnumber(d->L, number);
	return T_NUMBER;
}

static bool
take_word(Decoder *d, const char *word)
{
	if (strncmp(d->next, word, strlen(word)) != 0)
		return false;
	d->next += strlen(word);
	return true;
}

static Token
next_token(Decoder *d)
{
	const char *single;

	d->at = d->next += strspn(d->next, " \t\r\n");
	single = strchr(single_tokens, *d->next);
	if (single != NULL) {
		d->next += *single != '\0';
		return d->token = (Token) (single - single_tokens);
	}
	if (take_word(d, "true") || take_word(d, "false")) {
		lua_pushboolean(d->L, *d->at == 't');
		return d->token = T_BOOLEAN;
	}
	if (take_word(d, "null")) {
		lua_pushlightuserdata(d->L, NULL);
		return d->token = T_NULL;
	}
	return d->token = *d->next == '"' ? take_string(d) : take_number(d);
}

static void
expect(const Decoder *d, bool as_expected, const char *what)
{
	if (!as_expected)
		luaL_error(d->L, "Expected %s but found %s at character %d", what,
				   d->token == T_ERROR ? d->error : token_names[d->token], (int) (d->at - d->text) + 1);
}

static void decode_value(Decoder *d);

static void
decode_member(Decoder *d)
{
	expect(d, d->token == T_STRING, "object key string");
	expect(d, next_token(d) == T_COLON, "colon");
	(void) next_token(d);
	decode_value(d);
	lua_rawset(d->L, -3);
}

static void
decode_table(Decoder *d, Token end)
{
	if (++d->depth > interpreter_of(d->L)->json[JSON_DECODE_DEPTH] || d->depth > DEPTH_MAX ||
		!lua_checkstack(d->L, 4))
		luaL_error(d->L, "Found too many nested data structures (%d) at character %d", d->depth,
				   (int) (d->next - d->text));
	lua_newtable(d->L);
	for (int i = 1; next_token(d) != end || i > 1; i++) {
		if (end == T_OBJ_END) {
			decode_member(d);
		} else {
			decode_value(d);
			lua_rawseti(d->L, -2, i);
		}
		if (next_token(d) == end)
			break;
		expect(d, d->token == T_COMMA, end == T_OBJ_END ? "comma or object end" : "comma or array end");
	}
	d->depth--;
}

/* Decodes the value that begins with the present token, and leaves it on the stack. */
static void
decode_value(Decoder *d)
{
	if (d->token == T_OBJ_BEGIN || d->token == T_ARR_BEGIN)
		decode_table(d, d->token == T_OBJ_BEGIN ? T_OBJ_END : T_ARR_END);
	else
		expect(d, d->token >= T_STRING && d->token <= T_NULL, "value");
}

static int
json_decode(lua_State *L)
{
	Decoder d = { .L = L };
	Slice text;

	luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
	text = string_argument(L, 1);
	if (text.len >= 2 && (text.data[0] == 0 || text.data[1] == 0))
		return luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
	d.text = d.next = (const char *) text.data;
	(void) next_token(&d);
	decode_value(&d);
	expect(&d, next_token(&d) == T_END, "the end");
	return 1;
}

/* Implements cjson.new(). The new table shares its settings with all others. */
static int
json_new(lua_State *L)
{
	lib_json_open(L);
	return 1;
}

void
lib_json_open(lua_State *L)
{
	static const luaL_Reg functions[] = {
		{ "decode", json_decode }, { "encode", json_encode }, { "new", json_new }, { NULL, NULL }
	};

	lua_newtable(L);
	luaL_register(L, NULL, functions);
	for (int i = 0; i < JSON_SETTINGS; i++) {
		if (settings[i].function == NULL)
			continue;
		lua_pushinteger(L, i);
		lua_pushcclosure(L, json_setting, 1);
		lua_setfield(L, -2, settings[i].function);
	}
	lua_pushlightuserdata(L, NULL);
	lua_setfield(L, -2, "null");
}

#endif
