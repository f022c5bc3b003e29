/*
 * json_normal.c - checks JSON text from a client, and turns it into the normal form (types/json_value.h). Pure.
 *
 * The text is read once, with the reader of common/json.h, and written as it is read. Repeated names are found when
 * their object ends, by sorting its members, so no choice of names makes that slow.
 *
 * Most tokens are in normal form already, and this is most of the cost of JSON.SET. So the output always has room for
 * the rest of the text, and such tokens are copied without a call.
 */
#include <stdlib.h>

#include "common/escape.h"
#include "common/json_word.h"
#include "types/json_value.h"

/* Up to this many members, comparing all pairs of tags is quicker than sorting. */
#define PAIRWISE_MAX 64
/* Sorting costs about this many steps for each member. */
#define STEPS_PER_SORTED 32
/* Strings are copied in words of this size, so the output has that much room to spare. */
#define WORD 8

/* A member that has been written. Its offsets count from the start of the output. */
typedef struct Member {
	/* Is only set while the members are sorted, because the output may move. */
	const uint8_t *name;
	uint32_t at, name_len, len;
	/* A hash of the name. After sorting, it is the offset of the first member with this name. */
	uint32_t tag;
} Member;

typedef struct Normalizer {
	Json json;
	JsonBudget *budget;
	Buf *out, scratch;
	/* The members of all objects that have begun and not ended. */
	ARRAY_OF(Member) members;
} Normalizer;

static bool
needs_escape(uint8_t c)
{
	return c < ' ' || c == '"' || c == '\\';
}

Status
json_put_string(Buf *out, Slice contents)
{
	static const char bytes[] = "\"\\\b\f\n\r\t", letters[] = "\"\\bfnrt";

	KV_TRY(buf_append(out, "\"", 1));
	while (contents.len > 0) {
		size_t n = 0;
		const char *known;

		while (n < contents.len && !needs_escape(contents.data[n]))
			n++;
		KV_TRY(buf_append(out, contents.data, n));
		if (n == contents.len)
			break;
		known = memchr(bytes, contents.data[n], sizeof bytes - 1);
		KV_TRY(known != nullptr ? buf_append(out, (char[]){ '\\', letters[known - bytes] }, 2)
								: buf_printf(out, "\\u%04x", contents.data[n]));
		contents = slice_after(contents, n + 1);
	}
	return buf_append(out, "\"", 1);
}

/* Call this after writing a token that may have grown. */
static Status
make_room(Normalizer *n)
{
	return json_reserve(n->budget, n->out, (size_t) (n->json.end - n->json.p) + WORD);
}

static inline char
peek(Json *j)
{
	return j->p < j->end && *j->p > ' ' ? *j->p : json_peek(j);
}

/* Copies the character `c` if it comes next, and returns whether it did. */
static inline bool
copy_if_next(Normalizer *n, char c)
{
	if (peek(&n->json) != c)
		return false;
	n->json.p++;
	n->out->data[n->out->len++] = (uint8_t) c;
	return true;
}

/* Copies the string that comes next if it is UTF-8 without escapes, and returns whether it did. */
static inline bool
copy_plain_string(Normalizer *n)
{
	const uint8_t *from = (const uint8_t *) n->json.p;
	size_t left = (size_t) (n->json.end - n->json.p), len = 1;
	uint8_t *to = n->out->data + n->out->len;
	uint64_t bits = 0, marks = 0;

	for (; marks == 0 && len + WORD <= left; len += marks == 0 ? WORD : (size_t) __builtin_ctzll(marks) / 8) {
		uint64_t word = get_u64(from + len);

		memcpy(to + len, from + len, WORD);
		bits |= word;
		marks = json_mark_escapes(word);
	}
	if (marks == 0 || from[len] != '"' || ((bits & EACH_BYTE(0x80)) != 0 && !utf8_valid(slice_of(from, len))))
		return false;
	to[0] = '"';
	n->json.p += len + 1;
	n->out->len += len + 1;
	return true;
}

static inline Status
take_string(Normalizer *n)
{
	Slice contents;

	if (peek(&n->json) == '"' && copy_plain_string(n))
		return ST_OK;
	KV_TRY(json_string(&n->json, &n->scratch, &contents));
	KV_TRY(json_put_string(n->out, contents));
	return make_room(n);
}

/* ---- repeated names */

static int
name_order(const Member *a, const Member *b)
{
	return slice_cmp(slice_of(a->name, a->name_len), slice_of(b->name, b->name_len));
}

static int
by_name_and_offset(const void *x, const void *y)
{
	const Member *a = x, *b = y;
	int order = name_order(a, b);

	return order != 0 ? order : (a->at > b->at) - (a->at < b->at);
}

static int
by_tag(const void *x, const void *y)
{
	const Member *a = x, *b = y;

	return (a->tag > b->tag) - (a->tag < b->tag);
}

/* Hashes the first and last bytes of the name that was just written. */
static uint32_t
tag_of(const uint8_t *name, uint32_t len)
{
	uint64_t ends =
		len >= WORD ? get_u64(name) * 3 + get_u64(name + len - WORD) : get_u64(name) << (WORD - len) * 8;

	return (uint32_t) (ends * UINT64_C(0x9e3779b97f4a7c15) >> 32) + len;
}

