/*
 * listing.h - the keys of a RangeRequest: filtered, sorted, limited and counted, a slice of time at once.
 *
 * A range of etcd's API may be large, and the other requests of the connection share its process. So a Listing keeps
 * the progress of the scan, which pauses and later continues at the same snapshot.
 *
 * Range uses it, and so do the operations of a Txn, also for their previous keys.
 */
#ifndef BACKEND_ETCD_LISTING_H
#define BACKEND_ETCD_LISTING_H

#include "etcd_internal.h"

/* Set the first three members, and zero the rest. */
typedef struct Listing {
	RangeRequest asked;
	uint32_t field;    /* of the reply, for the keys */
	uint64_t revision; /* of the snapshot, if its counts may be kept for the next page; else 0 */

	uint64_t count; /* of all keys in the range */
	bool more;      /* the limit has cut the result */

	uint64_t taken;
	uint64_t known; /* the count, as the previous page has told it; 0: not known */
	Buf last;       /* the last key that was looked at */
	Buf page_end;   /* the last key that was taken, once the limit is reached */
	Buf ranked;     /* the best keys so far, if they are sorted by something else than the key */
} Listing;

/* Fails the call if the request is malformed. */
KV_CHECK Status listing_check(Call *call, const RangeRequest *q);
/* REQUIRES a read. Append keys. *done false: call again, in another read of the same snapshot. */
KV_CHECK Status listing_continue(Call *call, Listing *l, PbWriter *w, bool *done);
/* When it is done: the rest of a RangeResponse. */
void listing_put_count(const Listing *l, PbWriter *w);
/* It is all zero afterwards. */
void listing_free(Listing *l);

/* The state of a Range call. */
typedef struct ListState {
	Listing listing;
	bool begun;
} ListState;

#endif
