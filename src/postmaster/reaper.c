/*
 * reaper.c - the reaper process: ends leases that are over, keeps size limits, and sweeps the parts of collections that
 * are gone. It runs once the node has had a lease, a limit or a part, or has joins to store or keys to count.
 *
 * No client asks for this work, so it has a background process. A *lease* takes its keys with it when it expires.
 * *Parts* are the stored elements of a collection, which outlast its deletion. *Joins* record which keys clients use
 * together (storage/joined.h).
 *
 * The work is in storage/lease/reaper.c, storage/limit and storage/parts/sweeper.c. All of it can be done again, so the
 * stop signal ends the process at once, unless it is inside a critical section.
 */
#include "backend/key_count.h"
#include "port/child.h"
#include "postmaster_internal.h"
#include "storage/joined.h"
#include "storage/lease.h"
#include "storage/size_limit.h"
#include "storage/twin.h"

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
