/*
 * cutter.c - says where ordered keys must be split for a rebalance, and where they must not (shard/cutter.h).
 *
 * Keys are *ordered* if shards own ranges of their names, and not hash slots. Keys that are used together, such as
 * those with one {tag}, have to stay in one shard. The required bounds and the protected prefixes are kept sorted, so
 * each proposed split, a *cut*, is checked by binary search.
 */
#include "shard/cutter.h"

#include <stdlib.h>

static Cut *
cuts_of(const CutArray *list, size_t *n)
{
	*n = ARRAY_COUNT(*list);
	return list->items;
}

static int
ascending(const void *a, const void *b)
{
	return cut_compare(a, b);
}

static size_t
count_up_to(const Cut *cuts, size_t n, const Cut *sort_key)
{
	size_t low = 0;

	while (low < n) {
		size_t middle = (low + n) / 2;

		if (cut_compare(&cuts[middle], sort_key) <= 0)
			low = middle + 1;
		else
			n = middle;
	}
	return low;
}

static Status
add_bounds(Cutter *c, Cut prefix)
{
	const Cut both[] = { prefix, prefix_end(&prefix) };

	return buf_append(&c->bounds.buf, both, sizeof both);
}

static Status
keep_outermost(Cutter *c)
{
	size_t n, kept = 0;
	Cut *whole = cuts_of(&c->whole, &n);

	if (n > 0)
		qsort(whole, n, sizeof *whole, ascending);
	for (size_t i = 0; i < n; i++)
		if (kept == 0 || !prefix_contains(&whole[kept - 1], &whole[i])) {
			KV_TRY(add_bounds(c, whole[i]));
			whole[kept++] = whole[i];
		}
	c->whole.buf.len = kept * sizeof *whole;
	return ST_OK;
}

Status
cutter_make(Cutter *c, const SpreadRules *rules, const JoinArray *whole)
{
	size_t n;
	const Join *j = joins_of(whole, &n);

	*c = (Cutter){ .rules = rules };
	for (size_t i = 0; i < n; i++)
		if (join_binds(&j[i]))
			KV_TRY(buf_append(&c->whole.buf, j[i].family, sizeof j[i].family));
	KV_TRY(keep_outermost(c));
	for (size_t i = 0; i < rules->n; i++)
		KV_TRY(add_bounds(c, rules->rule[i].prefix));
	KV_TRY(add_bounds(c, prefix_of_databases()));
	qsort(c->bounds.buf.data, ARRAY_COUNT(c->bounds), sizeof(Cut), ascending);
	return ST_OK;
}

void
cutter_free(Cutter *c)
{
	buf_free(&c->bounds.buf);
	buf_free(&c->whole.buf);
}

/* If the cut lies among keys that must stay together, returns their common prefix. Otherwise returns the cut itself. */
static Cut
prefix_around(const Cutter *c, const Cut *cut)
{
	size_t n, len = shard_cut_inside_tag(cut_key(cut));
	const Cut *whole = cuts_of(&c->whole, &n);

	n = count_up_to(whole, n, cut);
	if (n > 0 && whole[n - 1].len < cut->len && prefix_contains(&whole[n - 1], cut))
		return whole[n - 1];
	if (len == 0)
		len = rule_entity_length(rules_at(c->rules, cut), cut);
	return len > 0 ? prefix_of(cut, len) : *cut;
}

Cut
cutter_allow(const Cutter *c, const Cut *wanted, const Cut *end)
{
	Cut cut = *wanted;

	for (Cut around = prefix_around(c, &cut); around.len < cut.len; around = prefix_around(c, &cut))
		cut = prefix_end(&around);
	return cut.len > 0 && cut_is_before_end(&cut, end) ? cut : *end;
}

Cut
cutter_bound(const Cutter *c, const Cut *start, const Cut *end)
{
	size_t n;
	const Cut *bounds = cuts_of(&c->bounds, &n);
	size_t i = count_up_to(bounds, n, start);

	return i < n ? cutter_allow(c, &bounds[i], end) : *end;
}
