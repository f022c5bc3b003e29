/*
 * grants.c - turns a user's permissions for key prefixes into sorted ranges of keys, for a binary search.
 *
 * A *grant* gives a user permissions for the keys with a prefix, and the longest matching prefix decides. Each access
 * is checked, so the grants are turned into sorted, disjoint ranges beforehand (grants.h). For the same prefix, the
 * user's own grant overrides those of its groups, which otherwise add up.
 *
 * The keys of two prefixes are either nested or disjoint, so one pass over the sorted prefixes is enough. Each prefix
 * begins a range. Where its keys end, another range begins, with the permissions of the enclosing prefix.
 */
#include "grants.h"
#include "common/kv_assert.h"

#include <stdlib.h>

typedef struct Prefix {
	/* The offset and the length of the grant's prefix in Grants.texts. */
	size_t at, len;
	unsigned permissions;
	bool own;
	/* The index of the longest other prefix with which this one begins, or -1 if there is none. */
	int32_t around;
} Prefix;

void
grants_clear(Grants *g)
{
	buf_clear(&g->texts);
	buf_clear(&g->prefixes.buf);
	buf_clear(&g->ranges.buf);
}

Status
grants_add(Grants *g, Slice prefix, unsigned permissions, bool own)
{
	Prefix p = { .at = g->texts.len, .len = prefix.len, .permissions = permissions, .own = own };

	KV_TRY(buf_append_slice(&g->texts, prefix));
	return buf_append(&g->prefixes.buf, &p, sizeof p);
}

/* Grants.texts of the grants that are being sorted, because qsort() passes no argument to its comparison. */
static const uint8_t *sorted;

static Slice
text_of(const Prefix *p)
{
	return slice_of(sorted + p->at, p->len);
}

static int
by_text(const void *a, const void *b)
{
	const Prefix *x = a, *y = b;
	int c = slice_cmp(text_of(x), text_of(y));

	return c != 0 ? c : y->own - x->own;
}

/* Merges the sorted prefixes that have the same text, and returns how many are left. */
static int32_t
merge_equal_prefixes(Prefix *all, size_t n)
{
	int32_t kept = 0;

	for (size_t i = 0; i < n; i++)
		if (kept == 0 || !slice_eq(text_of(&all[kept - 1]), text_of(&all[i])))
			all[kept++] = all[i];
		else if (!all[kept - 1].own)
			all[kept - 1].permissions |= all[i].permissions;
	return kept;
}

/*
 * Begins a range at the key at offset `at` of Grants.texts, in which grant number `prefix` decides. A previous range
 * with the same start is empty, and is replaced.
 */
static Status
begin_range(Grants *g, size_t at, size_t len, int32_t prefix)
{
	const Prefix *all = g->prefixes.items;
	GrantRange new = { .at = at, .len = len, .prefix = prefix }, *last;

	new.head = key_head(grants_start(g, &new));
	new.permissions = prefix < 0 ? 0 : all[prefix].permissions;
	if (g->ranges.buf.len > 0) {
		last = ARRAY_END(g->ranges) - 1;
		if (slice_eq(grants_start(g, last), grants_start(g, &new))) {
			*last = new;
			return ST_OK;
		}
	}
	return buf_append(&g->ranges.buf, &new, sizeof new);
}

/* Begins a range after the last key with prefix `p`, in which the enclosing prefix decides again. */
static Status
begin_after_prefix(Grants *g, const Prefix *p)
{
	Buf behind = { 0 };
	bool last;
	size_t at = g->texts.len;
	Status st = slice_prefix_end(slice_of(g->texts.data + p->at, p->len), &behind, &last);

	if (st == ST_OK && !last)
		st = buf_append_slice(&g->texts, slice_buf(&behind));
	if (st == ST_OK && !last)
		st = begin_range(g, at, behind.len, p->around);
	buf_free(&behind);
	return st;
}

