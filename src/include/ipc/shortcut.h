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

/* The fast paths that a test can switch off. Each has a row in shortcut.c. */
typedef enum Shortcut {
	/* Pipelined writes share a record. */
	SHORTCUT_WRITE_RUN,
	/* A record is checked against the log that is not applied yet, and needs no conditions. */
	SHORTCUT_AHEAD,
	/* The WAL writer sends the answers to writes. */
	SHORTCUT_DELEGATE,
	/* A busy node finds the outcome of a conditional write before it is logged. */
	SHORTCUT_PREDICT,
	/* Pipelined commands on collections share a transaction. */
	SHORTCUT_JOIN,
	/* Reads, TTLs and writes of strings also share the transaction of pipelined commands on collections. */
	SHORTCUT_MIXED_JOIN,
	/* The memtable puts an entry beside a known one, without a search. */
	SHORTCUT_NEIGHBOUR,
	/* A backend remembers which keys it has recorded as used together. */
	SHORTCUT_PAIR_MEMO,
	/* INFO corrects the last count of keys by the changes since then. */
	SHORTCUT_RECOUNT,
	/* These four are the savings for sorted sets in types/parts.h, in the same order. */
	SHORTCUT_ZSET_DELTAS,
	SHORTCUT_ZSET_EDGES,
	SHORTCUT_ZSET_SLOTLESS,
	SHORTCUT_ZSET_PATH,
	/* Pipelined GETs are looked up together. */
	SHORTCUT_GET_RUN,
	/* A pipeline continues while the records of its earlier requests are not committed. */
	SHORTCUT_MIX,
	/* Pipelined messages, or commands on independent keys, run per shard. */
	SHORTCUT_SHARD_BATCH,
	/* Many connections share a process. */
	SHORTCUT_POOL,
	/* The disk reads for many keys overlap. */
	SHORTCUT_PREFETCH,
	/* Neighbouring elements of a list are read by one scan. */
	SHORTCUT_ELEMENT_SCAN,
	/* The measuring of a size limit pauses while the limit is far from full. */
	SHORTCUT_FAR_LIMIT,
	/* A pooled read waits some iterations for its block before it borrows a backend. */
	SHORTCUT_COLD_RETRY,
	/* Pool backends run conflicting transactions one after the other. */
	SHORTCUT_CONFLICT_QUEUE,
	/* A large string is divided into chunks when a part of it changes. */
	SHORTCUT_CHUNKS,
	/* A part of a large value is read without the rest. */
	SHORTCUT_VALUE_PAGES,
	/* A leader's sync that can commit nothing does not wake the consensus worker. */
	SHORTCUT_QUIET_SYNC,
	/* A spare follower without readers gets the log in larger pieces. */
	SHORTCUT_LONG_GATHER,
	/* The blocks of a new table go into the block cache. */
	SHORTCUT_WARM,
	/* A pool backend of the leader confirms its reads without the consensus worker. */
	SHORTCUT_POOL_ROUND,
	/* A transaction asks for a round only if it ends without a write. */
	SHORTCUT_LATE_ROUND,
	/* An idle node copies the live keys of a range in which most are dead, for scans. */
	SHORTCUT_EXTRACT,
	SHORTCUTS
} Shortcut;

/* The switches that the environment variable KVD_TEST_PATHS sets. The postmaster fills them in before it forks. */
typedef struct ShortcutHook {
	bool off[SHORTCUTS];
	/* The node acts as if other clients were writing all the time. */
	bool busy;
	/* A pooled request that sleeps ends its process. Builds with a sanitizer always set this. */
	bool strict;
	/* Each transaction sleeps after its body, so that bodies overlap as they do on many CPUs. */
	bool slow_body;
	/* No pooled request needs a borrowed backend because of the time that it takes. */
	bool unlimited;
	/* The delay of 20 ms for a follower without readers lasts an hour instead. */
	bool endless;
	/* The cursors of all collections have the same check bits, as two of them have by chance. */
	bool alike_cursors;
} ShortcutHook;

extern ShortcutHook shortcut_hook;

static inline bool
shortcut_is_on(Shortcut s)
{
	return !shortcut_hook.off[s];
}

size_t shortcut_shmem_size(int slots);
/*
 * Reads KVD_TEST_PATHS and initializes the counters, in the postmaster before it forks. Returns BAD_REQUEST if the
 * variable has an unknown word.
 */
KV_CHECK Status shortcut_shmem_init(void *mem, int slots);

/* Counts that this process has taken the fast path `s`. */
void shortcut_count(Shortcut s);
/* Passes the counter of each fast path to `emit`, for STATS, if KVD_TEST_PATHS is set. */
KV_CHECK Status shortcut_emit(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg);

#endif
