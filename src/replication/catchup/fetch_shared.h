/*
 * fetch_shared.h - the shared memory behind replication/fetch.h; fetch.c says which process writes what.
 *
 * A replica that is far behind copies log or tables from another node. The consensus worker, which runs Raft, must not
 * wait for that. So it leaves an *order* here for the fetcher process, which reports each *piece* of log that it has
 * appended. A *joiner* is another member that is catching up, and for which this node keeps log (joiners.c).
 */
#ifndef REPLICATION_FETCH_SHARED_H
#define REPLICATION_FETCH_SHARED_H

#include <stdatomic.h>

#include "replication/fetch.h"

/*
 * A member that is catching up, and for which this node keeps log. The consensus worker writes all fields, and before
 * its start the replay process does.
 */
typedef struct Joiner {
	/* The member's id, or 0 if this entry is free. */
	_Atomic uint64_t id;
	/* The log is kept from this position on. It is 0 if no more log is kept for the member. */
	_Atomic Lsn from;
	/* The member has not installed the copied tables yet. */
	_Atomic uint32_t tables;
	/* A number that changes whenever the member's copy of tables makes progress. */
	uint64_t reported;
	/* The bytes of those tables that the member still lacks. */
	uint64_t missing;
	/* When the member last made progress, by the monotonic clock. */
	uint64_t moved_ms;
	bool lacked_space;
	/* A member for which the kept tables are to be removed. The fetcher resets this to 0. */
	_Atomic uint64_t abandoned;
} Joiner;

typedef struct FetchShared {
	_Atomic uint32_t active;
	_Atomic uint32_t posted;
	uint64_t no;
	FetchOrder order;
	FetchPiece piece;
	/* The fetcher writes the following fields. FetchProgress describes them. */
	_Atomic uint64_t flushed, done, total;
	_Atomic uint32_t of_log;
	_Atomic bool wants_tables;
	/*
	 * Whether the leader's tables fit on the disk. The fetcher sets this, and it or the consensus worker may reset it.
	 */
	_Atomic FetchFit fit;
	/* The consensus worker sets this while the node may discard its data. */
	_Atomic bool discard_allowed;
	/* The consensus worker sets this while only an operator's order can allow that. The fetcher's message says so. */
	_Atomic bool discard_needs_order;
	/* The consensus worker sets these two flags, and the fetcher clears them. */
	_Atomic uint32_t sweep_wanted, caught_up;
	Joiner joiners[MEMBERSHIP_NODES_MAX];
} FetchShared;

extern FetchShared *fetch_sh;

#endif