static Status
cut_into_ranges(Grants *g, Prefix *all, int32_t n)
{
	int32_t open = -1;

	KV_TRY(begin_range(g, 0, 0, -1));
	for (int32_t i = 0; i <= n; i++) {
		while (open >= 0 &&
			   (i == n || !slice_has_prefix(slice_of(g->texts.data + all[i].at, all[i].len),
											slice_of(g->texts.data + all[open].at, all[open].len)))) {
			KV_TRY(begin_after_prefix(g, &all[open]));
			open = all[open].around;
		}
		if (i == n)
			break;
		all[i].around = open;
		open = i;
		KV_TRY(begin_range(g, all[i].at, all[i].len, i));
	}
	return ST_OK;
}

Status
grants_settle(Grants *g)
{
	Prefix *all = g->prefixes.items;
	size_t n = ARRAY_COUNT(g->prefixes);
	Status st;

	buf_clear(&g->ranges.buf);
	if (n == 0)
		return ST_OK;
	sorted = g->texts.data;
	qsort(all, n, sizeof *all, by_text);
	st = cut_into_ranges(g, all, merge_equal_prefixes(all, n));
	if (st != ST_OK)
		grants_clear(g);
	return st;
}

Slice
grants_prefix(const Grants *g, const GrantRange *r)
{
	const Prefix *all = g->prefixes.items;

	KV_DEBUG_ASSERT(r->prefix >= 0);
	return slice_of(g->texts.data + all[r->prefix].at, all[r->prefix].len);
}

Status
grants_each(const Grants *g, Status (*visit)(void *arg, Slice prefix, unsigned granted), void *arg)
{
	const GrantRange *r;
	size_t n = grants_ranges(g, &r);

	for (size_t i = 0; i < n; i++)
		if (r[i].prefix >= 0 && slice_eq(grants_start(g, &r[i]), grants_prefix(g, &r[i])))
			KV_TRY(visit(arg, grants_start(g, &r[i]), r[i].permissions));
	return ST_OK;
}

const GrantRange *
grants_find(const Grants *g, Slice key)
{
	const GrantRange *r;
	size_t n = grants_ranges(g, &r);
	uint64_t head = key_head(key);

	if (n == 0)
		return NULL;
	while (n > 1) {
		const GrantRange *middle = r + n / 2;

		if (middle->head < head || (middle->head == head && slice_cmp(grants_start(g, middle), key) <= 0))
			r = middle;
		n -= n / 2;
	}
	return r;
}

bool
grants_whole(const Grants *g, const GrantRange *r, Slice *prefix)
{
	const GrantRange *all;
	size_t n = grants_ranges(g, &all);
	Slice start = grants_start(g, r), next;

	*prefix = start;
	if (r->prefix < 0 || !slice_eq(start, grants_prefix(g, r)))
		return false;
	if (r + 1 == all + n)
		return true;
	next = grants_start(g, r + 1);
	return next.len < start.len || memcmp(next.data, start.data, start.len) != 0;
}

/*
 * Only 7 bytes of a client's key are compared. If the range's start is longer, keys with the same 7 bytes may lie
 * before it, and so are left out.
 */
KeySpan
grants_span(const Grants *g, const GrantRange *r, uint8_t keyspace)
{
	const GrantRange *all;
	size_t n = grants_ranges(g, &all);
	uint64_t space = (uint64_t) keyspace << 56;
	uint64_t first = (space | r->head >> 8) + (r->len > 7);
	uint64_t behind = r + 1 < all + n ? space | r[1].head >> 8 : space + (UINT64_C(1) << 56);
	KeySpan span = { .first = first, .size = behind > first ? behind - first : 0 };
	Slice prefix;

	if (r->len > 7 && grants_whole(g, r, &prefix)) {
		uint8_t head[8] = { keyspace };

		if (prefix.len > 15) {
			span.begins = SIZE_MAX;
			span.text = prefix;
			span.space = keyspace;
			return span;
		}
		memcpy(head + 1, prefix.data, 7);
		span.begins = 1 + prefix.len;
		span.head = key_word_at(head);
		span.tail = key_word_at(prefix.data + prefix.len - 8);
	}
	return span;
}

void
grants_free(Grants *g)
{
	buf_free(&g->texts);
	buf_free(&g->prefixes.buf);
	buf_free(&g->ranges.buf);
}
