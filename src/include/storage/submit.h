/*
 * submit.h - inserts a record with clients' writes (WRITE) into the log, and learns its outcome.
 *
 * A write is normally answered only after its record is committed. Inserting and waiting are separate calls, so that a
 * process can serve other requests in between. The *generation* changes when the node gains or loses the lead, so a
 * record that was prepared before that is refused. The *ring* is the log's buffer in shared memory.
 *
 *   kvstore_submit(&s, &r);
 *   kvstore_await(&r, ...);                    or, for a backend that goes on serving:
 *   kvstore_leave(&r), or kvstore_help(&r);    then wait_sleep() for r.end, and kvstore_settled()
 */
#ifndef STORAGE_SUBMIT_H
#define STORAGE_SUBMIT_H

#include "storage/kvstore.h"

/*
 * The priority of a record. Deletions are accepted on a disk that is nearly full. So are urgent records, which are also
 * never slowed.
 */
typedef enum SubmitClass { SUBMIT_NORMAL, SUBMIT_DELETES, SUBMIT_URGENT } SubmitClass;

/*
 * The position of a writer in the queue of a size limit, kept between its tries. It is all zeros if the writer has
 * none.
 */
typedef struct LimitRetry {
	uint64_t scope_id, admitted;
	int slot;
} LimitRetry;

/*
 * What a full size limit does with a record that may add data (rule Z6). The table of commands gives the value for each
 * command. The allowance is a small margin above the limit.
 */
typedef enum WhenFull {
	FULL_REFUSES,
	/* The record may use the allowance, unless it creates a key. */
	FULL_UPDATES,
	/* The record may use the allowance, a small margin above the size limit. */
	FULL_ALLOWS,
	/* The record is not checked, because its commands only remove data. */
	FULL_IGNORES
} WhenFull;

typedef struct Submission {
	/* The record's operations, as op_encode() makes them. */
	Slice body;
	uint32_t count;
	/* The value of wal_generation(), read before anything that the record depends on. */
	uint32_t generation;
	WalFence fence;
	SubmitClass class;
	Ack ack;
	/* How long to wait for room in the log's ring. */
	int timeout_ms;
	/* If this is true, the submission returns BUSY instead of waiting. The caller tries again in a few milliseconds. */
	bool no_sleep;
	/* With no_sleep, how long the caller has been trying. */
	uint32_t waited_ms;
	WhenFull when_full;
	/* If this is true, the submission waits on a full disk for as long as caches evict, but at most timeout_ms. */
	bool awaits_eviction;
	/*
	 * The keys or the ranges that a transaction has read. At most one is set. The record is then inserted exactly where
	 * their check of the log ends (rules X1 and X7).
	 */
	struct Ahead *keys;
	struct RangeCheck *ranges;
	/* If this is set, the body becomes several records, and may exceed the size of one (storage/chain.h). */
	const struct ChainPlan *chain;
	/*
	 * With no_sleep, the writer's position in the queue of a size limit. The caller keeps it from one try to the next.
	 * It may be NULL.
	 */
	LimitRetry *limit_retry;
	/* An OP_OUTCOME_RECORD that follows the body, and that `count` leaves out. It may be empty. */
	Slice outcome_record;
} Submission;

/* A record in the log. Its positions mean nothing without generation and term (rule G3). */
typedef struct RecordId {
	/* The version of the record's first operation, or 0 if only the end matters. */
	Lsn start;
	/* The position after the record, or 0 if there is no record. */
	Lsn end;
	uint64_t term;
	uint32_t generation;
} RecordId;

/*
 * Inserts the record into the log. After a failure, such as NOT_LEADER, NO_SPACE, BATCH_TOO_LARGE, TIMEOUT or BUSY,
 * nothing was inserted. Returns WRONG_SHARD if s->fence has refused the record. Returns CONDITION_FAILED if s->keys or
 * s->ranges have changed, and their `conflict` says how.
 */
KV_CHECK Status kvstore_submit(const Submission *s, RecordId *out);
/*
 * Waits until the record is applied (ACK_QUORUM) or durable here (ACK_LOCAL). In a cluster, the wait for a majority
 * ends at deadline_ns of clock_mono_ns(), unless that is 0. Returns OUTCOME_UNKNOWN if the record was cut off from the
 * log, or may still be.
 */
KV_CHECK Status kvstore_await(const RecordId *r, Ack ack, uint64_t deadline_ns);
/* Returns the deadline for kvstore_await(). A single node needs none, and returns 0 without reading the clock. */
uint64_t kvstore_deadline(int timeout_ms);
/* Calls kvstore_submit() and kvstore_await(), and sets *version to the start of the record. */
KV_CHECK Status kvstore_commit(const Submission *s, uint64_t *version);

/*
 * Between these two calls, this process's records do not wake the consensus worker. kvstore_announce() wakes it once.
 */
void kvstore_gather(void);
void kvstore_announce(void);
/* Asks the WAL writer to sync the log up to this record, and returns at once. */
void kvstore_leave(const RecordId *r);
/*
 * Advances the log for a process that waits for many positions, and sleeps elsewhere. The log is synced up to `last`,
 * by this process if `syncs` is true, and what is committed is applied. procslot_wake() follows when `first` is
 * applied, or when the process has to call this again. Returns true if that is already the case. A `first` of 0 says
 * that the process no longer waits.
 */
bool kvstore_drive(Lsn first, Lsn last, bool syncs);
/*
 * Syncs the record in this process if that is likely to be quick, and waits briefly for its outcome. If the outcome has
 * not come by then, the record is left to the WAL writer.
 */
void kvstore_help(const RecordId *r);
/* Returns how long the last sync of the log took, rounded down. */
uint32_t kvstore_sync_ms(void);
/*
 * Returns false if the record's outcome is still open. Otherwise *outcome is OK if it is applied, or OUTCOME_UNKNOWN.
 */
bool kvstore_settled(const RecordId *r, Status *outcome);
/*
 * Works like kvstore_await() with ACK_QUORUM, but returns false instead of waiting. Ask again when the record is
 * applied, when the generation changes, or at *deadline_ns. The call may change that deadline, and 0 means none.
 */
bool kvstore_poll(const RecordId *r, uint64_t *deadline_ns, Status *outcome);

/* What the committed log of this node proves about a record, whichever node leads now. */
typedef enum RecordFate {
	/* Nothing is proved yet. Even if the record was truncated here, another node may have it and be elected. */
	FATE_OPEN,
	/* The record is committed, and this node has applied it. */
	FATE_APPLIED,
	/* The record is not committed, and never will be. */
	FATE_DROPPED
} RecordFate;

RecordFate kvstore_fate(const RecordId *r);

/* How long a reader waits for a TIME record. */
#define TIME_WAIT_MS 5000
/*
 * Works like kvstore_advance_time(), but does not wait. Log time has reached now_ms once *end is applied. May return
 * NOT_LEADER or BUSY.
 */
KV_CHECK Status kvstore_ask_time(uint64_t now_ms, Lsn *end);
/*
 * A process that keeps old versions with epoch_keep() instead of kvstore_hold() calls this before kvstore_evaluate().
 * time_ms is the log time at which it began to keep them.
 */
void kvstore_held_since(uint64_t time_ms);

/*
 * Counts a client's range deletions for its user (backend/share.h), after kvstore_admit_ranges(). With `limited`, it
 * returns BUSY if half of the room for range deletions is used, and the user would have more than stays free (rule P7).
 */
KV_CHECK Status kvstore_share_ranges(uint16_t account, bool limited, uint32_t n, size_t key_bytes);

#endif
