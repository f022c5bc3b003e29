/*
 * absent.h - decides which log this node keeps for one other member (rule C19). absent.c gathers the facts.
 */
#ifndef REPLICATION_ABSENT_H
#define REPLICATION_ABSENT_H

#include "replication/joiners.h"
#include "storage/wal.h"

/* What this node remembers of the place where a member's log ends. It starts as zeros. */
typedef struct MemberEnd {
	uint64_t id;
	/* True if the member was heard at the previous call of absent_needed_by(). */
	bool was_heard;
	/* The member needs no log of this node before this position. Its own log may end much later. */
	Lsn earliest;
	/* Where this node's log ended when the member fell silent. The member may have got that far. */
	Lsn latest;
} MemberEnd;

typedef struct MemberFacts {
	uint64_t id;
	bool is_heard;
	/* What the member has reported since it was last connected. */
	JoinPhase phase;
	/* The end of the member's log by its newest report, which may be an election timeout old, or 0 without one. */
	Lsn reported;
	/* True if this node is the leader. */
	bool leads;
	/* Where this node's log files begin and end. */
	Lsn floor, written;
	/* The result of space_absent_most(), and the setting wal_keep_max. */
	uint64_t most, keep_max;
} MemberFacts;

/*
 * Updates *end, and returns the position from which this node keeps log for the member. The plan of the disk cuts that
 * log to its bound. Returns 0 if this node keeps no more for the member than a leader does for its followers.
 */
Lsn absent_needed_by(MemberEnd *end, MemberFacts facts);

#endif
