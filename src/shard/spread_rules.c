/*
 * spread_rules.c - the table of spread rules.
 *
 * As bytes: u8 format, and for each rule u8 database, state, independent, separator, length of the prefix, the prefix.
 */
#include "shard/spread_rules.h"

#include "common/coding.h"

#define FORMAT 1
#define RULE_HEAD 5

static int
compare(const SpreadRule *a, const SpreadRule *b)
{
	return a->database != b->database ? a->database - b->database
									  : slice_cmp(cut_slice(&a->prefix), cut_slice(&b->prefix));
}

const SpreadRule *
rules_find(const SpreadRules *t, unsigned database, Slice key)
{
	for (size_t i = t->n; i-- > 0;)
		if (t->rule[i].database == database && slice_has_prefix(key, cut_slice(&t->rule[i].prefix)))
			return &t->rule[i];
	return NULL;
}

bool
rules_have(const SpreadRules *t, SpreadState state)
{
	for (size_t i = 0; i < t->n; i++)
		if (t->rule[i].state == state)
			return true;
	return false;
}

Status
rules_set(SpreadRules *t, const SpreadRule *r)
{
	size_t i = 0;

	while (i < t->n && compare(&t->rule[i], r) < 0)
		i++;
	if (i == t->n || compare(&t->rule[i], r) != 0) {
		if (t->n == SPREAD_RULES_MAX)
			return status_fail(
				ST_BAD_REQUEST,
				"there are %d rules already: gather a shorter prefix, which replaces the rules under it",
				SPREAD_RULES_MAX);
		memmove(&t->rule[i + 1], &t->rule[i], (t->n++ - i) * sizeof *r);
	}
	t->rule[i] = *r;
	return ST_OK;
}

void
rules_remove(SpreadRules *t, size_t i)
{
	memmove(&t->rule[i], &t->rule[i + 1], (--t->n - i) * sizeof t->rule[0]);
}

Status
rules_encode(const SpreadRules *t, Buf *out)
{
	KV_TRY(buf_append(out, &(uint8_t){ FORMAT }, 1));
	for (const SpreadRule *r = t->rule; r < t->rule + t->n; r++) {
		uint8_t head[RULE_HEAD] = { r->database, r->state, r->independent, r->by, r->prefix.len };

		KV_TRY(buf_append(out, head, sizeof head));
		KV_TRY(buf_append_slice(out, cut_slice(&r->prefix)));
	}
	return ST_OK;
}

static bool
decode_rule(Reader *in, SpreadRule *r)
{
	const uint8_t *head = reader_take(in, RULE_HEAD);
	const uint8_t *prefix = head != NULL && head[4] <= CUT_MAX ? reader_take(in, head[4]) : NULL;

	if (prefix == NULL || head[0] >= SPREAD_DATABASES || head[1] > SPREAD_PLACED || head[2] > 1)
		return false;
	*r = (SpreadRule){ head[0], head[1], head[2] != 0, head[3], { .len = head[4] } };
	memcpy(r->prefix.bytes, prefix, head[4]);
	return true;
}

Status
rules_decode(Slice bytes, SpreadRules *out)
{
	Reader in = reader_of(bytes.data, bytes.len);
	bool valid = bytes.len == 0 || read_u8(&in) == FORMAT;
	size_t n = 0;

	for (; valid && reader_left(&in) > 0; n++)
		valid = n < SPREAD_RULES_MAX && decode_rule(&in, &out->rule[n]) &&
				(n == 0 || compare(&out->rule[n - 1], &out->rule[n]) < 0);
	out->n = valid ? n : 0;
	return valid ? ST_OK : status_fail(ST_BAD_REQUEST, "the table of spread prefixes is invalid");
}
