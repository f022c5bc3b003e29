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

/* Deletions are taken on a disk that is nearly full. Urgent records are, too, and they are never slowed. */
typedef enum SubmitClass { SUBMIT_NORMAL, SUBMIT_DELETES, SUBMIT_URGENT } SubmitClass;

/* The place of a writer in the queue of a size limit. All zero: it has none. */
typedef struct LimitRetry {
	uint64_t stamp, admitted;
	int place;
} LimitRetry;

/* What a full size limit does with a record that may add data (rule Z6). The rows of its commands say it. */
typedef enum WhenFull {
	FULL_REFUSES,
	FULL_UPDATES, /* the record may use the allowance, unless it creates a key */
	FULL_ALLOWS,  /* the record may use the allowance */
	FULL_IGNORES  /* the commands only remove data */
} WhenFull;

typedef struct Submission {
	Slice body; /* made by op_encode() */
	uint32_t count;
	uint32_t generation; /* wal_generation(), as read before anything that the record depends on */
	WalFence fence;
	SubmitClass class;
	Ack ack;
	int timeout_ms; /* for room in the ring */
	bool no_sleep;  /* BUSY instead of a wait: try again in a few milliseconds */
	WhenFull when_full;
	/* With one of these, the record goes exactly where their check of the log ends (rules X1 and X7). */
	struct Ahead *keys;
	struct RangeCheck *ranges;
	/* The body becomes several records, and may have any size (storage/chain.h). */
	const struct ChainPlan *chain;
	LimitRetry *ticket; /* with no_sleep: the caller keeps it from one try to the next. It may be NULL */
	Slice note; /* an OP_OUTCOME_RECORD that follows the body, and that `count` leaves out. It may be empty */
} Submission;

/* A record in the log. Its positions mean nothing without generation and term (rule G3). */
typedef struct RecordId {
	Lsn start; /* the version of its first operation; 0 if only the end matters */
	Lsn end;   /* 0: there is no record */
	uint64_t term;
	uint32_t generation;
} RecordId;

/*
 * Insert the record. After a failure nothing was inserted: NOT_LEADER, NO_SPACE, BATCH_TOO_LARGE, TIMEOUT, BUSY.
 * WRONG_SHARD: the fence has refused it. CONDITION_FAILED: the keys or ranges have changed, and say how.
 */
KV_CHECK Status kvstore_submit(const Submission *s, RecordId *out);
/*
 * Wait until the record is applied (ACK_QUORUM) or durable here (ACK_LOCAL). In a cluster, the wait for a majority ends
 * at deadline_ns (clock_mono_ns()) unless that is 0. OUTCOME_UNKNOWN: it was cut off, or may still be.
 */
KV_CHECK Status kvstore_await(const RecordId *r, Ack ack, uint64_t deadline_ns);
/* The deadline for that. A single node has none, and does not ask the clock. */
uint64_t kvstore_deadline(int timeout_ms);
/* Submit and await. */
KV_CHECK Status kvstore_commit(const Submission *s, uint64_t *version);

/* The consensus worker hears of the records that this process submits between these two only at the end. */
void kvstore_gather(void);
void kvstore_announce(void);
/* Have the WAL writer sync the log up to this record. */
void kvstore_leave(const RecordId *r);
/*
 * For a process that waits for many positions, and sleeps elsewhere. Have the log synced up to `last`, by this process
 * if `syncs`, and apply what is committed. procslot_wake() follows when `first` is applied, or when the process has to
 * call this again. True: that is so already. first 0: it waits for nothing any more.
 */
bool kvstore_drive(Lsn first, Lsn last, bool syncs);
/*
 * Sync it in this process if that is likely to be quick, and wait a moment for the outcome. If it has not come, the
 * record is left to the WAL writer.
 */
void kvstore_help(const RecordId *r);
/* How long the last sync of the log took, rounded down. */
uint32_t kvstore_sync_ms(void);
/* False: the record is still on its way. Else *outcome is OK (it is applied) or OUTCOME_UNKNOWN. */
bool kvstore_settled(const RecordId *r, Status *outcome);
/*
 * kvstore_await() with ACK_QUORUM, without the wait. False: ask again when the record is applied, when the generation
 * changes, or at *deadline_ns, which the call may change (0: none).
 */
bool kvstore_poll(const RecordId *r, uint64_t *deadline_ns, Status *outcome);

/* What the committed log of this node proves about a record, whoever leads now. */
typedef enum RecordFate {
	FATE_OPEN,    /* nothing yet. Even after its truncation here, another node may have it and be elected */
	FATE_APPLIED, /* it is committed, and this node has applied it */
	FATE_DROPPED  /* it is not committed, and never will be */
} RecordFate;

RecordFate kvstore_fate(const RecordId *r);

/* How long a reader waits for a TIME record. */
#define TIME_WAIT_MS 5000
/* kvstore_advance_time() without the wait: the time is reached when *end is applied. NOT_LEADER, BUSY. */
KV_CHECK Status kvstore_ask_time(uint64_t now_ms, Lsn *end);
/* Before kvstore_evaluate(), for a process that uses epoch_keep() in place of kvstore_hold(): the log time of then. */
void kvstore_held_since(uint64_t time_ms);

/*
 * After kvstore_admit_ranges(): count a client's range deletions for its user (backend/share.h). BUSY, only if
 * `limited`: half of the room is used, and the user would have more than stays free (rule P7).
 */
KV_CHECK Status kvstore_share_ranges(uint16_t account, bool limited, uint32_t n, size_t key_bytes);

#endif
