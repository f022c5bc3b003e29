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
/* A longer key than this cannot be a bound of a run of dead keys. */
#define DEAD_RUN_KEY_MAX 512

typedef struct RunKey {
	uint32_t len;
	/* The key and a zero byte after it. With that byte, this is the next possible key. */
	uint8_t data[DEAD_RUN_KEY_MAX + 1];
} RunKey;

/* A run of deleted or expired keys: no key of [first, last] is live in the snapshot `at`, from log time `time` on. */
typedef struct DeadRun {
	/* The snapshot in which the run was found, or 0 if this entry is unused. */
	Lsn at;
	uint64_t time;
	/* About how many dead keys the run had when it was found. */
	uint64_t keys;
	/* The dead keys that scans have stepped over since a compaction was last planned for this run. */
	uint64_t steps;
	/* When the list is full, the run with the lowest rank is replaced first. */
	uint64_t rank;
	RunKey first, last;
} DeadRun;

/*
 * The known runs of dead keys, in shared memory. Scans and the compaction worker write them under the lock DEAD_RUNS.
 */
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
	/* The scan's snapshot, or NULL if the scan is to step over every key without skipping. */
	const Snapshot *snapshot;
	bool reverse;
	/* Compaction may have removed the entries that had expired by this log time. */
	uint64_t tables_time;
	/* The number of dead keys since the last live one. */
	uint64_t in_row;
	/* The totals of the whole scan, for metrics. */
	uint64_t steps, skips;
	/* This is allocated when the scan meets its first long run. */
	struct RunState *state;
} DeadWalk;

/*
 * After dead_run_look dead keys in a row, a scan looks for a known run. A run is recorded if it has dead_run_min keys.
 * Tests lower both.
 */
extern uint32_t dead_run_look, dead_run_min;

/* Where a scan may continue after a dead key. If `key` is empty, it continues at the next key. */
typedef struct DeadSkip {
	/* The key to seek to. It is valid until the next call. */
	Slice key;
	/* If this is true, the scan continues after `key`, in its own direction. Otherwise it continues at `key`. */
	bool past;
} DeadSkip;

DeadSkip dead_walk_long(DeadWalk *w, Slice key, uint64_t expire_ms);
void dead_walk_record(DeadWalk *w);
void dead_walk_close(DeadWalk *w);

/*
 * Reports that the scan has found a dead key, and returns where it may continue. expire_ms is the deadline if the key
 * has expired, or else 0.
 */
static inline DeadSkip
dead_walk_step(DeadWalk *w, Slice key, uint64_t expire_ms)
{
	if (w->snapshot == NULL || ++w->in_row < dead_run_look)
		return (DeadSkip) { 0 };
	return dead_walk_long(w, key, expire_ms);
}

/* Ends the current run of dead keys, because the scan has found a live key or continues elsewhere. */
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
/* Copies the recorded run with the index i < DEAD_RUNS to *out. Returns false if that entry is unused. */
bool dead_runs_get(int i, DeadRun *out);
/* Resets the count of steps of a run of dead keys, because a compaction is planned for it. */
void dead_runs_planned(const DeadRun *r);
bool dead_runs_overlap(const DeadRun *a, const DeadRun *b);

#endif
