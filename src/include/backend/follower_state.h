/*
 * follower_state.h - the state that a Client keeps for reads that a follower answers from its own store.
 *
 * A follower may lag, so before a linearizable read it asks the leader for its log position, and waits until it has
 * applied that much. One such *confirmation* covers the requests that arrived together. These types record how far it
 * has come, or why a read is forwarded instead. backend/follower_read.h makes the decisions.
 */
#ifndef BACKEND_FOLLOWER_STATE_H
#define BACKEND_FOLLOWER_STATE_H

#include "common/link.h"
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

/* What allows a read of the follower's store. A borrowed backend gets it with its frame. */
typedef struct ReadGrant {
	ReadWay way;         /* WAY_CONFIRMED or WAY_STALE; WAY_NONE: there is no grant */
	uint32_t generation; /* of the gate */
	uint64_t time_ms;    /* the log time by which deadlines are evaluated */
} ReadGrant;

/* The leader's answer to a question (rule R7). */
typedef struct LeaderPosition {
	Lsn position; /* 0: the question is refused */
	uint64_t time_ms;
	uint64_t term;
	/* size_limits_no_sync_digest(), if SETs after `position` were answered before their sync; else 0. */
	uint64_t early_digest;
} LeaderPosition;

typedef enum ConfirmStage {
	CONFIRM_NEW,
	CONFIRM_ASKS,
	CONFIRM_APPLIES,
	CONFIRM_DONE,
	CONFIRM_FORWARDS /* the rest of the batch reads at the leader, unless it may be stale */
} ConfirmStage;

/* The confirmation of one batch of requests. All is 0 at first. */
typedef struct FollowerBatch {
	ConfirmStage stage;
	ReadWay reason;  /* of CONFIRM_FORWARDS */
	bool has_failed; /* a read was given up, so stale reads are forwarded, too */
	Link waits;      /* CONFIRM_ASKS: in a queue of route/link_position.c */
	uint64_t question, asked_ns, answered_ns;
	uint64_t own_write_until_ns; /* a stale read waits so long for FollowerReads.own_position */
	LeaderPosition answer;
	ReadGrant grant;
} FollowerBatch;

typedef struct FollowerReads {
	ReadWay way; /* of the request that runs */
	FollowerBatch batch;
	/* The client's acknowledged writes end here at the latest. OWN_POSITION_UNKNOWN: only a question can tell. */
	Lsn own_position;
} FollowerReads;
#define OWN_POSITION_UNKNOWN UINT64_MAX

/* Does the request that runs read the follower's store in place of the leader's? */
static inline bool
follower_serves(const FollowerReads *f)
{
	return f->way == WAY_CONFIRMED || f->way == WAY_STALE;
}

/* The batch's confirmation no longer counts. The first reason stays. */
static inline void
follower_forward_rest(FollowerBatch *b, ReadWay reason)
{
	if (b->stage == CONFIRM_ASKS)
		link_remove(&b->waits);
	if (b->stage != CONFIRM_FORWARDS)
		b->reason = reason;
	b->stage = CONFIRM_FORWARDS;
}

/* The read cannot be finished here. When it runs again, it is forwarded. */
static inline void
follower_give_up(FollowerReads *f, ReadWay reason)
{
	follower_forward_rest(&f->batch, reason);
	f->batch.has_failed = true;
}

/* Before new input is handled, and before the client is freed (rule R4). */
static inline void
follower_end_batch(FollowerReads *f)
{
	follower_forward_rest(&f->batch, WAY_NONE);
	f->batch = (FollowerBatch){ 0 };
	f->way = WAY_NONE;
}

#endif
