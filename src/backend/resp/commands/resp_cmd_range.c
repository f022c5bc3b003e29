/*
 * resp_cmd_range.c - parts of strings, and what two strings have in common.
 *
 * APPEND, SETRANGE and GETRANGE read or patch only a range (backend/string_range.h), so that a small change of a large
 * string stays cheap. LCS compares all pairs of bytes (resp_lcs.h). A large one therefore must not run in a *pool
 * backend*, a process whose event loop serves many clients.
 */
#include "backend/string_range.h"
#include "backend/work.h"
#include "common/config.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_bits.h"
#include "resp_commands.h"
#include "resp_lcs.h"
#include "syntax/resp_word.h"

/* LCS cannot be interrupted. With more pairs of bytes, it takes too long for a pool backend. */
#define LCS_QUICK_PAIRS (UINT64_C(1) << 20)

Status
resp_too_long(RespClient *k)
{
	return resp_error(k, "ERR " RESP_TOO_LONG);
}

/* Writes `part` at the offset `at` of the string, padding it with zeros, and answers with the new length. */
static Status
write_at_offset(RespClient *k, Cause cause, OpenString *s, size_t at, Slice part)
{
	size_t len = at + part.len > s->length ? at + part.len : s->length;

	KV_TRY(op_string_patch(s, cause, len, &(StringPatch){ at, part }, 1));
	return resp_int(k, (int64_t) len);
}

static Status
cmd_append(RespClient *k, const RespRequest *r)
{
	OpenString s;
	Status st = resp_open_string(k, r->arg[1], &s);

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (s.length + r->arg[2].len > (size_t) config.max_value_size)
		return resp_too_long(k);
	return write_at_offset(k, CAUSE_APPEND, &s, s.length, r->arg[2]);
}

static Status
cmd_setrange(RespClient *k, const RespRequest *r)
{
	OpenString s;
	int64_t at;
	Status st;

	if (!integer_parse(r->arg[2], &at))
		return resp_error(k, "ERR value is not an integer or out of range");
	if (at < 0)
		return resp_error(k, "ERR offset is out of range");
	st = resp_open_string(k, r->arg[1], &s);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (r->arg[3].len == 0)
		return resp_int(k, (int64_t) s.length);
	if (at > config.max_value_size || (size_t) at + r->arg[3].len > (size_t) config.max_value_size)
		return resp_too_long(k);
	return write_at_offset(k, CAUSE_SETRANGE, &s, (size_t) at, r->arg[3]);
}

static Status
cmd_getrange(RespClient *k, const RespRequest *r)
{
	int64_t from, to;
	Slice bytes;
	OpenString s;
	Status st;

	if (!integer_parse(r->arg[2], &from) || !integer_parse(r->arg[3], &to))
		return resp_error(k, "ERR value is not an integer or out of range");
	st = resp_open_string(k, r->arg[1], &s);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return resp_refuse(k, st);
	if ((from < 0 && to < 0 && from > to) || !resp_range(&from, &to, s.length))
		return resp_bulk(k, slice_of(NULL, 0));
	st = op_string_read(&s, (size_t) from, (size_t) (to - from) + 1, &bytes);
	k->read_bytes += bytes.len;
	return st == ST_OK ? resp_bulk(k, bytes) : resp_refuse(k, st);
}

/* ---- LCS ------------------------------------------------------------------ */

typedef struct LcsOptions {
	bool len, idx, with_len;
	int64_t min_len;
} LcsOptions;

/*
 * Parses the options of LCS. Otherwise answers with an error, puts the result of that into *answered, and returns
 * false.
 */
static bool
lcs_options(RespClient *k, const RespRequest *r, LcsOptions *o, Status *answered)
{
	*o = (LcsOptions){ 0 };
	for (int i = 3; i < r->n; i++) {
		if (resp_is_word(r->arg[i], "idx")) {
			o->idx = true;
		} else if (resp_is_word(r->arg[i], "len")) {
			o->len = true;
		} else if (resp_is_word(r->arg[i], "withmatchlen")) {
			o->with_len = true;
		} else if (resp_is_word(r->arg[i], "minmatchlen") && i + 1 < r->n) {
			if (!integer_parse(r->arg[++i], &o->min_len)) {
				*answered = resp_error(k, "ERR value is not an integer or out of range");
				return false;
			}
		} else {
			*answered = resp_error(k, "ERR syntax error");
			return false;
		}
	}
	if (!o->idx || !o->len)
		return true;
	*answered = resp_error(k, "ERR If you want both the length and indexes, please just use IDX.");
	return false;
}

