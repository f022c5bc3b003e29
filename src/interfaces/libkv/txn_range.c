/*
 * txn_range.c - scans and counts of a transaction: its snapshot, with its own writes in between.
 *
 * A transaction's writes stay in the client until the commit, so a scan has to merge them with the stored keys. The
 * commit must also fail if another client has added or deleted a key in a range that was read.
 *
 * Runs in the client's threads. The commit names each range that was read, and how many stored keys it had. The server
 * checks that it still has as many, and no newer one.
 *
 * Invariant: TxnRange.keys is the number of stored keys in the part of the range that the caller has been shown.
 */
#include <stdlib.h>

#include "common/kv_assert.h"
#include "txn.h"

typedef struct TxnRange {
	Range range;
	bool reverse;
	/* All of the range was read. */
	bool whole;
	/* Unless `whole` is set, the range was read up to and including this key. It is empty if nothing was read yet. */
	Buf reached;
	uint64_t keys;
} TxnRange;

/* The state that a transaction adds to an iterator, to merge its own writes with the stored keys. */
typedef struct TxnScan {
	kv_txn *txn;
	uint64_t run;
	/* The index of the scanned range in kv_txn.ranges. */
	size_t range;
	bool keys_only;
	/* The number of items that are still wanted. */
	uint64_t left;
	/* The keys that the transaction had written in the range when the scan began, in the order of the scan. */
	SliceArray own;
	/* How many keys of `own` the scan has passed. */
	size_t passed;
	enum { STORED_UNKNOWN, STORED_ITEM, STORED_END } ahead;
	/* The next item of the snapshot, if `ahead` is STORED_ITEM. */
	kv_item stored;
	/* The memory for the value of the last item that came from the transaction's own writes. */
	kv_value value;
} TxnScan;

static TxnRange *
range_at(const kv_txn *t, size_t i)
{
	return t->ranges.items + i;
}

static size_t
range_count(const kv_txn *t)
{
	return ARRAY_COUNT(t->ranges);
}

void
txn_forget_ranges(kv_txn *t)
{
	for (size_t i = 0; i < range_count(t); i++) {
		range_free(&range_at(t, i)->range);
		buf_free(&range_at(t, i)->reached);
	}
	buf_free(&t->ranges.buf);
}

/* Append a range of which nothing is read yet to the transaction's ranges. */
static Status
add_range(kv_txn *t, const kv_range *given, bool reverse)
{
	TxnRange r = { .reverse = reverse };
	Status st = range_of(given, &r.range);

	if (st == ST_OK)
		st = buf_append(&t->ranges.buf, &r, sizeof r);
	if (st != ST_OK)
		range_free(&r.range);
	return st;
}

static Status
add_check(const TxnRange *r, uint64_t snapshot, kv_batch *b)
{
	Slice start = slice_buf(&r->range.start);
	Slice end = r->range.unbounded ? slice_of(NULL, 0) : slice_buf(&r->range.end);
	Buf after = { 0 };
	Status st;

	if (r->range.empty || (!r->whole && r->reached.len == 0))
		return ST_OK;
	if (r->whole || r->reverse)
		return batch_check_range(b, r->whole ? start : slice_buf(&r->reached), end, snapshot, r->keys);
	st = buf_set_next(&after, slice_buf(&r->reached));
	if (st == ST_OK)
		st = batch_check_range(b, start, slice_buf(&after), snapshot, r->keys);
	buf_free(&after);
	return st;
}

Status
txn_add_ranges(const kv_txn *t, kv_batch *b)
{
	for (size_t i = 0; i < range_count(t); i++)
		KV_TRY(add_check(range_at(t, i), t->at.snapshot, b));
	return ST_OK;
}

/* ---- scans */

static int
descending(const void *a, const void *b)
{
	return slice_cmp(*(const Slice *) b, *(const Slice *) a);
}

static bool
is_written_in(const TxnKey *k, const Range *r)
{
	return k->write != WRITE_NOTHING && slice_cmp(slice_buf(&r->start), k->key) <= 0 &&
		   (r->unbounded || slice_cmp(k->key, slice_buf(&r->end)) < 0);
}

static Status
find_own_keys(const kv_txn *t, const TxnRange *r, SliceArray *own)
{
	for (size_t i = 0; i < t->keys.n; i++) {
		const TxnKey *k = key_table_at(&t->keys, i);

		if (is_written_in(k, &r->range))
			KV_TRY(buf_append(&own->buf, &k->key, sizeof k->key));
	}
	if (ARRAY_COUNT(*own) > 0)
		qsort(own->items, ARRAY_COUNT(*own), sizeof(Slice), r->reverse ? descending : slice_order);
	return ST_OK;
}

static Status
look_ahead(kv_iter *it, TxnScan *s, const TxnRange *r)
{
	Status st;

	if (s->ahead != STORED_UNKNOWN)
		return ST_OK;
	if (!r->range.empty && kv_iter_snapshot(it) == 0)
		KV_TRY(txn_before_read(s->txn, slice_buf(&r->range.start)));
	st = scan_next_at(it, &s->txn->at, &s->stored);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	s->ahead = st == ST_OK ? STORED_ITEM : STORED_END;
	return ST_OK;
}

