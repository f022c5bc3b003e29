/*
 * revert_steps.h - asks the server for the steps of KVD REVERT, and has it keep a point of its history meanwhile.
 *
 * KVD REVERT is the server's side of kvctl restore --at: it returns a range of keys to their state at an earlier time
 * or version. A range may be large, so each request does one *step*, and returns a cursor. The server drops old history
 * unless it is reminded to keep it.
 */
#ifndef KVCTL_REVERT_STEPS_H
#define KVCTL_REVERT_STEPS_H

#include "kvctl.h"

#define REVERT_DATABASES 16

/* How a key differs now from its state at the chosen point in history. The order is that of the server's answer. */
typedef enum Difference {
	KEY_MISSING,
	KEY_CHANGED,
	KEY_ADDED,
	KEY_EXPIRED,
	KEY_LEASED,
	DIFFERENCES
} Difference;

typedef struct RevertSteps {
	kv_client *client;
	char timepoint[32];
	/* The range of keys to restore. If `end` is empty, the range has no upper bound. */
	Buf start, end;
	/* The kinds of differences from KEY_MISSING up to this one are undone. */
	Difference up_to;
	/* A key that was written after the plan is left alone, even if the plan lists it. */
	bool only_unchanged;
	/* The id of the only shard to restore, or 0 for all shards. */
	int shard;
	/* The only database to restore, or -1 for all. */
	int database;
	/*
	 * When all shards were last told to keep the point in history, or 0 if they have not been told. A caller sets it to
	 * 0 so that revert_release() leaves the point kept.
	 */
	uint64_t kept_ms;
	uint64_t count[DIFFERENCES];
	/* The steps of the last plan that have keys to write: of each the database, the cursor and the server's ticket. */
	Buf plan;
	/*
	 * Callbacks, each of which may be NULL. each_key gets each key of a plan, and after_step is called after each
	 * successful step of revert_write().
	 */
	void (*each_key)(void *arg, int database, kv_bytes difference, kv_bytes key);
	void (*after_step)(void *arg);
	void *arg;
} RevertSteps;

/*
 * Prepares to restore `range` to the point `at`: by default only missing keys, in all databases and shards. Call
 * revert_end() even after a failure.
 */
KV_CHECK Status revert_begin(RevertSteps *r, kv_client *client, kv_at at, const kv_range *range);
/*
 * Changes r->timepoint to the version just before the request that wrote it. REQUIRES that r->timepoint is a version.
 */
KV_CHECK Status revert_go_before(RevertSteps *r);
/*
 * Tells all shards to keep r->timepoint in their history, unless they were told in the last 30 seconds. Call it often.
 */
KV_CHECK Status revert_keep(RevertSteps *r);
/* Compares all keys of the range, and sets r->count and r->plan. */
KV_CHECK Status revert_plan(RevertSteps *r);
/* Makes the changes that revert_plan() has found, and no others. r->count then has those that were made. */
KV_CHECK Status revert_write(RevertSteps *r);
/*
 * Tells the shards that they need not keep r->timepoint any more, unless r->kept_ms is 0. It leaves status_detail() as
 * it is.
 */
void revert_release(RevertSteps *r);
/* Calls revert_release(), and frees the memory of *r. */
void revert_end(RevertSteps *r);

/* ---- restore_history.c */
/* Runs kvctl restore --at or --before, and returns the exit code. */
int restore_from_history(Ctl *ctl, const Args *a);
/* Returns the name of a given option of restore that works only with --at or --before, or NULL if there is none. */
const char *restore_history_option(const Args *a);
bool restore_reads_history(const Args *a);

#endif
