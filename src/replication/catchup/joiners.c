/*
 * joiners.c - what this node keeps for members that copy tables, until they have caught up (rule C13).
 *
 * A member that is new or far behind copies another node's tables, and then needs all log since. If that log were
 * recycled meanwhile, it would have to copy again and again. So each node lists such members, and keeps their log.
 *
 * The consensus worker, which runs Raft, keeps the list. It must not wait for the disk, so another process, the
 * fetcher, saves the list in a file for the next start. A list that is lost or out of date costs disk space or another
 * copy, and never data.
 */
#include "replication/joiners.h"

#include <stdlib.h>

#include "common/coding.h"
#include "common/elog.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "fetch_shared.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/fs.h"
#include "storage/space.h"
#include "storage/kvstore.h"

#define JOINERS_FILE "kvd.joiners"
/* A row of the file has a member's u64 id, and the u64 log position that is kept for it. */
#define ROW_SIZE ((size_t) 16)
#define FILE_SIZE (MEMBERSHIP_NODES_MAX * ROW_SIZE)
/* A member is given up after this long without progress. */
#define PATIENCE_MS 3600000

static Joiner *
find(uint64_t id)
{
	for (int i = 0; i < MEMBERSHIP_NODES_MAX; i++)
		if (atomic_load(&fetch_sh->joiners[i].id) == id)
			return &fetch_sh->joiners[i];
	return NULL;
}

static void
keep_log(void)
{
	Lsn least = 0;

	for (int i = 0; i < MEMBERSHIP_NODES_MAX; i++) {
		Lsn from = atomic_load(&fetch_sh->joiners[i].from);

		if (from != 0 && (least == 0 || from < least))
			least = from;
	}
	space_claim_log(CLAIM_JOINER, least != 0 ? least : CLAIM_NO_LOG);
}

/* Tells the storage how the copies advance, by which it sets the writers' pace. */
static void
note_progress(Joiner *j, uint64_t missing)
{
	uint64_t all = 0;

	j->missing = missing;
	for (int i = 0; i < MEMBERSHIP_NODES_MAX; i++)
		all += atomic_load(&fetch_sh->joiners[i].tables) ? fetch_sh->joiners[i].missing : 0;
	space_claim_for_copy(all);
}

static void
ask_for_sweep(void)
{
	atomic_store(&fetch_sh->sweep_wanted, 1);
	procslot_wake(PROC_FETCHER);
}

static void
keep(Joiner *j, Lsn from, bool tables)
{
	bool had_tables = atomic_exchange(&j->tables, tables) != 0;
	Lsn before = atomic_exchange(&j->from, from);

	if (before == from && had_tables == tables)
		return;
	note_progress(j, tables ? j->missing : 0);
	j->moved_ms = clock_mono_ms();
	keep_log();
	if (tables || had_tables || from == 0)
		ask_for_sweep();
}

static void
forget(Joiner *j)
{
	keep(j, 0, false);
	j->lacked_space = false;
	atomic_store(&j->id, 0);
}

/*
 * Stops keeping log and tables for a member. Its connection may still be open, so the backend that serves it has to
 * release its own tables and log, too.
 */
static void
abandon(Joiner *j)
{
	if (atomic_load(&j->from) == 0)
		return;
	atomic_store(&j->abandoned, atomic_load(&j->id));
	space_weaken_copy_holds();
	keep(j, 0, false);
}

uint64_t
joiners_take_abandoned(void)
{
	uint64_t id = 0;

	for (int i = 0; i < MEMBERSHIP_NODES_MAX && id == 0; i++)
		id = atomic_exchange(&fetch_sh->joiners[i].abandoned, 0);
	return id;
}

static void
hear_of_tables(uint64_t id, Lsn from, uint64_t done, uint64_t total)
{
	Joiner *j = find(id) != NULL ? find(id) : find(0);

	if (j == NULL || from < wal_files_floor() || space_gives_way(CLAIM_JOINER) || kvstore_no_space())
		return;
	if (atomic_exchange(&j->id, id) == id && j->reported == from + done)
		return;
	j->reported = from + done;
	j->moved_ms = clock_mono_ms();
	keep(j, from, true);
	note_progress(j, total - min_u64(done, total));
}