/* Fill *item from the transaction's own write of a key. Returns NOT_FOUND if the transaction has deleted the key. */
static Status
own_item(TxnScan *s, Slice key, kv_item *item)
{
	const TxnKey *k = key_table_entry(&s->txn->keys, key);

	*item = (kv_item){ .found = 1, .key = { key.data, key.len } };
	if (k == NULL)
		return ST_OUT_OF_MEMORY;
	/* A key with a pending addition exists, and its number need not be read. */
	if (s->keys_only && k->write == WRITE_ADD)
		return ST_OK;
	KV_TRY((Status) kv_txn_get(s->txn, item->key, &s->value));
	if (!s->keys_only)
		item->value = (kv_bytes){ s->value.data, s->value.len };
	item->ttl_ms = s->value.ttl_ms;
	return ST_OK;
}

/*
 * Advance the scan by one key, which is either the next stored one or `own`. Returns NOT_FOUND if the transaction has
 * deleted that key. REQUIRES that a key is left.
 */
static Status
pass_key(TxnScan *s, TxnRange *r, const Slice *own, kv_item *item)
{
	Slice stored = slice_of(s->stored.key.data, s->stored.key.len);
	/* A negative order means that the transaction's own key comes first. */
	int order = own == NULL ? 1 : -1;
	Status st = ST_OK;

	KV_DEBUG_ASSERT(own != NULL || s->ahead == STORED_ITEM);
	if (own != NULL && s->ahead == STORED_ITEM)
		order = (r->reverse ? descending : slice_order)(own, &stored);
	if (order <= 0)
		st = own_item(s, *own, item);
	else
		*item = s->stored;
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	KV_TRY(buf_set(&r->reached, order <= 0 ? *own : stored));
	s->passed += order <= 0;
	if (order >= 0) {
		r->keys++;
		s->ahead = STORED_UNKNOWN;
	}
	return st;
}

/* Returns the next item of a scan inside a transaction. This implements IterView.next. */
static Status
next_item(kv_iter *it, void *arg, kv_item *item)
{
	TxnScan *s = arg;
	TxnRange *r;

	if (s->run != s->txn->run)
		return status_fail(ST_USAGE, "the transaction of this scan has ended");
	r = range_at(s->txn, s->range);
	while (s->left > 0 && !r->whole) {
		const Slice *own = NULL;
		Status st;

		if (s->passed < ARRAY_COUNT(s->own))
			own = s->own.items + s->passed;
		KV_TRY(look_ahead(it, s, r));
		r->whole = own == NULL && s->ahead == STORED_END;
		st = r->whole ? ST_NOT_FOUND : pass_key(s, r, own, item);
		s->left -= st == ST_OK;
		if (st != ST_NOT_FOUND)
			return st;
	}
	return status_fail(ST_NOT_FOUND, "no more items");
}

/* Frees a scan inside a transaction. This implements IterView.free. */
static void
free_scan(void *arg)
{
	TxnScan *s = arg;

	buf_free(&s->own.buf);
	kv_value_free(&s->value);
	free(s);
}

static Status
open_scan(TxnScan *s, kv_scan_options o, kv_iter **out)
{
	size_t own;

	KV_TRY(add_range(s->txn, &o.range, o.reverse != 0));
	s->range = range_count(s->txn) - 1;
	KV_TRY(find_own_keys(s->txn, range_at(s->txn, s->range), &s->own));
	s->keys_only = o.keys_only != 0;
	s->left = o.limit > 0 ? o.limit : UINT64_MAX;
	/* Each own key may hide a stored one. The end of the stored keys must mean the end of the range. */
	own = ARRAY_COUNT(s->own);
	o.limit = o.limit > 0 && o.limit < UINT32_MAX ? o.limit + own : 0;
	o.read = (kv_read_options){ .read = KV_READ_LINEARIZABLE, .timeout_ms = o.read.timeout_ms };
	return (Status) kv_scan(s->txn->client, &o, out);
}

int
kv_txn_scan(kv_txn *t, const kv_scan_options *o, kv_iter **out)
{
	TxnScan *s = calloc(1, sizeof *s);
	Status st;

	*out = NULL;
	if (s == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for an iterator");
	s->txn = t;
	s->run = t->run;
	st = open_scan(s, o != NULL ? *o : (kv_scan_options){ 0 }, out);
	if (st == ST_OK)
		scan_set_view(*out, &(IterView){ next_item, free_scan, s });
	else
		free_scan(s);
	return st;
}

/* ---- counts */

static bool
has_own_keys(const kv_txn *t, const Range *r)
{
	for (size_t i = 0; i < t->keys.n; i++)
		if (is_written_in(key_table_at(&t->keys, i), r))
			return true;
	return false;
}

/*
 * Count a range by scanning it. This is needed if the transaction has written in the range, because a stored count does
 * not tell which of those writes add a key.
 */
static Status
count_by_scan(kv_txn *t, const kv_range *range, uint64_t *count)
{
	kv_iter *it;
	kv_item item;
	uint64_t n = 0;
	Status st;

	KV_TRY((Status) kv_txn_scan(t, &(kv_scan_options){ .range = *range, .keys_only = 1 }, &it));
	while ((st = (Status) kv_iter_next(it, &item)) == ST_OK)
		n++;
	kv_iter_free(it);
	if (st != ST_NOT_FOUND)
		return st;
	*count = n;
	return ST_OK;
}

int
kv_txn_count(kv_txn *t, const kv_range *r, uint64_t *count)
{
	TxnRange *read;

	KV_TRY(add_range(t, r, false));
	read = range_at(t, range_count(t) - 1);
	if (has_own_keys(t, &read->range))
		return count_by_scan(t, r, count);
	if (!read->range.empty) {
		KV_TRY(txn_before_read(t, slice_buf(&read->range.start)));
		KV_TRY(count_at(t->client, r, &t->at, &read->keys));
	}
	read->whole = true;
	*count = read->keys;
	return KV_OK;
}