static Status
answer_point(RespClient *k, uint32_t from, uint32_t len)
{
	KV_TRY(resp_array(k, 2));
	KV_TRY(resp_int(k, from));
	return resp_int(k, (int64_t) from + len - 1);
}

static Status
answer_parts(RespClient *k, const LcsOptions *o, const LcsPart *part, size_t n, uint32_t len)
{
	size_t shown = 0;

	for (size_t i = 0; i < n; i++)
		shown += part[i].len >= o->min_len;
	KV_TRY(resp_map(k, 2));
	KV_TRY(resp_text(k, "matches"));
	KV_TRY(resp_array(k, shown));
	for (size_t i = 0; i < n; i++) {
		if (part[i].len < o->min_len)
			continue;
		KV_TRY(resp_array(k, 2 + o->with_len));
		KV_TRY(answer_point(k, part[i].a, part[i].len));
		KV_TRY(answer_point(k, part[i].b, part[i].len));
		if (o->with_len)
			KV_TRY(resp_int(k, part[i].len));
	}
	KV_TRY(resp_text(k, "len"));
	return resp_int(k, len);
}

/* Answers with the common subsequence itself, whose bytes are taken from the string b. */
static Status
answer_common(RespClient *k, Slice b, const LcsPart *part, size_t n)
{
	Buf common = { 0 };
	Status st = ST_OK;

	while (n-- > 0 && st == ST_OK)
		st = buf_append(&common, b.data + part[n].b, part[n].len);
	if (st == ST_OK)
		st = resp_bulk(k, slice_buf(&common));
	buf_free(&common);
	return st;
}

static Status
answer_lcs(RespClient *k, const LcsOptions *o, Slice a, Slice b)
{
	ARRAY_OF(LcsPart) parts = { 0 };
	uint32_t len = 0;
	Status st = (uint64_t) a.len * b.len > LCS_QUICK_PAIRS ? work_check_long(&k->client) : ST_OK;
	const LcsPart *part;
	size_t n;

	if (st == ST_OK)
		st = resp_lcs(a, b, &len, o->len ? NULL : &parts.buf);
	part = parts.items;
	n = ARRAY_COUNT(parts);
	if (st == ST_OUT_OF_RANGE)
		st = resp_error(k, "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
	else if (st != ST_OK)
		st = resp_refuse(k, st);
	else if (o->len)
		st = resp_int(k, len);
	else
		st = o->idx ? answer_parts(k, o, part, n, len) : answer_common(k, b, part, n);
	buf_free(&parts.buf);
	return st;
}

static Status
cmd_lcs(RespClient *k, const RespRequest *r)
{
	Buf a = { 0 };
	LcsOptions o;
	Entry e = { 0 };
	Status st, answered;

	st = resp_get(k, r->arg[1], &e);
	if (st == ST_OK)
		/* The value is copied, because the next lookup may invalidate it. */
		st = buf_append_slice(&a, e.value);
	e = (Entry){ 0 };
	if (st == ST_OK || st == ST_NOT_FOUND)
		st = resp_get(k, r->arg[2], &e);
	if (st == ST_WRONG_TYPE)
		st = resp_error(k, "ERR The specified keys must contain string values");
	else if (st != ST_OK && st != ST_NOT_FOUND)
		st = resp_refuse(k, st);
	else
		st = lcs_options(k, r, &o, &answered) ? answer_lcs(k, &o, slice_buf(&a), e.value) : answered;
	buf_free(&a);
	return st;
}

const RespCommand resp_range_commands[] = {
	{ "append", cmd_append, 3, RESP_ATOMIC | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "string", "key value", "Appends to the value of a key and returns its length." },
	{ "getrange", cmd_getrange, 4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "string", "key start end",
	  "Returns a part of the value of a key." },
	{ "lcs", cmd_lcs, -3, RESP_READ, ACCESS_KEYS, RESP_KEYS(1, 2, 1), PROTO_GET, "string",
	  "key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]",
	  "Returns the longest common subsequence of two values." },
	{ "setrange", cmd_setrange, 4, RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "string",
	  "key offset value", "Overwrites a part of the value of a key." },
	{ "substr", cmd_getrange, 4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "string", "key start end",
	  "Returns a part of the value of a key: GETRANGE." },
	{ 0 },
};