void
joiners_hear(uint64_t id, JoinPhase phase, Lsn from, uint64_t done, uint64_t total)
{
	Joiner *j = find(id);
	Lsn kept = j != NULL ? atomic_load(&j->from) : 0;

	if (phase == JOIN_TABLES)
		hear_of_tables(id, from, done, total);
	else if (j != NULL && phase == JOIN_IN_STEP)
		forget(j);
	else if (kept != 0 && from >= kept)
		/* The member has installed the tables. */
		keep(j, from, false);
}

/* Asserts that log is kept only for members, and for each in one entry. Otherwise no report would ever release it. */
static void
assert_after_tick(const Membership *members)
{
	for (Joiner *j = fetch_sh->joiners; j < fetch_sh->joiners + MEMBERSHIP_NODES_MAX; j++) {
		KV_DEBUG_ASSERT(atomic_load(&j->id) != 0 || (atomic_load(&j->from) == 0 && !atomic_load(&j->tables)));
		KV_DEBUG_ASSERT(atomic_load(&j->id) == 0 || (membership_find(members, atomic_load(&j->id)) != NULL &&
													 find(atomic_load(&j->id)) == j));
	}
}

void
joiners_tick(const Membership *members)
{
	bool refused = space_gives_way(CLAIM_JOINER);

	if (refused)
		ask_for_sweep();
	for (Joiner *j = fetch_sh->joiners; j < fetch_sh->joiners + MEMBERSHIP_NODES_MAX; j++) {
		const Member *m = membership_find(members, atomic_load(&j->id));

		if (m == NULL) {
			abandon(j);
			forget(j);
		} else if (refused) {
			j->lacked_space = true;
			keep(j, 0, false);
		} else if (atomic_load(&j->from) != 0 && clock_mono_ms() - j->moved_ms > PATIENCE_MS) {
			elog(LOG_LEVEL_WARNING,
				 "node %s has copied nothing for an hour: no more log is kept for its copy", m->name);
			abandon(j);
		}
	}
	assert_after_tick(members);
}

bool
joiners_lacked_space(uint64_t id)
{
	const Joiner *j = find(id);

	return j != NULL && j->lacked_space;
}

Lsn
joiners_log_from(uint64_t id)
{
	const Joiner *j = find(id);

	return j != NULL ? atomic_load(&j->from) : 0;
}

bool
joiners_wants_tables(uint64_t id)
{
	const Joiner *j = find(id);

	return j != NULL && atomic_load(&j->tables) != 0;
}

Status
joiners_save(void)
{
	/* The initial value equals no list, so the first call always saves. */
	static uint8_t saved[FILE_SIZE] = { 1 };
	uint8_t rows[FILE_SIZE] = { 0 };
	size_t len = 0;
	Status st;

	for (int i = 0; i < MEMBERSHIP_NODES_MAX; i++) {
		Lsn from = atomic_load(&fetch_sh->joiners[i].from);

		if (from == 0)
			continue;
		put_u64(rows + len, atomic_load(&fetch_sh->joiners[i].id));
		put_u64(rows + len + 8, from);
		len += ROW_SIZE;
	}
	if (memcmp(rows, saved, sizeof rows) == 0)
		return ST_OK;
	st = len > 0 ? fs_replace_file(JOINERS_FILE, rows, len) : fs_unlink(JOINERS_FILE);
	if (st != ST_NOT_FOUND)
		KV_TRY(st);
	memcpy(saved, rows, sizeof rows);
	return ST_OK;
}

Status
joiners_load(void)
{
	char *rows;
	size_t len;
	Status st = fs_read_file(JOINERS_FILE, FILE_SIZE, &rows, &len);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	for (size_t i = 0; i < len / ROW_SIZE; i++) {
		const uint8_t *row = (const uint8_t *) rows + i * ROW_SIZE;

		atomic_store(&fetch_sh->joiners[i].id, get_u64(row));
		keep(&fetch_sh->joiners[i], get_u64(row + 8), true);
	}
	free(rows);
	return ST_OK;
}
