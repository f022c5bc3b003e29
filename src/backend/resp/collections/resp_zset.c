/*
 * resp_zset.c - scores as text, answers with members and scores, and the storing of computed results.
 *
 * The commands on sorted sets share these (resp_zset.h). A score has to be accepted or refused exactly as by Redis, so
 * it goes through strtod(), with a shortcut for plain integers.
 */
#include "resp_zset.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "backend/work.h"
#include "resp_elements.h"

/* A double holds every integer of this many digits exactly. Most scores are such, and need no strtod() or printf(). */
#define EXACT_DIGITS 15
#define EXACT_LIMIT 1e15

/*
 * Parse a number as strtod() does. *used is the bytes consumed, and *lost is set if it overflowed or underflowed to 0.
 */
static Status
read_double(Slice s, double *d, size_t *used, bool *lost)
{
	Buf text = { 0 };
	uint64_t digits;
	char *end;

	*lost = false;
	if (s.len <= EXACT_DIGITS && integer_parse_u64(s, &digits)) {
		*d = (double) digits;
		*used = s.len;
		return ST_OK;
	}
	KV_TRY(buf_reserve(&text, s.len + 1));
	if (s.len > 0)
		memcpy(text.data, s.data, s.len);
	text.data[s.len] = '\0';
	errno = 0;
	*d = strtod((char *) text.data, &end);
	*lost = errno == ERANGE && (isinf(*d) || fpclassify(*d) == FP_ZERO);
	*used = (size_t) (end - (char *) text.data);
	buf_free(&text);
	return ST_OK;
}

Status
resp_parse_score(Slice arg, const char *mistake, double *score)
{
	size_t used;
	bool lost;

	KV_TRY(read_double(arg, score, &used, &lost));
	if (arg.len == 0 || isspace(arg.data[0]) || used != arg.len || lost || isnan(*score))
		return resp_mistake(mistake != NULL ? mistake : "value is not a valid float");
	return ST_OK;
}

/* Redis is less strict with bounds than with scores: an empty text is 0, and a zero byte ends the number. */
Status
resp_parse_score_bound(Slice arg, double *score, bool *open)
{
	size_t used;
	bool lost;

	*open = arg.len > 0 && arg.data[0] == '(';
	if (*open)
		arg = slice_of(arg.data + 1, arg.len - 1);
	KV_TRY(read_double(arg, score, &used, &lost));
	if ((used < arg.len && arg.data[used] != '\0') || isnan(*score))
		return resp_mistake("min or max is not a float");
	return ST_OK;
}

Status
resp_score(RespClient *k, double score)
{
	char text[1 + INTEGER_TEXT_MAX + 2] = ",";
	size_t len;

	if (signbit(score) || score >= EXACT_LIMIT || floor(score) < score)
		return resp_double(k, score);
	len = integer_format_u64((uint64_t) score, text + 1);
	if (k->version == 2)
		return resp_bulk(k, slice_of(text + 1, len));
	text[1 + len] = '\r';
	text[2 + len] = '\n';
	return buf_append(&k->client.out, text, 3 + len);
}

Status
resp_zset_array(ZsetAnswer a, uint64_t n)
{
	KV_TRY(resp_expect_elements(a.k, n));
	return resp_array(a.k, (size_t) (a.form == ZSET_FLAT ? 2 * n : n));
}

Status
resp_zset_element(void *answer, const Element *e)
{
	const ZsetAnswer *a = answer;

	if (a->form == ZSET_PAIRS)
		KV_TRY(resp_array(a->k, 2));
	KV_TRY(resp_element(a->k, e->member));
	return a->form == ZSET_MEMBERS ? ST_OK : resp_score(a->k, e->score);
}

Status
resp_result_fits(size_t bytes)
{
	return work_hold(WORK_RESULT, bytes);
}

Status
resp_result_add(Buf *array, const void *item, size_t size)
{
	KV_TRY(resp_result_fits(array->len + size));
	return buf_append(array, item, size);
}

Status
resp_zset_collect(void *array, const Element *e)
{
	return resp_result_add(array, &(ZsetEntry){ e->member, e->score }, sizeof(ZsetEntry));
}

Status
resp_zset_store(RespClient *k, Slice key, const ZsetEntryArray *array, Cause cause)
{
	size_t n;
	const ZsetEntry *entries = resp_zset_entries(array, &n);
	Collection *c;

	KV_TRY(resp_replace(k, key, TYPE_ZSET, &c));
	KV_TRY(zset_fill(c, entries, n));
	return resp_answer_stored(k, c, cause);
}
