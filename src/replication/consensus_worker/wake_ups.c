/*
 * wake_ups.c - wake-ups that a busy cluster can do without. Consensus worker only.
 *
 * A leader's own sync commits nothing while no follower has acknowledged more than is committed. The worker then learns
 * of the sync with the next acknowledgement, which wakes it anyway.
 */
#include "wake_ups.h"

#include "consensus_internal.h"
#include "ipc/shortcut.h"
#include "storage/kvstore.h"

static bool
own_sync_matters(void)
{
	const Raft *r = &cons.raft;

	if (!cons.gate_open || r->role != RAFT_LEADER || r->transferring || raft_voters(&r->config) == 1 ||
		cons.durable_told < r->commit)
		return true;
	for (int i = 0; i < r->npeers; i++)
		if (r->peer[i].acked > r->commit)
			return true;
	return false;
}

/* True: a sync may have ended unnoticed, and matters now. */
static bool
choose_quiet_syncs(void)
{
	static Lsn until;
	Lsn before = until;

	until = shortcut_is_on(SHORTCUT_QUIET_SYNC) && !own_sync_matters() ? cons.end_told : 0;
	if (until != before)
		kvstore_quiet_syncs(until);
	return until < before && wal_durable() != cons.durable_told;
}

uint64_t
wake_ups_before_sleep(void)
{
	return choose_quiet_syncs() ? 0 : UINT64_MAX;
}
