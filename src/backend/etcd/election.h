/*
 * election.h - etcd's services Lock and Election: distributed locks and leader election for applications.
 *
 * A *contender* puts the key NAME/LEASE, with its lease's id in hex, and attaches it to that lease, so the key goes
 * when the client dies. The keys of one name form a queue, the *line*. The one that was created first holds the lock,
 * or leads. etcd's Go client does the same by itself on plain keys, so it and the users of these services exclude each
 * other.
 *
 * A request that waits must not block its process. So its step_ function returns, and later continues from these
 * structs (backend/call.h).
 */
#ifndef BACKEND_ETCD_ELECTION_H
#define BACKEND_ETCD_ELECTION_H

#include "backend/watch.h"
#include "etcd_internal.h"

/* The bounds of the keys of one name. */
typedef struct Line {
	Buf start, end;
} Line;

/* The state of Lock and Campaign. */
typedef struct ContestState {
	Line line;
	Buf key;   /* the contender's; internal */
	Buf ahead; /* the key that it waits for; internal. If set, the backend has an interest in both */
	uint64_t lease;
	uint64_t created;       /* of `key`; 0: not known yet */
	uint64_t ahead_created; /* of `ahead` */
	bool entered;           /* its key may exist */
} ContestState;

/* The state of Leader and Observe. */
typedef struct ObserveState {
	Line line;
	Watch *watch;
	ARRAY_OF(uint64_t) revisions; /* of the changes that are still to be looked at, from `at` on */
	size_t at;
	bool more;     /* the watch has more to read */
	uint64_t told; /* version of the entry that was sent last */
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
