/*
 * listing.h - the keys of a RangeRequest: filtered, sorted, limited and counted, with pauses.
 *
 * A range of etcd's API may be large, and the other requests of the connection share its process. So a Listing keeps
 * the progress of the scan, which pauses and later continues at the same snapshot.
 *
 * Range uses it, and so do the operations of a Txn, also for their previous keys.
 */
#ifndef BACKEND_ETCD_LISTING_H
#define BACKEND_ETCD_LISTING_H

#include "etcd_internal.h"

/* The progress of listing the keys of a RangeRequest. Set the first three members, and zero the rest. */
typedef struct Listing {
	RangeRequest asked;
	/* The field number under which the keys go into the reply. */
	uint32_t field;
	/* The revision of the snapshot, if the count may be remembered for the next page. Otherwise it is 0. */
	uint64_t revision;

	/* The number of keys seen so far. At the end, it counts the whole range, whatever the limit. */
	uint64_t count;
	/* The limit has cut the result. */
	bool more;

	uint64_t taken;
	/* The count of the range as remembered from the previous page, or 0 if it is not known. */
	uint64_t known;
	/* The sort key after which the scan continues. */
	Buf last;
	/* The last key of the page, once the limit is reached. */
	Buf page_end;
	/* The best entries so far, if the result is sorted by something other than the key. */
	ARRAY_OF(struct Ranked) ranked;
} Listing;

/* Validate the key and the sort options of a RangeRequest, and fail the call if they are malformed. */
KV_CHECK Status listing_check(Call *call, const RangeRequest *q);
/*
 * Append more keys of the listing to the reply. If *done is false, call it again in another read of the same snapshot.
 * REQUIRES an open read.
 */
KV_CHECK Status listing_continue(Call *call, Listing *l, PbWriter *w, bool *done);
/* Append the fields `more` and `count` of a RangeResponse, once the listing is done. */
void listing_put_count(const Listing *l, PbWriter *w);
/* Free the listing's memory, and set it to zero. */
void listing_free(Listing *l);

/* The state of a Range call. */
typedef struct ListState {
	Listing listing;
	bool begun;
} ListState;

#endif
