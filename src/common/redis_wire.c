/*
 * redis_wire.c - the Redis protocol as a client sees it. Pure.
 *
 * libkv reads the answers to Redis commands, and kvctl talks to a real Redis when it imports or exports. Answers
 * arrive in pieces, so the reader takes a value off the front of a buffer only when it is complete, and copies nothing
 * (common/redis_wire.h).
 */
#include "common/redis_wire.h"

#include "common/escape.h"
#include "common/integer.h"

#define VERBATIM_FORMAT 4 /* The length of the format prefix of a verbatim string, such as "txt:". */

static Status
malformed(void)
{
	return status_fail(ST_PROTOCOL, "the answer is not in the Redis protocol");
}

/*
 * Completes a value whose first line, in v->text, is a length or a count. *rest is the input after that line, and
 * advances past a string.
 */
static Status
take_counted(uint8_t type, Slice *rest, RedisValue *v)
{
	int64_t n;

	if (!integer_parse(v->text, &n) || n < -1 || n > INT32_MAX)
		return malformed();
	*v = (RedisValue){ .kind = REDIS_NULL };
	if (n < 0)
		return ST_OK;
	if (type != '$' && type != '=' && type != '!') {
		v->kind = type == '%' ? REDIS_MAP : REDIS_ARRAY;
		v->count = (size_t) n * (type == '%' ? 2 : 1);
		return ST_OK;
	}
	if (rest->len < (size_t) n + 2)
		return ST_NOT_FOUND;
	v->kind = type == '!' ? REDIS_ERROR : REDIS_STRING;
	v->text = slice_of(rest->data, (size_t) n);
	if (type == '=' && n >= VERBATIM_FORMAT)
		v->text = slice_after(v->text, VERBATIM_FORMAT);
	*rest = slice_after(*rest, (size_t) n + 2);
	return ST_OK;
}

Status
redis_take(Slice *in, RedisValue *v)
{
	const uint8_t *end = in->len > 0 ? memchr(in->data, '\n', in->len) : NULL;
	size_t line = end != NULL ? (size_t) (end - in->data) : 0;
	uint8_t type = in->len > 0 ? in->data[0] : '+';
	Slice rest;

	*v = (RedisValue){ .kind = REDIS_NULL };
	if (type == 0 || strchr("+(-:,#_$=!*~>%", type) == NULL || (end != NULL && line < 2))
		return malformed();
	if (end == NULL)
		return ST_NOT_FOUND;
	v->text = slice_of(in->data + 1, line - 2);
	rest = slice_after(*in, line + 1);
	if (type == '+' || type == '(' || type == '-') {
		v->kind = type == '-' ? REDIS_ERROR : REDIS_STRING;
	} else if (type == ':') {
		v->kind = REDIS_INTEGER;
		if (!integer_parse(v->text, &v->integer))
			return malformed();
	} else if (type == ',' || type == '#') {
		v->kind = type == ',' ? REDIS_NUMBER : REDIS_BOOLEAN;
		v->integer = slice_eq(v->text, slice_str("t"));
	} else if (type != '_') {
		KV_TRY(take_counted(type, &rest, v));
	}
	*in = rest;
	return ST_OK;
}

Status
redis_take_whole(Slice *in, Slice *whole)
{
	Slice rest = *in;
	RedisValue v;

	for (uint64_t missing = 1; missing > 0; missing += v.count - 1)
		KV_TRY(redis_take(&rest, &v));
	*whole = slice_of(in->data, in->len - rest.len);
	*in = rest;
	return ST_OK;
}

/* ---- JSON */

/*
 * Returns whether all keys of the map whose `count` elements begin at `in` are UTF-8 strings, so that it can be a JSON
 * object.
 */
static bool
has_text_keys(Slice in, size_t count)
{
	RedisValue key;
	Slice value;

	for (size_t i = 0; i < count; i += 2)
		if (redis_take(&in, &key) != ST_OK || key.kind != REDIS_STRING || !utf8_valid(key.text) ||
			redis_take_whole(&in, &value) != ST_OK)
			return false;
	return true;
}