static bool
has_equal_tags(const Member *m, size_t count)
{
	uint64_t seen = 0;

	for (size_t i = 0; i < count; i++) {
		uint64_t bit = UINT64_C(1) << (m[i].tag >> 26);

		for (size_t k = 0; (seen & bit) != 0 && k < i; k++)
			if (m[i].tag == m[k].tag)
				return true;
		seen |= bit;
	}
	return false;
}

/* Rewrites the `count` members with which the output ends, if a name comes more than once. */
static Status
drop_repeated_names(Normalizer *n, Member *m, size_t count)
{
	size_t start = m[0].at, kept = 0;

	if (count <= PAIRWISE_MAX && !has_equal_tags(m, count))
		return ST_OK;
	for (size_t i = 0; i < count; i++)
		m[i].name = n->out->data + m[i].at;
	KV_TRY(json_spend(n->budget, (uint64_t) count * STEPS_PER_SORTED));
	qsort(m, count, sizeof *m, by_name_and_offset);
	for (size_t i = 0; i < count; i++) {
		m[i].tag = kept > 0 && name_order(m + i, m + kept - 1) == 0 ? m[--kept].tag : m[i].at;
		m[kept++] = m[i];
	}
	if (kept == count)
		return ST_OK;
	qsort(m, kept, sizeof *m, by_tag);
	buf_clear(&n->scratch);
	for (size_t i = 0; i < kept; i++) {
		KV_TRY(buf_append(&n->scratch, ",", i > 0));
		KV_TRY(buf_append(&n->scratch, m[i].name, m[i].len));
	}
	n->out->len = start;
	return json_append(n->budget, n->out, slice_buf(&n->scratch));
}

/* ---- values */

static Status take_value(Normalizer *n, int depth);

static Status
take_member(Normalizer *n, int depth)
{
	Member m = { .at = (uint32_t) n->out->len };

	KV_TRY(take_string(n));
	m.name_len = (uint32_t) n->out->len - m.at;
	m.tag = tag_of(n->out->data + m.at, m.name_len);
	if (!copy_if_next(n, ':'))
		return json_want(&n->json, ':');
	KV_TRY(take_value(n, depth));
	if (n->out->len > UINT32_MAX)
		return status_fail(ST_VALUE_TOO_LARGE, "a JSON document cannot have 4 GB");
	m.len = (uint32_t) n->out->len - m.at;
	if (n->members.buf.cap - n->members.buf.len < sizeof m)
		KV_TRY(json_reserve(n->budget, &n->members.buf, PAIRWISE_MAX / 2 * sizeof m));
	*ARRAY_END(n->members) = m;
	n->members.buf.len += sizeof m;
	return ST_OK;
}

static Status
take_container(Normalizer *n, char open, int depth)
{
	size_t outer = ARRAY_COUNT(n->members);
	char close = open == '{' ? '}' : ']';

	if (depth > JSON_DEPTH_MAX)
		return status_fail(ST_USAGE, "values are nested more than %d deep", JSON_DEPTH_MAX);
	(void) copy_if_next(n, open);
	if (copy_if_next(n, close))
		return ST_OK;
	do
		KV_TRY(open == '{' ? take_member(n, depth) : take_value(n, depth));
	while (copy_if_next(n, ','));
	if (ARRAY_COUNT(n->members) > outer + 1)
		KV_TRY(drop_repeated_names(n, n->members.items + outer, ARRAY_COUNT(n->members) - outer));
	n->members.buf.len = outer * sizeof(Member);
	return copy_if_next(n, close) ? ST_OK : json_want(&n->json, close);
}

static Status
take_value(Normalizer *n, int depth)
{
	char c = peek(&n->json);
	Slice number;

	KV_TRY(json_spend(n->budget, JSON_STEPS_PER_VALUE));
	if (c == '"')
		return take_string(n);
	if (c == '{' || c == '[')
		return take_container(n, c, depth + 1);
	if (c > '9' || !json_take_number(&n->json, &number))
		return json_copy_word(&n->json, n->out);
	KV_TRY(json_put_number(n->out, number));
	return make_room(n);
}

Status
json_normalize(Slice text, JsonBudget *budget, Buf *out)
{
	JsonBudget unlimited = {};
	Normalizer n = { .json = json_of(text), .budget = budget != nullptr ? budget : &unlimited, .out = out };
	char why[STATUS_DETAIL_MAX];
	Status st;

	if (text.len == 0)
		return status_fail(ST_BAD_REQUEST, "invalid JSON: the text is empty");
	st = make_room(&n);
	if (st == ST_OK)
		st = take_value(&n, 0);
	if (st == ST_OK)
		st = json_end(&n.json);
	buf_free(&n.scratch);
	json_release(n.budget, &n.members.buf);
	if (st != ST_USAGE)
		return st;
	memcpy(why, status_detail(), strlen(status_detail()) + 1);
	return status_fail(ST_BAD_REQUEST, "invalid JSON at byte %zu: %s",
					   (size_t) (n.json.p - (const char *) text.data), why);
}
