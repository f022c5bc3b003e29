/*
 * election.h - etcd's services Lock and Election: distributed locks and leader election for applications.
 *
 * A *contender* puts the key NAME/LEASE, with its lease's id in hex, and attaches it to that lease, so the key goes
 * when the client dies. The keys of one name form a queue. The one that was created first holds the lock, or leads.
 * etcd's Go client does the same by itself on plain keys, so it and the users of these services exclude each other.
 *
 * A request that waits must not block its process. So its step_ function returns, and later continues from these
 * structs (backend/call.h).
 */
#ifndef BACKEND_ETCD_ELECTION_H
#define BACKEND_ETCD_ELECTION_H

#include "backend/watch.h"
#include "etcd_internal.h"

/* The range [start, end) of the keys of one lock or election, which form its queue. */
typedef struct Line {
	Buf start, end;
} Line;

/* The state of a Lock or Campaign call. */
typedef struct ContestState {
	Line line;
	/* The internal key of this contender. */
	Buf key;
	/*
	 * The internal key of the contender ahead of this one. While ahead_created is not 0, a change of either key wakes
	 * the backend.
	 */
	Buf ahead;
	uint64_t lease;
	/* The creation revision of `key`, or 0 if it is not known yet. */
	uint64_t created;
	/* The creation revision of `ahead`, or 0 while the call waits for no key. */
	uint64_t ahead_created;
	/* The contender's key may exist, so it has to be deleted if the call is cancelled. */
	bool entered;
} ContestState;

/* The state of a Leader or Observe call. */
typedef struct ObserveState {
	Line line;
	Watch *watch;
	/*
	 * The revisions at which the election's keys have changed. Those from the byte offset `at` on are still to be
	 * examined.
	 */
	ARRAY_OF(uint64_t) revisions;
	size_t at;
	/* The watch may have more changes to read. */
	bool more;
	/* The version of the leader's key that was last sent to the client. */
	uint64_t told;
} ObserveState;

KV_CHECK Status step_contest(Call *call);
void end_contest(Call *call);
KV_CHECK Status step_unlock(Call *call);
KV_CHECK Status step_proclaim(Call *call);
KV_CHECK Status step_resign(Call *call);
KV_CHECK Status step_leader(Call *call);
KV_CHECK Status step_observe(Call *call);
void end_observe(Call *call);

#endif
