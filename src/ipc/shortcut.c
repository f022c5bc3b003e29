/*
 * shortcut.c - reads KVD_TEST_PATHS in the postmaster, and counts the shortcuts that backends take.
 *
 * A *shortcut* is a fast path of a read or write. Load decides whether it is taken, so tests need a switch for each,
 * and a counter that shows that it ran (ipc/shortcut.h).
 */
#include "ipc/shortcut.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ipc/procslot.h"
#include "ipc/rare_way.h"

typedef struct Taken {
	/*
	 * How often each fast path was taken, for tests. The slot's process writes the counts, and its successor continues
	 * them.
	 */
	_Alignas(64) _Atomic uint32_t times[SHORTCUTS];
} Taken;

static const struct {
	const char *word, *stats_name;
} names[SHORTCUTS] = {
	[SHORTCUT_WRITE_RUN] = { "no-write-run", "path.write_run" },
	[SHORTCUT_AHEAD] = { "no-ahead", "path.ahead" },
	[SHORTCUT_DELEGATE] = { "no-delegate", "path.delegate" },
	[SHORTCUT_PREDICT] = { "no-predict", "path.predict" },
	[SHORTCUT_JOIN] = { "no-join", "path.join" },
	[SHORTCUT_MIXED_JOIN] = { "no-mixed-join", "saving.mixed_join" },
	[SHORTCUT_NEIGHBOUR] = { "no-neighbour", "saving.neighbour" },
	[SHORTCUT_PAIR_MEMO] = { "no-pair-memo", "saving.pair_memo" },
	[SHORTCUT_RECOUNT] = { "no-recount", "saving.recount" },
	[SHORTCUT_ZSET_DELTAS] = { "no-zset-notes", "saving.zset_notes" },
	[SHORTCUT_ZSET_EDGES] = { "no-zset-edges", "saving.zset_edges" },
	[SHORTCUT_ZSET_SLOTLESS] = { "no-zset-slotless", "saving.zset_slotless" },
	[SHORTCUT_ZSET_PATH] = { "no-zset-path", "saving.zset_path" },
	[SHORTCUT_GET_RUN] = { "no-get-run", "path.get_run" },
	[SHORTCUT_MIX] = { "no-mix", "path.mix" },
	[SHORTCUT_SHARD_BATCH] = { "no-shard-batch", "path.shard_batch" },
	[SHORTCUT_POOL] = { "no-pool", "path.pool" },
	[SHORTCUT_PREFETCH] = { "no-prefetch", "path.prefetch" },
	[SHORTCUT_ELEMENT_SCAN] = { "no-element-scan", "path.element_scan" },
	[SHORTCUT_FAR_LIMIT] = { "no-far-limit", "path.far_limit" },
	[SHORTCUT_COLD_RETRY] = { "no-cold-retry", "path.cold_retry" },
	[SHORTCUT_CONFLICT_QUEUE] = { "no-conflict-queue", "path.conflict_queue" },
	[SHORTCUT_CHUNKS] = { "no-chunks", "path.chunks" },
	[SHORTCUT_VALUE_PAGES] = { "no-value-pages", "path.value_pages" },
	[SHORTCUT_QUIET_SYNC] = { "no-quiet-sync", "saving.quiet_sync" },
	[SHORTCUT_LONG_GATHER] = { "no-long-gather", "saving.long_gather" },
	[SHORTCUT_WARM] = { "no-warm", "saving.warm" },
	[SHORTCUT_POOL_ROUND] = { "no-pool-round", "saving.pool_round" },
	[SHORTCUT_LATE_ROUND] = { "no-late-round", "saving.late_round" },
	[SHORTCUT_EXTRACT] = { "no-extract", "saving.extract" },
};

#ifdef KV_DEBUG
ShortcutHook shortcut_hook = { .strict = true };
#else
ShortcutHook shortcut_hook;
#endif
/* The counters by process slot, or NULL in a program that has only the engine. */
static Taken *taken;

static Status
obey(const char *word)
{
	bool all = strcmp(word, "none") == 0, known = all || rare_way_take_word(word);

	if (strcmp(word, "busy") == 0)
		known = shortcut_hook.busy = true;
	if (strcmp(word, "slow-body") == 0)
		known = shortcut_hook.slow_body = true;
	if (strcmp(word, "unlimited") == 0)
		known = shortcut_hook.unlimited = true;
	if (strcmp(word, "endless") == 0)
		known = shortcut_hook.endless = true;
	if (strcmp(word, "alike-cursors") == 0)
		known = shortcut_hook.alike_cursors = true;
	if (strcmp(word, "strict") == 0)
		known = shortcut_hook.strict = true;
	for (int s = 0; s < SHORTCUTS; s++)
		if (all || strcmp(word, names[s].word) == 0)
			known = shortcut_hook.off[s] = true;
	return known ? ST_OK : status_fail(ST_BAD_REQUEST, "KVD_TEST_PATHS has the unknown word \"%s\"", word);
}

size_t
shortcut_shmem_size(int slots)
{
	return (size_t) slots * sizeof(Taken) + rare_way_shmem_size();
}

Status
shortcut_shmem_init(void *mem, int slots)
{
	const char *text = getenv("KVD_TEST_PATHS");
	char word[32];

	taken = memset(mem, 0, shortcut_shmem_size(slots));
	rare_way_shmem_init(taken + slots);
	for (int used; text != NULL && sscanf(text, "%31s%n", word, &used) == 1; text += used)
		KV_TRY(obey(word));
	return ST_OK;
}

void
shortcut_count(Shortcut s)
{
	_Atomic uint32_t *n = taken != NULL ? &taken[my_slot_no].times[s] : NULL;

	if (n != NULL)
		atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + 1, memory_order_relaxed);
}

Status
shortcut_emit(Status (*emit)(void *arg, const char *name, uint64_t value), void *arg)
{
	for (int s = 0; s < SHORTCUTS && taken != NULL && getenv("KVD_TEST_PATHS") != NULL; s++) {
		uint64_t sum = 0;

		for (int i = 0, high = procslot_high_water(); i < high; i++)
			sum += atomic_load_explicit(&taken[i].times[s], memory_order_relaxed);
		KV_TRY(emit(arg, names[s].stats_name, sum));
	}
	return rare_way_emit(emit, arg);
}
