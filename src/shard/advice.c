/*
 * advice.c - finds the key prefixes that can safely be divided among shards (shard/advice.h).
 *
 * A transaction needs all its keys in one shard. The *candidates* are the large prefixes in a sample of the keys. Each
 * is checked against the *joins*, the pairs of prefixes (*families*) that clients have used in one atomic request.
 *
 * A join *vetoes* the division, unless an option of the rule keeps such requests working. A separator keeps the keys of
 * each *entity*, such as user:7:, together. *Independent* lets simple commands such as MSET run per shard.
 *
 * There are at most 64 candidates of each length, so the work is linear in the number of joins.
 */
#include "shard/advice.h"

#include <ctype.h>
#include <stdlib.h>

#define CANDIDATE_KEYS 64
#define CANDIDATE_PART 64
/* If a longer prefix lacks less than 1/BULK_PART of the bytes of a prefix to leave, the advice names the longer one. */
#define BULK_PART 8
/* With fewer entities than this, the names are more likely queues or versions than users. */
#define ENTITIES_MIN 16
/* A rebalance assumes at most this many rules, which leaves room for the operator's. */
#define ASSUMED_MAX (SPREAD_RULES_MAX / 2)

/* ---- vetoes */

/*
 * Does the rule r apply to any key of j->family[side]? A single key, such as the queue "celery", says nothing about the
 * longer prefix "celery-task-meta-".
 */
static bool
concerns(const Join *j, int side, const SpreadRule *r, const SpreadRules *rules)
{
	const Cut *family = &j->family[side];
	const SpreadRule *longer;

	if (!prefix_contains(&r->prefix, family))
		return prefix_contains(family, &r->prefix) && join_family_is_prefix(j, side);
	longer = rules_at(rules, family);
	return longer == NULL || longer->prefix.len <= r->prefix.len || longer->state == SPREAD_ASSUMED;
}

static bool
is_independent(const Join *j, int side, const SpreadRule *r, const SpreadRules *rules)
{
	const SpreadRule *other;

	if (concerns(j, side, r, rules))
		return r->independent;
	other = rules_at(rules, &j->family[side]);
	return other != NULL && other->independent;
}

/*
 * Does the prefix include the number of the JOIN_ENTITY j, as user:7: does? Earlier releases also took the 1 of api:v1:
 * for such a number.
 */
static bool
is_inside_entity(const Cut *prefix, const Join *j)
{
	Slice key = cut_key(prefix);

	for (size_t i = cut_key(&j->family[0]).len; i < key.len; i++)
		if (i > 0 && isdigit(key.data[i - 1]) && join_is_separator(key.data[i]))
			return true;
	return join_entity_length(key) > 0;
}

static bool
separator_keeps(const SpreadRule *r, const Join *j)
{
	Cut entity = prefix_of(&j->family[0], rule_entity_length(r, &j->family[0]));

	if (j->kind == JOIN_ENTITY)
		return join_is_separator(r->by) && !is_inside_entity(&r->prefix, j);
	return prefix_contains(&r->prefix, &entity) && entity.len > r->prefix.len &&
		   prefix_contains(&entity, &j->family[1]);
}

const Join *
advice_veto(const SpreadRule *r, const SpreadRules *rules, const JoinArray *joins)
{
	size_t n;
	const Join *all = joins_of(joins, &n);

	for (size_t i = 0; i < n; i++) {
		const Join *j = &all[i];

		if (j->kind >= JOIN_PINNED || (!concerns(j, 0, r, rules) && !concerns(j, 1, r, rules)))
			continue;
		if (j->simple && is_independent(j, 0, r, rules) && is_independent(j, 1, r, rules))
			continue;
		if (!separator_keeps(r, j))
			return j;
	}
	return NULL;
}

Advice
advice_for(const Cut *prefix, uint8_t by, const SpreadRules *rules, const JoinArray *joins)
{
	Advice a = { .rule = { .state = SPREAD_ASSUMED, .prefix = *prefix } };
	const Join *veto;

	while (!a.leave && (veto = advice_veto(&a.rule, rules, joins)) != NULL) {
		a.seen = veto;
		if (veto->kind == JOIN_ENTITY && a.rule.by != by && prefix_contains(&veto->family[0], prefix) &&
			!is_inside_entity(prefix, veto))
			a.rule.by = by;
		else if (veto->simple && !a.rule.independent)
			a.rule.independent = true;
		else
			a.leave = true;
	}
	return a;
}

/* ---- the search for prefixes to advise */

typedef struct Search {
	const SpreadRules *rules;
	const JoinArray *joins;
	bool has_joins;
	uint64_t total;
	AdviceArray *out;
} Search;

/* The sampled keys that share one prefix of `len` bytes. */
typedef struct Branch {
	const SampledKey *first, *end;
	size_t len;
	uint64_t bytes, keys;
} Branch;

static bool
is_safe(const Advice *a)
{
	return !a->leave && !a->rule.independent;
}

