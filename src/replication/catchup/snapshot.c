/*
 * snapshot.c - our tables as another node reads them.
 *
 * Backends; each has its own directory, whose name says whose it is, so no locks. Sweeping looks at the
 * slots: a directory of a slot that is not live in that generation is nobody's.
 */
#include "replication/snapshot.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/elog.h"
#include "ipc/procslot.h"
#include "port/fs.h"
#include "storage/kvstore.h"

#define HOLD_TRIES 5 /* log retired between the list and our hold on it: take a newer list */

static char dir[64]; /* "": nothing open */
static unsigned opened;
static int file = -1;
static uint64_t file_number;

static void
close_file(void)
{
	if (file >= 0 && fs_close(file) != ST_OK)
		elog(LOG_LEVEL_WARNING, "%s", status_detail()); /* only read through it */
	file = -1;
}

void
snapshot_close(void)
{
	close_file();
	if (dir[0] == '\0')
		return;
	if (fs_remove_dir(dir) != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot remove %s, trying again later: %s", dir, status_detail());
	dir[0] = '\0';
	kvstore_release_log();
}

Status
snapshot_open(bool member, TransferSum *out)
{
	snapshot_close();
	KV_TRY(fs_mkdir(FETCH_SNAPSHOTS));
	for (int i = 0; i < HOLD_TRIES; i++) {
		char name[sizeof dir];

		snprintf(name, sizeof name, FETCH_SNAPSHOTS "/%d-%u-%u", my_slot_no,
				 atomic_load(&my_slot->generation), opened++);
		KV_TRY(transfer_export(name, out));
		snprintf(dir, sizeof dir, "%s", name);
		if ((member ? kvstore_hold_log : kvstore_lend_log)(out->flushed))
			return ST_OK;
		snapshot_close();
	}
	return status_fail(ST_BUSY, "the tables change faster than this node can list them: try again");
}

Status
snapshot_read(uint64_t number, uint64_t offset, size_t length, Buf *out)
{
	char path[FS_PATH_MAX];
	size_t got;
	Status st;

	if (dir[0] == '\0')
		return status_fail(ST_NOT_FOUND, "no snapshot is open on this connection");
	if (file < 0 || file_number != number) {
		close_file();
		transfer_path(dir, number, path, sizeof path);
		KV_TRY(fs_open(path, FS_READ, &file));
		file_number = number;
	}
	KV_TRY(buf_reserve(out, length));
	st = fs_pread(file, out->data + out->len, length, offset, &got);
	if (st == ST_OK)
		out->len += got;
	return st;
}

Status
snapshot_list(TransferList **out)
{
	return transfer_list_read(dir, out);
}

/* The check looks for a table under the name that a receiver gives it. */
Status
snapshot_verify(const TransferList *list, uint64_t i)
{
	TransferFile f = transfer_list_file(list, i);
	char sent[FS_PATH_MAX], fetched[FS_PATH_MAX];

	transfer_path(dir, f.number, sent, sizeof sent);
	transfer_fetched_path(dir, &f, fetched, sizeof fetched);
	if (strcmp(sent, fetched) != 0)
		KV_TRY(fs_link(sent, fetched));
	return transfer_verify(list, i, dir, NULL, NULL);
}

/* ---- house-keeping */
typedef struct Sweep {
	bool all;
	Buf names; /* NUL-terminated, one after another */
} Sweep;

static bool
is_alive(int slot, unsigned generation)
{
	ProcSlot *s;

	if (slot < 0 || slot >= procslot_count())
		return false;
	s = procslot_get(slot);
	return atomic_load(&s->state) == PROC_LIVE && atomic_load(&s->generation) == generation;
}

static Status
note_dead(void *arg, const char *name)
{
	Sweep *s = arg;
	char *dash;
	long slot = strtol(name, &dash, 10);

	if (!s->all && *dash == '-' && is_alive((int) slot, (unsigned) strtoul(dash + 1, NULL, 10)))
		return ST_OK;
	return buf_append(&s->names, name, strlen(name) + 1);
}

static Status
remove_dead(bool all)
{
	Sweep s = { .all = all };
	Status st = fs_list(FETCH_SNAPSHOTS, note_dead, &s);

	for (size_t at = 0; st == ST_OK && at < s.names.len;) {
		const char *name = (const char *) s.names.data + at;
		char path[FS_PATH_MAX];

		snprintf(path, sizeof path, FETCH_SNAPSHOTS "/%s", name);
		st = fs_remove_dir(path);
		at += strlen(name) + 1;
	}
	buf_free(&s.names);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
snapshot_sweep(void)
{
	return remove_dead(kvstore_no_space());
}

Status
snapshot_remove_all(void)
{
	return remove_dead(true);
}
