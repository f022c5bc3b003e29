/*
 * fetch_discard.c - a follower without room for a second copy of the data discards its own (rule C18).
 *
 * The fetcher finds that the leader's tables fit only in place of this node's. Once the consensus worker allows it, the
 * fetcher creates the marker DISCARD, and restarts the node. The replay process then does these steps:
 *	1. It notes `recovering` in the vote file, so the node neither votes nor counts (rule L5).
 *	2. It removes the log and the tables. What is in FETCH_INCOMING stays, including links to the node's own files.
 *	3. It renames the marker to DISCARDED, which stays until other tables are installed.
 * A start that is cut off before the last step does all of them again. Both markers are empty, and need no space.
 */
#include <inttypes.h>

#include "common/config.h"
#include "common/elog.h"
#include "common/integer.h"
#include "fetch_internal.h"
#include "fetch_shared.h"
#include "ipc/procslot.h"
#include "ipc/stop_point.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/fs.h"
#include "replication/votefile.h"
#include "storage/kvstore.h"
#include "storage/space.h"

#define DISCARD "kvd.discard"
#define DISCARDED "kvd.discarded"
#define NO_SPACE_PAUSE_MS 5000
#define LOOK_US 100000

/* ---- consensus worker */

FetchFit
fetch_fit(void)
{
	return fetch_sh->fit;
}

void
fetch_forget_fit(void)
{
	fetch_sh->fit = FETCH_FITS;
}

void
fetch_allow_discard(bool allowed, bool needs_order)
{
	fetch_sh->discard_needs_order = needs_order;
	fetch_sh->discard_allowed = allowed;
}

bool
fetch_has_discarded(void)
{
	return fs_is_file(DISCARDED);
}

/* ---- fetcher */

/*
 * Checks that the file of members lists other nodes. Without tables and log, only that file says that the node belongs
 * to a cluster, and a full disk may have left it outdated.
 */
static Status
check_members_file(void)
{
	Membership members;
	Lsn at;

	KV_TRY(membership_file_read(&members, &at));
	if (membership_alone(&members, kvstore_control()->node_incarnation))
		return status_fail(ST_NO_SPACE, MEMBERSHIP_FILE " is out of date: free some disk space on this node");
	return ST_OK;
}

static Status
restart_to_discard(uint64_t missing, uint64_t left)
{
	int fd;

	KV_TRY(check_members_file());
	fetch_source_forget();
	KV_TRY(fs_open(DISCARD, FS_CREATE, &fd));
	KV_TRY(fs_close(fd));
	KV_TRY(fs_sync_dir("."));
	elog(LOG_LEVEL_WARNING,
		 "%" PRIu64 " MB of tables do not fit beside this node's own data: %" PRIu64
		 " MB are free. The other voters have all of that data, so this node restarts to discard it",
		 missing >> 20, left >> 20);
	stop_point("discard");
	child_exit(EXIT_INSTALL);
}

static const char *
remedy_for(FetchFit fit)
{
	if (fit != FETCH_FITS_INSTEAD)
		return "Add disk space here, or delete keys";
	if (fetch_sh->discard_needs_order)
		return "This node is a spare copy, and keeps its old data. Add disk space here, or have it discard "
			   "that "
			   "data with kvctl cluster repair";
	return "This node discards its own data as soon as a majority of the voters is healthy without it, and "
		   "at "
		   "least two other nodes";
}

/*
 * Decides whether the leader's tables fit beside this node's data, only instead of it, or not at all. A node that has
 * discarded its data is of no use. So the tables may take a part of the reserve then, although it refuses to lead.
 */
static Status
find_fit(const int64_t *rooms, int64_t missing, uint64_t linked, FetchFit *fit)
{
	bool has_discarded = fetch_has_discarded();
	uint64_t own;

	*fit = missing <= rooms[has_discarded ? ROOM_NEEDED_FILES : ROOM_FILES] ? FETCH_FITS : FETCH_FITS_NOT;
	if (*fit == FETCH_FITS || has_discarded)
		return ST_OK;
	KV_TRY(transfer_own_bytes(&own));
	if (missing <= rooms[ROOM_NEEDED_FILES] + (int64_t) (own - min_u64(own, linked)))
		*fit = FETCH_FITS_INSTEAD;
	return ST_OK;
}

Status
fetch_check_space(const FetchJob *job, FetchClient *c, uint64_t missing, uint64_t linked)
{
	uint64_t until_ms = clock_mono_ms() + NO_SPACE_PAUSE_MS, left;
	int64_t rooms[ROOM_KINDS];
	FetchFit fit;

	KV_TRY(space_measure_rooms(rooms));
	KV_TRY(find_fit(rooms, (int64_t) missing, linked, &fit));
	fetch_sh->fit = fit;
	left = (uint64_t) (rooms[ROOM_FILES] + config.disk_reserve);
	if (fit == FETCH_FITS)
		return ST_OK;
	fetch_client_close(c);
	while (clock_mono_ms() < until_ms && fetch_stands(job)) {
		if (fit == FETCH_FITS_INSTEAD && fetch_sh->discard_allowed)
			return restart_to_discard(missing, left);
		fetch_nap(job, LOOK_US);
	}
	return status_fail(
		ST_NO_SPACE, "%" PRIu64 " MB of tables do not fit: %" PRIu64 " MB free, %" PRIu64 " MB needed. %s",
		missing >> 20, left >> 20, (missing + (uint64_t) config.disk_reserve) >> 20, remedy_for(fit));
}

/* ---- replay process */

static Status
discard(const Control *self)
{
	stop_point("discard");
	KV_TRY(fetch_set_recovering(self));
	stop_point("discard");
	KV_TRY(transfer_discard());
	stop_point("discard");
	KV_TRY(fs_rename(DISCARD, DISCARDED));
	KV_TRY(fs_sync_dir("."));
	elog(LOG_LEVEL_WARNING, "this node has discarded its data. It does not vote until it has copied the "
							"leader's, and is in step");
	return ST_OK;
}

Status
fetch_discard_at_start(const Control *self)
{
	bool wanted, marked;
	Lsn flushed;
	Vote vote;

	KV_TRY(fs_exists(DISCARD, &wanted));
	if (wanted)
		KV_TRY(discard(self));
	KV_TRY(fs_exists(DISCARDED, &marked));
	if (!marked)
		return ST_OK;
	KV_TRY(transfer_flushed(&flushed));
	KV_TRY(votefile_read(self->node_incarnation, &vote));
	/* An earlier release, which does not know the marker, may have run here since. */
	if (flushed != wal_first_lsn(self) || (vote.flags & VOTE_RECOVERING) == 0)
		return fetch_discard_end();
	return wal_restart_without(flushed);
}

Status
fetch_discard_end(void)
{
	if (!fetch_has_discarded())
		return ST_OK;
	KV_TRY(fs_unlink(DISCARDED));
	return fs_sync_dir(".");
}
