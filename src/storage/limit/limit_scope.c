/*
 * limit_scope.c - tells whether the measured size of a cache or quota is still valid. Any process.
 *
 * Caches and quotas limit the bytes under a key prefix. Measuring one is slow, so the result is kept while the limit
 * covers the same keys at this leader, its *scope*. A key belongs to the limit with the longest prefix. So the scope
 * changes when a nested limit is added or removed, or when some of its keys move between shards. A hash of all that,
 * LimitScope.scope_id, shows a change. This file also computes the shard's share of a limit whose keys are hashed over
 * several shards.
 */
#include "common/hash.h"
#include "common/process_local.h"
#include "limit_internal.h"

static bool
is_within(const SizeLimits *t, int i, const SizeLimit *outer)
{
	return i < t->n && t->limit[i].space == outer->space &&
		   slice_has_prefix(size_limit_prefix(&t->limit[i]), size_limit_prefix(outer));
}

static bool
have_same_prefixes(const SizeLimits *a, const SizeLimits *b)
{
	bool same = a->n == b->n;

	for (int i = 0; same && i < a->n; i++)
		same = a->limit[i].space == b->limit[i].space &&
			   slice_eq(size_limit_prefix(&a->limit[i]), size_limit_prefix(&b->limit[i]));
	return same;
}

bool
limit_has_same_keys(const SizeLimits *a, int i, const SizeLimits *b, int j)
{
	const SizeLimit *l = &a->limit[i];

	if (size_limit_spans_databases(l)) /* All other limits are nested in this one. */
		return have_same_prefixes(a, b);
	for (;; i++, j++) { /* Nested limits follow their outer limit in the table. */
		bool in_a = is_within(a, i, l), in_b = is_within(b, j, l);

		if (!in_a || !in_b)
			return in_a == in_b;
		if (!slice_eq(size_limit_prefix(&a->limit[i]), size_limit_prefix(&b->limit[j])))
			return false;
	}
}

static bool
is_served(const OwnedRange *r)
{
	return r->state == RANGE_OWNED || r->state == RANGE_LEAVING;
}

/*
 * Returns a hash of the served ranges that may have keys of the limit. With ordered keys, only the range at the prefix
 * and those that begin within the prefix matter.
 */
static uint64_t
hash_of_ranges(const SizeLimit *l, const Ownership *o)
{
	Slice prefix = shard_is_hashed() ? slice_of(l->prefix, 0) : size_limit_prefix(l);
	bool spans = size_limit_spans_databases(l);
	Cut sort_key = cut_in(spans ? 0 : l->space - KEYSPACE_USER, prefix);
	uint32_t i;
	uint64_t hash;

	if (o == NULL)
		return 1;
	i = ownership_at(o, &sort_key);
	hash = is_served(&o->range[i]) ? 2 : 4;
	for (i++; i < o->n && (spans || cut_database(&o->range[i].start) == cut_database(&sort_key)) &&
			  slice_has_prefix(cut_key(&o->range[i].start), prefix);
		 i++)
		if (is_served(&o->range[i]) != is_served(&o->range[i - 1]))
			hash = hash64(o->range[i].start.bytes, o->range[i].start.len, hash);
	return hash | 1;
}

static uint32_t
first_slot(const Ownership *o, uint32_t i)
{
	const Cut *c = &o->range[i < o->n ? i : 0].start;

	if (i == o->n)
		return SHARD_SLOTS;
	return (c->len > 0 ? (uint32_t) c->bytes[0] << 8 : 0) | (c->len > 1 ? c->bytes[1] : 0);
}

/*
 * Returns this shard's share of a limit. Hashed keys spread evenly, so a shard gets the fraction that it has of the
 * slots. Keys with one hash tag do not spread, so such a limit is not divided.
 */
static uint64_t
share_of(const SizeLimit *l, const Ownership *o)
{
	uint64_t slots = 0;
	uint16_t only_slot;

	if (o == NULL || !shard_is_hashed() || l->space != KEYSPACE_USER ||
		shard_range_slot(size_limit_prefix(l), size_limit_prefix(l), false, &only_slot))
		return l->bytes;
	for (uint32_t i = 0; i < o->n; i++)
		slots += is_served(&o->range[i]) ? first_slot(o, i + 1) - first_slot(o, i) : 0;
	return l->bytes / SHARD_SLOTS * slots + l->bytes % SHARD_SLOTS * slots / SHARD_SLOTS;
}

LimitScope
limit_scope(const SizeLimit *l, uint32_t generation, const Ownership *o)
{
	uint64_t ranges = hash_of_ranges(l, o);

	return (LimitScope){ hash_mix((uint64_t) l->since << 32 | generation) ^ ranges, ranges, share_of(l, o) };
}

/* The result is cached, because each write asks, and a shard may have thousands of ranges. */
LimitScope
limit_scope_now(const SizeLimit *l, uint32_t generation)
{
	static PROCESS_LOCAL struct {
		uint64_t of[4];
		LimitScope scope;
	} known[SIZE_LIMITS_MAX];
	uint64_t of[4] = { 0, generation, l->since, l->bytes };
	const Ownership *o = shard_table(&of[0]);

	if (memcmp(of, known[l->slot].of, sizeof of) != 0) {
		memcpy(known[l->slot].of, of, sizeof of);
		known[l->slot].scope = limit_scope(l, generation, o);
	}
	return known[l->slot].scope;
}
