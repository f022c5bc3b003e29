/*
 * holdings.c - the ranges of all shards as one sorted list. Pure.
 *
 * Backups of several shards fit together only if each key is in exactly one. The shard map may lag, so the list is
 * made from what each shard says that it owns (backup/holdings.h).
 */
#include "backup/holdings.h"

static int
cut_order(const Cut *a, const Cut *b)
{
	return slice_cmp(slice_of(a->bytes, a->len), slice_of(b->bytes, b->len));
}

static bool
continues(const HeldRange *first, const HeldRange *second)
{
	return first->shard == second->shard && first->end.len > 0 && cut_order(&first->end, &second->start) == 0;
}

static Status
insert(Holdings *h, const HeldRange *range)
{
	size_t at = ARRAY_COUNT(h->ranges);
	HeldRange *all;

	KV_TRY(buf_reserve(&h->ranges.buf, sizeof *range));
	all = h->ranges.items;
	while (at > 0 && cut_order(&all[at - 1].start, &range->start) > 0)
		at--;
	/* Each shard's ranges come in ascending order. */
	if (at > 0 && continues(&all[at - 1], range)) {
		all[at - 1].end = range->end;
		return ST_OK;
	}
	memmove(all + at + 1, all + at, h->ranges.buf.len - at * sizeof *range);
	all[at] = *range;
	h->ranges.buf.len += sizeof *range;
	return ST_OK;
}

static Cut
cut_of(Slice bound)
{
	Cut cut = { .len = (uint8_t) bound.len };

	if (bound.len > 0)
		memcpy(cut.bytes, bound.data, bound.len);
	return cut;
}

Status
holdings_add(Holdings *h, uint16_t shard, Slice start, Slice end)
{
	if (start.len > CUT_BYTES_MAX || end.len > CUT_BYTES_MAX)
		return status_fail(ST_CORRUPT, "a range of shard %u has a bound of more than %d bytes", shard,
						   CUT_BYTES_MAX);
	return insert(h, &(HeldRange){ cut_of(start), cut_of(end), shard });
}

Status
holdings_add_table(Holdings *h, Slice table)
{
	/* This is static because it is too large for the stack. */
	static Ownership o;

	KV_TRY(ownership_decode(&o, table));
	for (uint32_t i = 0; i < o.n; i++) {
		const OwnedRange *r = &o.range[i];
		HeldRange held = { .start = r->start, .shard = o.self };

		if (i + 1 < o.n)
			held.end = r[1].start;
		if (r->move > h->begun)
			h->begun = r->move;
		if (r->state == RANGE_OWNED || r->state == RANGE_LEAVING)
			KV_TRY(insert(h, &held));
		else if (r->state != RANGE_COMING && r->move > h->departed)
			h->departed = r->move;
	}
	return ST_OK;
}

Coverage
holdings_coverage(const Holdings *h)
{
	size_t n;
	const HeldRange *r = holdings_ranges(h, &n);
	bool gap = n == 0 || r[0].start.len > 0 || r[n - 1].end.len > 0;

	for (size_t i = 1; i < n; i++) {
		int order = cut_order(&r[i - 1].end, &r[i].start);

		if (r[i - 1].end.len == 0 || order > 0)
			return COVERAGE_OVERLAP;
		gap = gap || order < 0;
	}
	return gap ? COVERAGE_GAP : COVERAGE_WHOLE;
}

bool
holdings_has_shard(const Holdings *h, uint16_t shard)
{
	size_t n;
	const HeldRange *r = holdings_ranges(h, &n);

	for (size_t i = 0; i < n; i++)
		if (r[i].shard == shard)
			return true;
	return false;
}

bool
holdings_unchanged(const Holdings *before, const Holdings *after)
{
	size_t n, m;
	const HeldRange *a = holdings_ranges(before, &n), *b = holdings_ranges(after, &m);
	bool same = n == m && after->departed <= before->departed;

	for (size_t i = 0; same && i < n; i++)
		same = a[i].shard == b[i].shard && cut_order(&a[i].start, &b[i].start) == 0 &&
			   cut_order(&a[i].end, &b[i].end) == 0;
	return same;
}

void
holdings_free(Holdings *h)
{
	buf_free(&h->ranges.buf);
	*h = (Holdings){ .departed = 0 };
}