static Branch
branch_at(const SampledKey *first, const SampledKey *end, size_t len)
{
	Branch b = { first, first, len, 0, 0 };
	Cut prefix = prefix_of(&first->key, len);

	for (; b.end < end && slice_has_prefix(cut_slice(&b.end->key), cut_slice(&prefix)); b.end++) {
		b.bytes += b.end->bytes;
		b.keys += b.end->keys;
	}
	return b;
}

/*
 * Returns the next length above `len` at which a prefix of the key is worth considering, or 0. Such a prefix ends at
 * punctuation or before the first digit. The e of e5d20c is no prefix, but part of a hex number.
 */
static size_t
next_length(const Search *s, Slice key, size_t len)
{
	bool numbered = false, is_hex = s->has_joins;

	for (size_t n = 1; n < key.len && !iscntrl(key.data[n - 1]) && key.data[n - 1] != '}'; n++) {
		numbered |= isdigit(key.data[n - 1]) != 0;
		is_hex &= isxdigit(key.data[n - 1]) != 0;
		if (n > len && (ispunct(key.data[n - 1]) || (!numbered && !is_hex && isdigit(key.data[n]))))
			return n;
	}
	return 0;
}

/* Does the rule's separator divide these keys into at least ENTITIES_MIN groups, such as user:7: and user:8:? */
static bool
has_entities(const Branch *b, const SpreadRule *r)
{
	size_t count = 0;

	for (const SampledKey *k = b->first; k < b->end && count < ENTITIES_MIN;) {
		size_t len = rule_entity_length(r, &k->key);

		count += len > 0;
		k = len > 0 ? branch_at(k, b->end, len).end : k + 1;
	}
	return count == ENTITIES_MIN;
}

/*
 * Returns the advice with its separator corrected by the sampled keys. Joins take shop:1: for one entity even if it is
 * a whole cache, and do not recognise user:ann: as an entity.
 */
static Advice
correct_separator(const Search *s, const Branch *b, const Advice *a)
{
	Slice prefix = cut_key(&a->rule.prefix);
	Advice other = { .rule = { .state = SPREAD_ASSUMED, .prefix = a->rule.prefix }, .seen = a->seen };

	if (!a->leave && a->rule.by != 0 && !has_entities(b, &a->rule)) {
		other = advice_for(&a->rule.prefix, 0, s->rules, s->joins);
		return other.leave ? *a : other;
	}
	if (!a->leave || prefix.len == 0 || !join_is_separator(prefix.data[prefix.len - 1]))
		return *a;
	other.rule.by = prefix.data[prefix.len - 1];
	other.by_name = true;
	return a->seen->kind == JOIN_USED && has_entities(b, &other.rule) &&
				   advice_veto(&other.rule, s->rules, s->joins) == NULL
			   ? other
			   : *a;
}

static bool
is_candidate(const Search *s, const Branch *b)
{
	return b->keys >= CANDIDATE_KEYS && b->bytes > 0 && b->bytes >= s->total / CANDIDATE_PART;
}

static Advice
advise_branch(const Search *s, const Branch *b)
{
	Cut prefix = prefix_of(&b->first->key, b->len);
	uint8_t by = 0;
	Advice a;

	for (const SampledKey *k = b->first; k < b->end && by == 0; k++) {
		size_t n = join_entity_length(cut_key(&k->key));

		by = n > 0 ? cut_key(&k->key).data[n - 1] : 0;
	}
	a = advice_for(&prefix, by != 0 ? by : ':', s->rules, s->joins);
	a = correct_separator(s, b, &a);
	for (const SampledKey *k = b->first; k < b->end && a.seen == NULL; k++)
		a.leave |= k->may_be_queue;
	a.bytes = b->bytes;
	a.keys = b->keys;
	return a;
}

/*
 * Is the advised prefix unusable or too long? It is too long if the observed requests may also have keys outside it,
 * which are rare or do not exist yet.
 */
static bool
is_too_narrow(const Advice *a)
{
	const Cut *prefix = &a->rule.prefix;

	if (a->leave || !a->rule.independent)
		return a->leave;
	if (a->seen->kind == JOIN_ENTITY && join_entity_length(cut_key(prefix)) == cut_key(prefix).len)
		return false;
	return !prefix_contains(prefix, &a->seen->family[0]);
}

/*
 * Extends the branch's prefix to what all its keys share, and returns the advice. A longer prefix is not advised if it
 * would leave out keys that are written together with its own.
 */
static Advice
lengthen(const Search *s, Branch *b)
{
	Advice best = advise_branch(s, b);
	size_t len;

	while ((len = next_length(s, cut_key(&b->first->key), b->len)) > 0 &&
		   branch_at(b->first, b->end, len).end == b->end) {
		Advice longer;

		b->len = len;
		longer = advise_branch(s, b);
		if (!is_too_narrow(&longer) || !best.rule.independent || best.leave)
			best = longer;
	}
	return best;
}

