/*
 * txn_walk.h - ranges as a transaction sees them.
 *
 * A transaction buffers its writes until the commit, so a scan of the store would miss them. A TxnWalk is an iterator
 * that merges such a scan with those writes, in key order. For that it reads one entry of the scan *ahead*.
 */
#ifndef BACKEND_TXN_WALK_H
#define BACKEND_TXN_WALK_H

#include "txn_view.h"

typedef struct TxnOwn {
	const TxnKey *key;
} TxnOwn;

typedef struct TxnWalk {
	const Txn *txn;
	/* The scan of the store. The caller owns it. */
	Scan *scan;
	bool reverse;
	/* The keys that the transaction has written in the range, in the order of the walk. */
	ARRAY_OF(TxnOwn) own;
	/* How many entries of `own` the walk has passed. */
	size_t at;
	/* What was read ahead from `scan`. With AHEAD_ENTRY, `entry` holds it. */
	enum { AHEAD_UNKNOWN, AHEAD_ENTRY, AHEAD_PAUSE, AHEAD_END } ahead;
	Entry entry;
} TxnWalk;

/*
 * Opens a walk that merges `scan`, which is open over [first, last), with the writes of `t`. If `t` is NULL, the walk
 * shows the scan alone. Call txn_walk_close() even after a failure; that leaves `scan` open.
 */
KV_CHECK Status txn_walk_open(TxnWalk *w, const Txn *t, Scan *scan, Slice first, Slice last, bool reverse);
/* Yields the next entry like kvstore_scan_next(). A key that txn_add() has changed shows its old value. */
KV_CHECK Status txn_walk_next(TxnWalk *w, Entry *out);
void txn_walk_close(TxnWalk *w);

#endif
