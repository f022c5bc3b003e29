/*
 * follower_state.h - the state that a Client keeps for reads that a follower answers from its own store.
 *
 * A follower may lag, so before a linearizable read it asks the leader for its log position, and waits until it has
 * applied that much. One such *confirmation* covers the requests that arrived together. These types record how far it
 * has come, or why a read is forwarded instead. backend/follower_read.h makes the decisions.
 */
#ifndef BACKEND_FOLLOWER_STATE_H
#define BACKEND_FOLLOWER_STATE_H

#include "common/list_node.h"
#include "storage/wal.h"

/* How a follower serves a read, with the name of its counter. All ways but the first two forward the read. */
#define READ_WAY_LIST(X)                                                                                     \
	X(WAY_CONFIRMED, "follower_reads.served.confirmed")                                                      \
	X(WAY_STALE, "follower_reads.served.stale")                                                              \
	X(WAY_SETTING, "follower_reads.forwarded.setting")                                                       \
	X(WAY_COMMAND, "follower_reads.forwarded.command")                                                       \
	X(WAY_PIPELINE, "follower_reads.forwarded.pipeline")                                                     \
	X(WAY_BEHIND, "follower_reads.forwarded.behind")                                                         \
	X(WAY_COLD, "follower_reads.forwarded.cold")                                                             \
	X(WAY_UNCONFIRMED, "follower_reads.forwarded.unconfirmed")                                               \
	X(WAY_EXPIRY, "follower_reads.forwarded.expiry")                                                         \
	X(WAY_NO_SYNC, "follower_reads.forwarded.no_sync")                                                       \
	X(WAY_MOVE, "follower_reads.forwarded.move")                                                             \
	X(WAY_REPAIR, "follower_reads.forwarded.repair")

#define READ_WAY_NAME(name, counter) name,
typedef enum ReadWay { WAY_NONE, READ_WAY_LIST(READ_WAY_NAME) READ_WAYS } ReadWay;

/* The permission to read the follower's own store. A borrowed backend gets it together with the requests. */
typedef struct ReadGrant {
	/* How the reads are served: WAY_CONFIRMED or WAY_STALE, or WAY_NONE if there is no grant. */
	ReadWay way;
	/* The grant is valid only while the gate, which admits access to the store, has this generation. */
	uint32_t generation;
	/* The log time against which the deadlines of keys are evaluated. */
	uint64_t time_ms;
} ReadGrant;

/* The leader's answer to a follower that has asked how much log its reads have to see (rule R7). */
typedef struct LeaderPosition {
	/* The log position to apply before reading, or 0 if the leader refuses. */
	Lsn position;
	uint64_t time_ms;
	uint64_t term;
	/*
	 * The leader's size_limits_no_sync_digest(), if SETs after `position` were answered before their sync. Otherwise 0.
	 */
	uint64_t early_digest;
} LeaderPosition;

typedef enum ConfirmStage {
	CONFIRM_NEW,
	CONFIRM_ASKS,
	CONFIRM_APPLIES,
	CONFIRM_DONE,
	/* The rest of the batch reads at the leader, unless it may be stale. */
	CONFIRM_FORWARDS
} ConfirmStage;

/* The progress of getting the leader's confirmation for one batch of requests. It begins as all zero. */
typedef struct FollowerBatch {
	ConfirmStage stage;
	/* In the stage CONFIRM_FORWARDS, the reason why the reads are forwarded. */
	ReadWay reason;
	/* True if a read was given up, so stale reads are forwarded, too. */
	bool has_failed;
	/* In the stage CONFIRM_ASKS, this links the batch into a queue of route/link_position.c. */
	ListNode waits;
	uint64_t question, asked_ns, answered_ns;
	/* Until this time, a stale read waits for FollowerReads.own_position to be applied. */
	uint64_t own_write_until_ns;
	LeaderPosition answer;
	ReadGrant grant;
} FollowerBatch;

typedef struct FollowerReads {
	/* How the current request is served. */
	ReadWay way;
	/* The current request may read stale data, so a leader need not confirm that it still leads. */
	bool skips_round;
	FollowerBatch batch;
	/*
	 * A log position at or after the end of the client's acknowledged writes. It is OWN_POSITION_UNKNOWN if only the
	 * leader can tell.
	 */
	Lsn own_position;
} FollowerReads;
#define OWN_POSITION_UNKNOWN UINT64_MAX

/* Does the request that runs read the follower's store in place of the leader's? */
static inline bool
follower_serves(const FollowerReads *f)
{
	return f->way == WAY_CONFIRMED || f->way == WAY_STALE;
}

/* Drops the batch's confirmation, so that its remaining reads go to the leader. Only the first reason is kept. */
static inline void
follower_forward_rest(FollowerBatch *b, ReadWay reason)
{
	if (b->stage == CONFIRM_ASKS)
		list_node_remove(&b->waits);
	if (b->stage != CONFIRM_FORWARDS)
		b->reason = reason;
	b->stage = CONFIRM_FORWARDS;
}

/* Records that the current read cannot be finished on this follower. When it runs again, it is forwarded. */
static inline void
follower_give_up(FollowerReads *f, ReadWay reason)
{
	follower_forward_rest(&f->batch, reason);
	f->batch.has_failed = true;
}

/* Forgets the batch's confirmation. Call this before new input is handled (rule R4), and before the client is freed. */
static inline void
follower_end_batch(FollowerReads *f)
{
	follower_forward_rest(&f->batch, WAY_NONE);
	f->batch = (FollowerBatch) { 0 };
	f->way = WAY_NONE;
}

#endif
