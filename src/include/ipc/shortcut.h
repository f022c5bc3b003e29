/*
 * shortcut.h - the quicker ways of a write or a read, each with a switch for tests and a counter.
 *
 * A *shortcut* is a fast path, such as logging pipelined writes as one record. Load decides which path a request
 * takes, so a quiet test would miss some. With the variable KVD_TEST_PATHS, a test turns shortcuts off or makes the
 * node act as if it were busy, and the counters show which ones ran (doc/dev/testing.md). No shortcut may change an
 * answer, so tests compare with a node that has all of them off.
 */
#ifndef IPC_SHORTCUT_H
#define IPC_SHORTCUT_H

#include "common/status.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Each has a row in shortcut.c. */
typedef enum Shortcut {
	SHORTCUT_WRITE_RUN,   /* pipelined writes share a record */
	SHORTCUT_AHEAD,       /* a record is checked against the log's tail, and has no conditions */
	SHORTCUT_DELEGATE,    /* the WAL writer sends the answers */
	SHORTCUT_PREDICT,     /* a busy node finds the outcome of a conditional write before the log */
	SHORTCUT_JOIN,        /* pipelined commands on collections share a transaction */
	SHORTCUT_MIXED_JOIN,  /* reads, TTLs and writes of strings share that transaction, too */
	SHORTCUT_NEIGHBOUR,   /* the memtable puts an entry beside a known one, without a search */
	SHORTCUT_PAIR_MEMO,   /* a backend remembers which keys it has noted as used together */
	SHORTCUT_RECOUNT,     /* INFO corrects the last count of keys by the changes since */
	SHORTCUT_ZSET_DELTAS, /* these four are the savings of types/parts.h, in their order */
	SHORTCUT_ZSET_EDGES,
	SHORTCUT_ZSET_HOLES,
	SHORTCUT_ZSET_PATH,
	SHORTCUT_GET_RUN, /* pipelined GETs are looked up together */
	SHORTCUT_MIX,     /* a pipeline continues while the records of its earlier requests are not committed */
	SHORTCUT_SHARD_BATCH,  /* pipelined messages, or commands on independent keys, run per shard */
	SHORTCUT_POOL,         /* many connections share a process */
	SHORTCUT_PREFETCH,     /* the disk reads for many keys overlap */
	SHORTCUT_ELEMENT_SCAN, /* neighbouring elements of a list are read by one scan */
	SHORTCUT_FAR_LIMIT,    /* the meter of a size limit that is far away pauses */
	SHORTCUT_COLD_RETRY,   /* a pooled read waits some iterations for its block before it borrows a backend */
	SHORTCUT_CONFLICT_QUEUE, /* pool backends run conflicting transactions one after the other */
	SHORTCUT_CHUNKS,         /* a large string is divided into chunks when a part of it changes */
	SHORTCUT_VALUE_PAGES,    /* a part of a large value is read without the rest */
	SHORTCUT_BATCH_COPY,     /* the memtable's batch continues after an INCR or an EXPIRE */
	SHORTCUT_QUIET_SYNC,     /* a leader's sync that can commit nothing does not wake the consensus worker */
	SHORTCUT_LATE_APPLY,     /* a busy follower without readers applies in larger pieces */
	SHORTCUT_LONG_GATHER,    /* a spare follower without readers gets the log in larger pieces */
	SHORTCUT_WARM,           /* the blocks of a new table go into the block cache */
	SHORTCUTS
} Shortcut;

/* What KVD_TEST_PATHS says. The postmaster sets it before it forks. */
typedef struct ShortcutHook {
	bool off[SHORTCUTS];
	bool busy;   /* the node acts as if other clients were writing all the time */
	bool strict; /* a pooled request that sleeps ends its process. Builds with a sanitizer always have it */
	bool slow_body; /* each transaction sleeps after its body, so bodies overlap as on many CPUs */
	bool unlimited; /* no pooled request is put back for the time that it takes */
	bool endless;   /* what waits for 20 ms at a follower without readers waits for an hour */
} ShortcutHook;

extern ShortcutHook shortcut_hook;

static inline bool
shortcut_is_on(Shortcut s)
{
	return !shortcut_hook.off[s];
}

size_t shortcut_shmem_size(int slots);
/* Postmaster, before fork. BAD_REQUEST: the hook has an unknown word. */
KV_CHECK Status shortcut_shmem_init(void *mem, int slots);

/* This process has taken the shortcut. */
void shortcut_count(Shortcut s);
/* Tell the figures of STATS, if KVD_TEST_PATHS is set. */
KV_CHECK Status shortcut_emit(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg);

#endif
