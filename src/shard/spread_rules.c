/*
 * spread_rules.c - the table of spread rules.
 *
 * A transaction needs all its keys in one shard, so a rebalance divides only the key prefixes for which a *spread rule*
 * allows it (shard/spread_rules.h). The rule with the longest prefix applies. The table is small and sorted, so that is
 * the last one that matches.
 *
 * A rule's *separator* keeps the keys of each *entity*, such as user:7:, together. *Independent* lets commands such as
 * MSET run per shard. To *gather* a prefix is to move it back into one shard, which cures refused transactions.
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
	return cut_compare(&a->prefix, &b->prefix);
}

const SpreadRule *
rules_at(const SpreadRules *t, const Cut *sort_key)
{
	for (size_t i = t->n; i-- > 0;)
		if (prefix_contains(&t->rule[i].prefix, sort_key))
			return &t->rule[i];
	return NULL;
}

size_t
rule_entity_length(const SpreadRule *r, const Cut *sort_key)
{
	Slice key = cut_key(sort_key);

	if (r == NULL || r->by == 0)
		return 0;
	for (size_t i = cut_key(&r->prefix).len; i < key.len; i++)
		if (key.data[i] == r->by)
			return i + 1;
	return 0;
}

Status
rules_put_cure(const SpreadRules *t, const Cut sort_key[2], Buf *text)
{
	const SpreadRule *r[2];

	for (int i = 0; i < 2; i++) {
		r[i] = rules_at(t, &sort_key[i]);
		if (r[i] != NULL && r[i]->state == SPREAD_GATHERED)
			r[i] = NULL;
	}
	for (int i = 0; i < 2; i++)
		if (r[0] != NULL && r[1] != NULL && prefix_contains(&r[i]->prefix, &r[1 - i]->prefix))
			r[1 - i] = NULL;
	if (r[0] == NULL && r[1] == NULL)
		return buf_printf(text, "kvctl shard gather --rest");
	for (int i = 0; i < 2; i++) {
		if (r[i] == NULL)
			continue;
		KV_TRY(buf_printf(text, "%skvctl shard gather ", i > 0 && r[0] != NULL ? " && " : ""));
		KV_TRY(prefix_put_arguments(&r[i]->prefix, text));
	}
	return ST_OK;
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
		uint8_t head[RULE_HEAD] = { (uint8_t) cut_database(&r->prefix), r->state, r->independent, r->by,
									(uint8_t) cut_key(&r->prefix).len };

		KV_TRY(buf_append(out, head, sizeof head));
		KV_TRY(buf_append_slice(out, cut_key(&r->prefix)));
	}
	return ST_OK;
}

static bool
decode_rule(Reader *in, SpreadRule *r)
{
	const uint8_t *head = reader_take(in, RULE_HEAD);
	const uint8_t *prefix = head != NULL && head[4] <= CUT_MAX ? reader_take(in, head[4]) : NULL;

	if (prefix == NULL || head[0] >= CUT_DATABASES || head[1] > SPREAD_PLACED || head[2] > 1)
		return false;
	*r = (SpreadRule){ head[1], head[2] != 0, head[3], cut_in(head[0], slice_of(prefix, head[4])) };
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