/* Removes the advice a from the output if it is the last entry, and returns whether it was. */
static bool
withdraw(const Search *s, const Advice *a)
{
	size_t n;
	const Advice *all = advice_of(s->out, &n);

	if (cut_compare(&all[n - 1].rule.prefix, &a->rule.prefix) != 0)
		return false;
	s->out->buf.len -= sizeof *a;
	return true;
}

/*
 * Appends advice for the longer prefixes within `parent`, if it is better than `above`, the advice for `parent` itself.
 */
static Status
search_below(const Search *s, const Branch *parent, const Advice *above)
{
	for (const SampledKey *k = parent->first; k < parent->end;) {
		size_t len = next_length(s, cut_key(&k->key), parent->len);
		Branch b = len > 0 ? branch_at(k, parent->end, len) : (Branch){ .end = k + 1 };
		Advice a;
		bool is_better;

		k = b.end;
		if (!is_candidate(s, &b))
			continue;
		a = lengthen(s, &b);
		is_better = above == NULL || is_safe(&a) || (above->leave && !a.leave);
		if (!is_better && above->leave && b.bytes > above->bytes - above->bytes / BULK_PART)
			is_better = withdraw(s, above);
		if (is_better)
			KV_TRY(buf_append(&s->out->buf, &a, sizeof a));
		if (!is_safe(&a))
			KV_TRY(search_below(s, &b, is_better ? &a : above));
	}
	return ST_OK;
}

static int
by_key(const void *a, const void *b)
{
	return cut_compare(&((const SampledKey *) a)->key, &((const SampledKey *) b)->key);
}

/*
 * Replaces the advice in `out` from the offset `old_len` on by one advice for all keys. With keep_safe, the entries
 * that a rebalance may adopt by itself stay.
 */
static Status
advise_all(const Advice *for_all, bool keep_safe, size_t old_len, AdviceArray *out)
{
	size_t first = old_len / sizeof *for_all, n = out->buf.len / sizeof *for_all - first, kept = 0;
	Advice *a;

	KV_TRY(buf_append(&out->buf, for_all, sizeof *for_all));
	a = out->items + first;
	for (size_t i = 0; i < n && keep_safe; i++)
		if (is_safe(&a[i]))
			a[kept++] = a[i];
	memmove(a + 1, a, kept * sizeof *a);
	*a = *for_all;
	out->buf.len = old_len + (kept + 1) * sizeof *a;
	return ST_OK;
}

Status
advice_make(SampledKeyArray *sample, const SpreadRules *rules, const JoinArray *joins, AdviceArray *out)
{
	SampledKey *k = sample->items;
	size_t n = ARRAY_COUNT(*sample), old_len = out->buf.len;
	Search s = { .rules = rules, .joins = joins, .out = out };
	uint64_t covered = 0;
	const Advice *found;
	Advice for_all;
	Branch all;

	if (n == 0)
		return ST_OK;
	qsort(k, n, sizeof *k, by_key);
	all = branch_at(k, k + n, 0);
	s.total = all.bytes;
	if (!is_candidate(&s, &all))
		return ST_OK;
	for_all = advise_branch(&s, &all);
	s.has_joins =
		advice_veto(&(SpreadRule){ .prefix = for_all.rule.prefix }, &(SpreadRules){ 0 }, joins) != NULL;
	KV_TRY(search_below(&s, &all, NULL));
	found = advice_of(out, &n);
	for (size_t i = old_len / sizeof *found; i < n; i++)
		covered += found[i].leave ? 0 : found[i].bytes;
	if (for_all.leave || (s.has_joins && !for_all.rule.independent) || 2 * covered >= s.total)
		return ST_OK;
	return advise_all(&for_all, s.has_joins, old_len, out);
}

uint8_t
advice_other_separator(const SampledKeyArray *sample, const SpreadRule *r)
{
	const SampledKey *k = sample->items;
	uint8_t other = 0;

	for (size_t i = 0; i < ARRAY_COUNT(*sample); i++) {
		Slice key = cut_key(&k[i].key);

		if (!prefix_contains(&r->prefix, &k[i].key))
			continue;
		if (rule_entity_length(r, &k[i].key) > 0)
			return 0;
		for (size_t at = cut_key(&r->prefix).len; at < key.len && other == 0; at++)
			other = join_is_separator(key.data[at]) ? key.data[at] : 0;
	}
	return other;
}

Status
advice_assume(const AdviceArray *advice, SpreadRules *rules)
{
	size_t n;
	const Advice *a = advice_of(advice, &n);

	for (size_t i = 0; i < n && rules->n < ASSUMED_MAX; i++)
		if (is_safe(&a[i]) && !a[i].by_name && cut_database(&a[i].rule.prefix) == 0 &&
			rules_at(rules, &a[i].rule.prefix) == NULL)
			KV_TRY(rules_set(rules, &a[i].rule));
	return ST_OK;
}
