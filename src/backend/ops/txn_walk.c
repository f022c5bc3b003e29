/*
 * txn_walk.c - ranges as a transaction sees them: a walk over the snapshot, with the own writes put in between.
 *
 * A transaction buffers its writes until the commit, so a scan (*walk*) of the store would miss them. This iterator
 * merges the two in key order. An own write replaces the stored entry, and an own deletion hides it.
 *
 * The keys that were written are few, and known: they are sorted once for each walk.
 */
#include "txn_walk.h"

#include <stdlib.h>

static int
compare_ascending(const void *a, const void *b)
{
	const TxnOwn *x = a, *y = b;

	return slice_cmp(x->key->key, y->key->key);
}

static int
compare_descending(const void *a, const void *b)
{
	return compare_ascending(b, a);
}

Status
txn_walk_open(TxnWalk *w, const Txn *t, Scan *scan, Slice first, Slice last, bool reverse)
{
	*w = (TxnWalk){ .txn = t, .scan = scan, .reverse = reverse, .ahead = AHEAD_UNKNOWN };
	for (size_t i = 0; t != NULL && i < t->keys.n; i++) {
		TxnOwn own = { txn_key_at(t, i) };
		Slice key = own.key->key;

		if (own.key->write != WRITE_NOTHING && slice_cmp(first, key) <= 0 && slice_cmp(key, last) < 0)
			KV_TRY(buf_append(&w->own.buf, &own, sizeof own));
	}
	if (w->own.buf.len > 0)
		qsort(w->own.buf.data, ARRAY_COUNT(w->own), sizeof(TxnOwn),
			  reverse ? compare_descending : compare_ascending);
	return ST_OK;
}

void
txn_walk_close(TxnWalk *w)
{
	buf_free(&w->own.buf);
}

/* Returns the next key that the transaction has written, or NULL after the last. */
static const TxnKey *
next_own(const TxnWalk *w)
{
	const TxnOwn *own = w->own.items;

	return w->at < ARRAY_COUNT(w->own) ? own[w->at].key : NULL;
}

/*
 * Compares a written key with a stored one in the direction of the walk. The result is negative if `own` comes first.
 */
static int
compare_with_stored(const TxnWalk *w, const TxnKey *own, Slice key)
{
	int c = slice_cmp(own->key, key);

	return w->reverse ? -c : c;
}

/* Look at the snapshot's next entry that the transaction has not deleted with its range. */
static Status
look_ahead(TxnWalk *w)
{
	if (w->ahead != AHEAD_UNKNOWN)
		return ST_OK;
	do {
		Status st = kvstore_scan_next(w->scan, &w->entry);

		if (st != ST_OK && st != ST_NOT_FOUND && st != ST_BUSY)
			return st;
		w->ahead = st == ST_OK ? AHEAD_ENTRY : st == ST_BUSY ? AHEAD_PAUSE : AHEAD_END;
	} while (w->ahead == AHEAD_ENTRY && txn_range_deleted(w->txn, w->entry.key));
	return ST_OK;
}

/*
 * Sets *out to the key as the transaction has written it. `theirs` is the snapshot's entry, or NULL if there is none.
 * Returns false if the key does not exist after the write.
 */
static bool
own_entry(const TxnKey *k, const Entry *theirs, Entry *out)
{
	if (k->write == WRITE_DELETE || (k->write == WRITE_TOUCH && theirs == NULL))
		return false;
	*out = theirs != NULL ? *theirs : (Entry){ 0 };
	out->key = k->key;
	if (k->write == WRITE_PUT) {
		out->value = slice_of(k->value, k->len);
		out->version = 0;
	}
	if (k->write != WRITE_ADD || k->expire_ms != 0)
		out->expire_ms = k->expire_ms;
	txn_show_attributes(k, out);
	return true;
}

Status
txn_walk_next(TxnWalk *w, Entry *out)
{
	for (;;) {
		const TxnKey *own = next_own(w);
		int c;

		KV_TRY(look_ahead(w));
		if (w->ahead == AHEAD_END && own == NULL)
			return ST_NOT_FOUND;
		/*
		 * The caller continues after the scan's last key, so the written keys up to there have to come before the
		 * pause.
		 */
		if (w->ahead == AHEAD_PAUSE &&
			(own == NULL || compare_with_stored(w, own, kvstore_scan_last(w->scan)) > 0))
			return ST_BUSY;
		c = own == NULL ? 1 : w->ahead != AHEAD_ENTRY ? -1 : compare_with_stored(w, own, w->entry.key);
		if (c > 0) {
			*out = w->entry;
			w->ahead = AHEAD_UNKNOWN;
			return ST_OK;
		}
		w->at++;
		if (c == 0)
			w->ahead = AHEAD_UNKNOWN;
		if (own_entry(own, c == 0 ? &w->entry : NULL, out))
			return ST_OK;
	}
}
