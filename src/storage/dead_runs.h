/*
 * dead_runs.h - long runs of deleted or expired keys, which one scan finds and later scans skip.
 *
 * Deleted keys stay in the store while older snapshots may see them. So each scan from the head of a queue would step
 * over all entries that were consumed. A *run* is a range of such *dead* keys without a live one. It is recorded in
 * shared memory, so that later scans pass it with one seek.
 */
#ifndef STORAGE_DEAD_RUNS_H
#define STORAGE_DEAD_RUNS_H

#include "storage/kvstore.h"

#define DEAD_RUNS 64
#define DEAD_RUN_KEY_MAX 512 /* a longer key cannot be the end of a run */

typedef struct RunKey {
	uint32_t len;
	uint8_t data[DEAD_RUN_KEY_MAX + 1]; /* a zero follows the key: with it, this is the next possible key */
} RunKey;

/* No key of [first, last] is live in the snapshot `at`, from log time `time` on. */
typedef struct DeadRun {
	Lsn at; /* 0: there is no run */
	uint64_t time;
	uint64_t keys;  /* about how many dead keys it had when they were found */
	uint64_t steps; /* dead keys that scans have stepped over since a compaction was last planned for it */
	uint64_t rank;  /* the lowest is replaced first */
	RunKey first, last;
} DeadRun;

/* In shared memory. Scans and the compaction worker write it under the lock DEAD_RUNS. */
typedef struct DeadRuns {
	uint64_t replaced_rank;
	DeadRun run[DEAD_RUNS];
} DeadRuns;

static inline Slice
run_key(const RunKey *k)
{
	return slice_of(k->data, k->len);
}

/* ---- scans. Zero-initialise, set the first three fields, and end with dead_walk_close(). */
typedef struct DeadWalk {
	const Snapshot *snapshot; /* NULL: this scan steps over every key */
	bool reverse;
	uint64_t tables_time;   /* compaction may have removed what had expired by this log time */
	uint64_t in_row;        /* dead keys since the last live one */
	uint64_t steps, skips;  /* of the whole scan, for metrics */
	struct RunState *state; /* made at the first long run */
} DeadWalk;

/* Dead keys in a row after which a scan looks for a known run; and how many make a run. Tests lower them. */
extern uint32_t dead_run_look, dead_run_min;

/* Where a scan may go on. key.len 0: at the next key. */
typedef struct DeadSkip {
	Slice key; /* valid until the next call */
	bool past; /* go on after this key, in the scan's direction; else at it */
} DeadSkip;

DeadSkip dead_walk_long(DeadWalk *w, Slice key, uint64_t expire_ms);
void dead_walk_record(DeadWalk *w);
void dead_walk_close(DeadWalk *w);

/* The scan has found this key dead. expire_ms: the deadline if that is why, else 0. */
static inline DeadSkip
dead_walk_step(DeadWalk *w, Slice key, uint64_t expire_ms)
{
	if (w->snapshot == NULL || ++w->in_row < dead_run_look)
		return (DeadSkip){ 0 };
	return dead_walk_long(w, key, expire_ms);
}

/* The scan has found a live key, or goes on elsewhere. */
static inline void
dead_walk_break(DeadWalk *w)
{
	if (w->in_row == 0)
		return;
	if (w->state != NULL)
		dead_walk_record(w);
	w->steps += w->in_row;
	w->in_row = 0;
}

/* ---- compaction worker */
/* A copy of run i < DEAD_RUNS. False: there is none. */
bool dead_runs_get(int i, DeadRun *out);
/* A compaction is planned for this run: its steps count from 0 again. */
void dead_runs_planned(const DeadRun *r);
bool dead_runs_overlap(const DeadRun *a, const DeadRun *b);

#endif
