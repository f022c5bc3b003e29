/*
 * revert_steps.h - asks the server for the steps of KVD REVERT, and has it keep a moment of its history meanwhile.
 *
 * KVD REVERT is the server's side of kvctl restore --at: it returns a range of keys to their state at an earlier time
 * or version, the *moment*. A range may be large, so each request does one *step*, and returns a cursor. The server
 * drops old history unless it is reminded to keep it.
 */
#ifndef KVCTL_REVERT_STEPS_H
#define KVCTL_REVERT_STEPS_H

#include "kvctl.h"

#define REVERT_DATABASES 16

/* In the order of the server's answer. */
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
	char moment[32];
	Buf start, end;   /* an empty end means none */
	Difference up_to; /* the differences up to this one are undone */
	int shard;        /* 0: all */
	int database;     /* -1: all */
	uint64_t kept_ms; /* when all shards were last told to keep the moment */
	uint64_t count[DIFFERENCES];
	/* Either may be NULL. The first one gets each key of a plan. */
	void (*each_key)(void *arg, int database, kv_bytes difference, kv_bytes key);
	void (*after_step)(void *arg);
	void *arg;
} RevertSteps;

/* For all databases and shards, and only what is missing. End it with revert_end(), also after a failure. */
KV_CHECK Status revert_begin(RevertSteps *r, kv_client *client, kv_at at, const kv_range *range);
/* REQUIRES a moment that is a version. The moment becomes the version before the request that wrote it. */
KV_CHECK Status revert_go_before(RevertSteps *r);
/* Call it often: now and then it tells all shards to keep the moment. */
KV_CHECK Status revert_keep(RevertSteps *r);
/* Goes through all keys, and sets the counts. action: "PLAN" or "WRITE". */
KV_CHECK Status revert_all(RevertSteps *r, const char *action);
/* Did a database other than 0 have keys that it lacks now? It looks at the first ones only. */
bool revert_misses_other_databases(RevertSteps *r);
/* Lets the moment go. It leaves status_detail() as it is. */
void revert_release(RevertSteps *r);
/* The same, and it frees the range. */
void revert_end(RevertSteps *r);

/* ---- restore_history.c */
/* restore --at and restore --before. */
int restore_from_history(Ctl *ctl, const Args *a);
/* The first option of restore that is given, but only works with --at; NULL: none. */
const char *restore_history_option(const Args *a);
bool restore_reads_history(const Args *a);

#endif
