/*
 * reaper.c - the main loop of the reaper process, which does the clean-up that no client asks for.
 *
 * It ends *leases* that were not renewed, which deletes their keys. It evicts keys to keep size limits, and counts
 * keys. It sweeps *parts*, the stored elements that a deleted collection leaves behind. And it saves *joins*, the
 * records of which keys clients use together, so that a rebalance keeps those in one shard (storage/joined.h). The
 * process is started only once the node has had such work.
 *
 * The work is in storage/lease/reaper.c, storage/limit and storage/parts/sweeper.c. All of it can be repeated, so the
 * stop signal ends the process at once, unless it is in the middle of a change to shared memory (a critical section).
 */
#include "backend/key_count.h"
#include "port/child.h"
#include "postmaster_internal.h"
#include "storage/joined.h"
#include "storage/lease.h"
#include "storage/size_limit.h"
#include "storage/part_keys.h"

static Status
step(uint64_t *nap_us)
{
	KV_TRY(worker_bear_damage("ending leases", reaper_step(nap_us)));
	joined_save(JOINED_SAVE_MS);
	KV_TRY(size_limits_step(nap_us));
	KV_TRY(worker_bear_damage("counting keys", key_count_step(nap_us)));
	return worker_bear_damage("sweeping parts", sweeper_step(nap_us));
}

void
reaper_main(void)
{
	worker_stops_anywhere();
	worker_loop("ending leases, evicting or sweeping parts", step);
	procslot_detach();
	child_exit(0);
}