static Status
put_scalar(const RedisValue *v, Buf *out)
{
	switch (v->kind) {
	case REDIS_NULL:
		return buf_printf(out, "null");
	case REDIS_BOOLEAN:
		return buf_printf(out, "%s", v->integer != 0 ? "true" : "false");
	case REDIS_ERROR:
		KV_TRY(buf_printf(out, "{\"error\":"));
		KV_TRY(escape_json(out, v->text));
		return buf_append(out, "}", 1);
	case REDIS_STRING:
		return escape_json(out, v->text);
	/* JSON has no numbers for inf and nan. */
	default:
		return v->text.len == 0 || memchr(v->text.data, 'n', v->text.len) != NULL
				   ? escape_json(out, v->text)
				   : buf_append_slice(out, v->text);
	}
}

Status
redis_put_json(Slice *in, Buf *out)
{
	struct {
		size_t count, done;
		bool object;
	} open[REDIS_DEPTH_MAX];
	int depth = -1;

	do {
		RedisValue v;

		if (depth >= 0 && open[depth].done++ > 0)
			KV_TRY(buf_append(out, open[depth].object && open[depth].done % 2 == 0 ? ":" : ",", 1));
		KV_TRY(redis_take(in, &v));
		if (v.kind < REDIS_ARRAY) {
			KV_TRY(put_scalar(&v, out));
		} else if (++depth == REDIS_DEPTH_MAX) {
			return status_fail(ST_BATCH_TOO_LARGE, "the answer is nested more than %d deep", REDIS_DEPTH_MAX);
		} else {
			open[depth].count = v.count;
			open[depth].done = 0;
			open[depth].object = v.kind == REDIS_MAP && has_text_keys(*in, v.count);
			KV_TRY(buf_append(out, open[depth].object ? "{" : "[", 1));
		}
		for (; depth >= 0 && open[depth].done == open[depth].count; depth--)
			KV_TRY(buf_append(out, open[depth].object ? "}" : "]", 1));
	} while (depth >= 0);
	return ST_OK;
}

/* ---- errors and commands */

Status
redis_failure(Slice text)
{
	static const struct {
		const char *begins;
		Status st;
	} errors[] = {
		{ "ERR outcome unknown", ST_OUTCOME_UNKNOWN },
		{ "ERR max number of clients", ST_TOO_MANY_CONNECTIONS },
		{ "WRONGTYPE ", ST_WRONG_TYPE },
		{ "NOPERM ", ST_DENIED },
		{ "NOAUTH ", ST_LOGIN_NEEDED },
		{ "MASTERDOWN ", ST_NOT_LEADER },
		{ "READONLY ", ST_NOT_LEADER },
		{ "MOVED ", ST_WRONG_SHARD },
		{ "CROSSSLOT ", ST_CROSS_SHARD },
		{ "CLUSTERDOWN ", ST_BUSY },
		{ "TRYAGAIN ", ST_BUSY },
		{ "LOADING ", ST_STARTING },
		{ "OOM ", ST_NO_SPACE },
	};
	Status st = ST_BAD_REQUEST;

	for (size_t i = 0; i < sizeof errors / sizeof *errors; i++)
		if (slice_has_prefix(text, slice_str(errors[i].begins)))
			st = errors[i].st;
	return status_fail(st, "%.*s", (int) (text.len < STATUS_DETAIL_MAX ? text.len : STATUS_DETAIL_MAX),
					   (const char *) text.data);
}

/* Appends the line of a count or a length, and makes room for `more` bytes after it. */
static Status
put_count(Buf *out, char type, size_t n, size_t more)
{
	KV_TRY(buf_reserve(out, INTEGER_TEXT_MAX + 3 + more));
	out->data[out->len++] = (uint8_t) type;
	out->len += integer_format_u64(n, (char *) out->data + out->len);
	out->data[out->len++] = '\r';
	out->data[out->len++] = '\n';
	return ST_OK;
}

Status
redis_put_word(Buf *out, Slice word)
{
	KV_TRY(put_count(out, '$', word.len, word.len + 2));
	if (word.len > 0)
		memcpy(out->data + out->len, word.data, word.len);
	out->len += word.len;
	out->data[out->len++] = '\r';
	out->data[out->len++] = '\n';
	return ST_OK;
}

Status
redis_put_command(Buf *out, const Slice *word, size_t n)
{
	KV_TRY(put_count(out, '*', n, 0));
	for (size_t i = 0; i < n; i++)
		KV_TRY(redis_put_word(out, word[i]));
	return ST_OK;
}
