/*
 * fetch_shared.h - the shared memory behind replication/fetch.h; who writes what: fetch.c.
 *
 * A replica that is far behind copies log or tables from another node. The consensus worker, which runs Raft, must not
 * wait for that. So it leaves an *order* here for the fetcher process, which reports each *piece* of log that it has
 * appended. A *joiner* is another member that is catching up, and for which this node keeps log (joiners.c).
 */
#ifndef REPLICATION_FETCH_SHARED_H
#define REPLICATION_FETCH_SHARED_H

#include <stdatomic.h>

#include "replication/fetch.h"

/* A member that joins. The consensus worker writes all fields, and before its start the replay process. */
typedef struct Joiner {
	_Atomic uint64_t id;     /* 0: the place is free */
	_Atomic Lsn from;        /* the log is kept from here on; 0: it was given up */
	_Atomic uint32_t tables; /* it has not installed them yet */
	uint64_t reported;       /* changes when its copy of tables gets further */
	uint64_t moved_ms;       /* when it last got further */
	bool lacked_space;
	_Atomic uint64_t abandoned; /* a member whose tables are to be removed; the fetcher resets it */
} Joiner;

typedef struct FetchShared {
	_Atomic uint32_t active;
	_Atomic uint32_t posted;
	uint64_t no;
	FetchOrder order;
	FetchPiece piece;
	/* The fetcher writes these: see FetchProgress. */
	_Atomic uint64_t flushed, done, total;
	_Atomic uint32_t of_log;
	_Atomic bool wants_tables;
	_Atomic FetchFit fit;         /* the fetcher sets it, and both may reset it */
	_Atomic bool discard_allowed; /* consensus worker */
	/* The consensus worker sets these, and the fetcher clears them. */
	_Atomic uint32_t sweep_wanted, caught_up;
	Joiner joiners[MEMBERSHIP_NODES_MAX];
} FetchShared;

extern FetchShared *fetch_sh;

#endif
