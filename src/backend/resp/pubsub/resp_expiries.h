/*
 * resp_expiries.h - the recent expiries of keys, which all KVD CHANGES requests of a pool backend share.
 *
 * Expiry is not in the log, so a watch that reports it begins with a scan of its keys for their deadlines. A request of
 * a gateway or of another shard cannot afford that: it covers a whole prefix, and is replaced whenever a client
 * subscribes, connects, or waits for its own write. So the process keeps one *journal* of the expiries under that
 * prefix, which outlives those requests. They merge its events with those of a watch that reports no expiry.
 */
#ifndef BACKEND_RESP_EXPIRIES_H
#define BACKEND_RESP_EXPIRIES_H

#include "resp_scope.h"

/* A request's place in a journal. All zero means that it has none. */
typedef struct ExpiryReader {
	struct ExpiryJournal *journal;
	/* The offset of the next event among all bytes that the journal has ever had. */
	uint64_t at;
} ExpiryReader;

/*
 * Begins to read the expiries under the prefix, from `cursor` on. Returns false if no journal can have them, so that
 * the caller's own watch has to report them. REQUIRES that my_client is pooled.
 */
bool expiries_join(ExpiryReader *r, const ScopePrefix *keys, uint64_t cursor);
void expiries_leave(ExpiryReader *r);
/*
 * Reads one page of the log into the journal. Sets *position to the kvstore_applied() up to which the journal is
 * complete, or to 0 if further pages are needed. The client is woken at the next deadline. Returns false if the journal
 * lacks events that this reader needs. REQUIRES that no read is open.
 */
bool expiries_advance(ExpiryReader *r, uint64_t *position);
/* Returns true if the journal is amid a scan that takes more than one step. A background task continues that. */
bool expiries_are_scanned(const ExpiryReader *r);
/*
 * Visits the next expiries below `revision`. With before_write, those that precede the write of that revision follow.
 * They may be outside the reader's prefix.
 */
KV_CHECK Status expiries_read(ExpiryReader *r, uint64_t revision, bool before_write, EventVisit visit,
							  void *arg);

#endif
