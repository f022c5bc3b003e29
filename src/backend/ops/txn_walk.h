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
	Scan *scan; /* the caller's */
	bool reverse;
	ARRAY_OF(TxnOwn) own; /* those it has written in the range, in the order of the walk; ... */
	size_t at;            /* ... so many have been passed */
	enum { AHEAD_UNKNOWN, AHEAD_ENTRY, AHEAD_PAUSE, AHEAD_END } ahead; /* of `scan` */
	Entry entry;
} TxnWalk;

/* t NULL: the snapshot alone. scan: open, over [first, last). Close it in any case; it leaves `scan` open. */
KV_CHECK Status txn_walk_open(TxnWalk *w, const Txn *t, Scan *scan, Slice first, Slice last, bool reverse);
/* As kvstore_scan_next(). Of a key that txn_add() has changed the value is the old one. */
KV_CHECK Status txn_walk_next(TxnWalk *w, Entry *out);
void txn_walk_close(TxnWalk *w);

#endif
