/*
 * json_normal.c - checks JSON text from a client, and turns it into the normal form (types/json_value.h). Pure.
 *
 * The text is read once, with the reader of common/json.h, and written as it is read. Repeated names are found when
 * their object ends, by sorting its members, so no choice of names makes that slow.
 */
#include <stdlib.h>

#include "common/escape.h"
#include "types/json_value.h"

/* Up to this many members, comparing all pairs of names is quicker than sorting. */
#define PAIRWISE_MAX 16
/* Sorting costs about this many steps for each member. */
#define STEPS_PER_SORTED 32

/* A member that has been written. Its offsets count from the start of the output. */
typedef struct Member {
	/* Is only set while the members are sorted, because the output may move. */
	const uint8_t *name;
	uint32_t at, name_len, len;
	/* The offset of the first member with this name. */
	uint32_t place;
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

static Status
put_char(Buf *out, char c)
{
	if (out->len == out->cap)
		KV_TRY(buf_reserve(out, 1));
	out->data[out->len++] = (uint8_t) c;
	return ST_OK;
}

static Status
take_string(Normalizer *n)
{
	Json *j = &n->json;
	Slice contents;

	/* Most strings are UTF-8 without escapes, and are in normal form as they are. */
	if (json_peek(j) == '"') {
		const char *from = j->p, *p = from + 1;
		uint8_t bits = 0;

		for (; p < j->end && !needs_escape((uint8_t) *p); p++)
			bits |= (uint8_t) *p;
		if (p < j->end && *p == '"' && (bits < 0x80 || utf8_valid(slice_of(from, (size_t) (p - from))))) {
			j->p = p + 1;
			return buf_append(n->out, from, (size_t) (j->p - from));
		}
	}
	KV_TRY(json_string(j, &n->scratch, &contents));
	return json_put_string(n->out, contents);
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
by_place(const void *x, const void *y)
{
	const Member *a = x, *b = y;

	return (a->place > b->place) - (a->place < b->place);
}

static bool
has_equal_pair(const Member *m, size_t count)
{
	for (size_t i = 1; i < count; i++)
		for (size_t k = 0; k < i; k++)
			if (m[i].name_len == m[k].name_len && m[i].name[1] == m[k].name[1] &&
				name_order(m + i, m + k) == 0)
				return true;
	return false;
}

/* Rewrites the `count` members with which the output ends, if a name comes more than once. */
static Status
drop_repeated_names(Normalizer *n, Member *m, size_t count)
{
	size_t start = m[0].at, kept = 0;

	for (size_t i = 0; i < count; i++)
		m[i].name = n->out->data + m[i].at;
	if (count <= PAIRWISE_MAX && !has_equal_pair(m, count))
		return ST_OK;
	KV_TRY(json_spend(n->budget, (uint64_t) count * STEPS_PER_SORTED));
	qsort(m, count, sizeof *m, by_name_and_offset);
	for (size_t i = 0; i < count; i++) {
		m[i].place = kept > 0 && name_order(m + i, m + kept - 1) == 0 ? m[--kept].place : m[i].at;
		m[kept++] = m[i];
	}
	if (kept == count)
		return ST_OK;
	qsort(m, kept, sizeof *m, by_place);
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
	KV_TRY(json_want(&n->json, ':'));
	KV_TRY(put_char(n->out, ':'));
	KV_TRY(take_value(n, depth));
	if (n->out->len > UINT32_MAX)
		return status_fail(ST_VALUE_TOO_LARGE, "a JSON document cannot have 4 GB");
	m.len = (uint32_t) n->out->len - m.at;
	KV_TRY(json_reserve(n->budget, &n->members.buf, sizeof m));
	*ARRAY_END(n->members) = m;
	n->members.buf.len += sizeof m;
	return ST_OK;
}

static Status
take_container(Normalizer *n, char open, int depth)
{
	size_t outer = ARRAY_COUNT(n->members);
	bool begun = false, found;

	if (depth > JSON_DEPTH_MAX)
		return status_fail(ST_USAGE, "values are nested more than %d deep", JSON_DEPTH_MAX);
	KV_TRY(put_char(n->out, open));
	for (bool is_first = true;; is_first = false) {
		KV_TRY(json_more(&n->json, open, &begun, &found));
		if (!found)
			break;
		if (!is_first)
			KV_TRY(put_char(n->out, ','));
		KV_TRY(open == '{' ? take_member(n, depth) : take_value(n, depth));
	}
	if (ARRAY_COUNT(n->members) > outer + 1)
		KV_TRY(drop_repeated_names(n, n->members.items + outer, ARRAY_COUNT(n->members) - outer));
	n->members.buf.len = outer * sizeof(Member);
	return put_char(n->out, open == '{' ? '}' : ']');
}

static Status
take_value(Normalizer *n, int depth)
{
	char c = json_peek(&n->json);
	Slice number;

	KV_TRY(json_spend(n->budget, JSON_STEPS_PER_VALUE));
	if (c == '"')
		return take_string(n);
	if (c == '{' || c == '[')
		return take_container(n, c, depth + 1);
	if (json_take_number(&n->json, &number))
		return json_put_number(n->out, number);
	return json_copy_word(&n->json, n->out);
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
	st = json_reserve(n.budget, out, text.len);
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
