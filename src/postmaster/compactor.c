/*
 * compactor.c - the compaction worker: writes full memtables to tables, merges tables, prepares pages of memory.
 *
 * Work is kvstore_compactor_step()'s. A step may be a compaction of many seconds, and no step leaves anything on
 * disk that the next start would not clean up; so the stop signal ends the process at once, unless it is inside a
 * critical section, where it goes on to the next one.
 */
#include "backend/counters.h"
#include "backend/last_hour.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/integer.h"
#include "ipc/nodestate.h"
#include "port/child.h"
#include "port/clock.h"
#include "postmaster_internal.h"
#include "replication/replstate.h"
#include "replication/snapshot.h"
#include "storage/space.h"
#include "storage/hold.h"
#include "storage/kvstore.h"
#include "storage/metadata.h"

#define HOLDS_NS UINT64_C(2000000000)
#define SWEEP_NS UINT64_C(10000000000)
#define NAP_US 200000 /* who freezes a memtable wakes us; retired tables wait for the oldest pin to go */

/* What backups that were cut off have left, where no fetcher does it. */
static void
sweep(void)
{
	static uint64_t swept_ns;
	uint64_t now = clock_mono_ns();

	if (config.peer_port != 0 || now - swept_ns < SWEEP_NS)
		return;
	swept_ns = now;
	if (snapshot_sweep() != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot remove files that a backup has left, trying again later: %s", status_detail());
}

/* Archives come and go slowly. What a start has not replayed yet may name some. After damage the last look stands. */
static Status
look_at_holds(void)
{
	static uint64_t looked_ns;
	uint64_t now = clock_mono_ns();

	if (now - looked_ns < HOLDS_NS || !atomic_load(&nodestate()->replayed))
		return ST_OK;
	looked_ns = now;
	return worker_bear_damage("looking for archives", hold_look());
}

/* A node can get new tables from other members, but only while it runs. The view has no members just after a start. */
static bool
may_be_repaired(void)
{
	static ReplView view;

	replstate_view(&view);
	return config.peer_port != 0 && view.n != 1;
}

static Status
step(uint64_t *nap_us)
{
	static bool told;
	bool did = false;
	uint64_t giving_us = pages_give_back(requests_last_second());
	uint64_t pages_us = min_u64(pages_step(), giving_us);
	Status st;

	last_hour_step();
	sweep(); /* first: behind a step that failed it would replace the words that say why */
	space_claim_links(snapshot_links());
	st = kvstore_compactor_step(&did);
	if (st == ST_OK) {
		kvstore_save_deadlines();
		st = look_at_holds();
	}
	/* Once merges have paused, only a flush can fail. A single node gets past that by its next start (rule A11). */
	if (st == ST_CORRUPT && atomic_load(&nodestate()->damaged) != 0 && (may_be_repaired() || !told)) {
		if (!told && may_be_repaired())
			elog(LOG_LEVEL_ERROR, "compactions pause until this node is repaired: %s", status_detail());
		else if (!told)
			elog(LOG_LEVEL_ERROR,
			     "compactions pause, so writes get slower and slower: %s. The other keys stay readable: save them "
			     "with kvctl dump, or restore a backup", status_detail());
		told = true;
		kvstore_compactor_pause_merges();
		*nap_us = NAP_US;
		return ST_OK;
	}
	told = told && atomic_load(&nodestate()->damaged) != 0;
	*nap_us = did ? 0 : pages_us < NAP_US ? pages_us : NAP_US;
	return st;
}

void
compactor_main(void)
{
	Status st;

	worker_stops_anywhere();
	st = kvstore_compactor_open();
	if (st != ST_OK)
		worker_cannot_start(st, "opening the manifest for writing");
	kvstore_load_deadlines();
	worker_loop("compaction", step);
	procslot_detach();
	child_exit(0);
}
