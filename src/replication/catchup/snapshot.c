/*
 * snapshot.c - offers this node's table files to another node that copies them.
 *
 * A replica that is far behind, or a backup, copies a consistent set of these files: a *snapshot*. Compaction must not
 * delete them meanwhile. So the *backend*, the process that serves the connection, hard-links them into a directory of
 * its own, and keeps the log that follows them.
 *
 * A backend may die without removing its directory. So the name has the backend's slot in the process table and that
 * slot's generation, from which a *sweep* can tell without a lock whether the owner lives. It removes an abandoned
 * directory, or sets it aside for a member that may resume its copy.
 *
 * A link keeps the space of a file that compaction has deleted. So a backup releases the files that it has copied, and
 * the name of its directory tells the compaction worker which value files are worth collecting again. If the disk
 * fills up nevertheless, a snapshot is given up, but only if that frees space.
 */
#include "replication/snapshot.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/elog.h"
#include "common/integer.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/fs.h"
#include "storage/space.h"
#include "storage/kvstore.h"
#include "replication/fetch.h"
#include "replication/joiners.h"

/* How often a snapshot is listed again if the log after it was recycled before it could be held. */
#define HOLD_TRIES 5

#define DIR_MAX 96
/* In a directory's name, this precedes the id below which the snapshot has released all value files. */
#define RELEASED_MARK '@'
/* While the disk is nearly full, a backend spends at most 1/MEASURE_PART of its time on measuring its snapshot. */
#define MEASURE_PART 20

/* The directory of the open snapshot, or "" if none is open. */
static char dir[DIR_MAX];
/* The member that the open snapshot is for, or 0. */
static uint64_t reader;
/* The snapshot is kept when the connection ends, so that the member can resume its copy. */
static bool lasting;
/* `lasting` is to be set once a table or a value file has been read. */
static bool may_last;
static unsigned opened;
static int file = -1;
static uint64_t file_number;
/* The numbers of the open snapshot's files in the order of its list. This is empty until the first release. */
static Uint64Array listed;
/* How many of those have been released. */
static size_t nreleased;
/* The size of a backup's snapshot, and how many of its bytes have been read. */
static TransferSum whole;
static uint64_t bytes_read;

static void
close_file(void)
{
	if (file >= 0 && fs_close(file) != ST_OK)
		/* The file was only read, so no data is lost. */
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
	file = -1;
}

static uint64_t
member_of(const char *name)
{
	const char *dot = strchr(name, '.');

	return dot != NULL ? strtoull(dot + 1, NULL, 16) : 0;
}

/*
 * Renames a snapshot's directory so that it is kept for its member to resume. Returns NOT_FOUND if a newer connection
 * has taken the directory, or if it was removed.
 */
static Status
set_aside(const char *path)
{
	char idle[DIR_MAX];

	snprintf(idle, sizeof idle, FETCH_SNAPSHOTS "/idle.%" PRIx64, member_of(path));
	return fs_rename(path, idle);
}

void
snapshot_close(void)
{
	close_file();
	if (dir[0] == '\0')
		return;
	if (!(lasting && set_aside(dir) == ST_OK) && fs_remove_dir(dir) != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot remove %s, trying again later: %s", dir, status_detail());
	dir[0] = '\0';
	lasting = may_last = false;
	buf_free(&listed.buf);
	nreleased = bytes_read = 0;
	space_claim_for_backup(0);
	kvstore_release_log();
}

static uint64_t
released_below(const char *name)
{
	const char *mark = strchr(name, RELEASED_MARK);

	return mark != NULL ? strtoull(mark + 1, NULL, 16) : 0;
}

typedef struct KeptSpace {
	const char *dir;
	uint64_t bytes;
} KeptSpace;

static Status
add_kept_space(void *arg, const char *name)
{
	KeptSpace *kept = arg;
	char link[FS_PATH_MAX], own[FS_PATH_MAX], *ending;
	uint64_t number = strtoull(name, &ending, 16);

	if (*ending != '.') /* This is the list. */
		return ST_OK;
	snprintf(link, sizeof link, "%s/%s", kept->dir, name);
	transfer_own_path(&(TransferFile){ .number = number, .file_id = number }, own, sizeof own);
	kept->bytes += fs_bytes_beyond(link, own);
	return ST_OK;
}

/* Returns true if the disk is nearly full, and this snapshot keeps enough space that writes could use. */
static bool
takes_needed_space(const char *path)
{
	KeptSpace kept = { .dir = path };

	return space_gives_way(CLAIM_BACKUP) && fs_list(path, add_kept_space, &kept) == ST_OK &&
		   space_is_freed_by(kept.bytes, released_below(path));
}

/* A sweep would find such a snapshot, too, but only after seconds in which writes are refused. */
static Status
give_way_to_writes(void)
{
	static uint64_t next_ns;
	uint64_t began_ns = clock_mono_ns();

	if (began_ns < next_ns)
		return ST_OK;
	if (!takes_needed_space(dir)) {
		next_ns = began_ns + (clock_mono_ns() - began_ns) * MEASURE_PART;
		return ST_OK;
	}
	elog(LOG_LEVEL_WARNING,
		 "the disk is nearly full, so this node gives up a backup, and frees the files that it "
		 "kept for it. Add disk space, or make the backup while clients write less");
	snapshot_close();
	return status_fail(ST_NOT_FOUND, "the snapshot was given up, because the disk is nearly full");
}

static Status
check_space(void)
{
	if (reader == 0 || !space_gives_way(CLAIM_JOINER))
		return ST_OK;
	return status_fail(ST_NO_SPACE,
					   "its disk is too short of space to keep the log and tables for this copy");
}

static Status
begin(uint64_t member)
{
	snapshot_close();
	reader = member;
	if (fetch_has_discarded())
		return status_fail(ST_STARTING,
						   "this node has discarded its data to copy the leader's: ask another node");
	KV_TRY(check_space());
	return fs_mkdir(FETCH_SNAPSHOTS);
}

static void
new_name(char name[DIR_MAX])
{
	snprintf(name, DIR_MAX, FETCH_SNAPSHOTS "/%d-%u-%u.%" PRIx64, my_slot_no,
			 atomic_load(&my_slot->generation), opened++, reader);
}

Status
snapshot_open(uint64_t member, TransferSum *out)
{
	KV_TRY(begin(member));
	for (int i = 0; i < HOLD_TRIES; i++) {
		char name[DIR_MAX];

		new_name(name);
		KV_TRY(transfer_export(name, out));
		snprintf(dir, sizeof dir, "%s", name);
		whole = *out;
		if ((member != 0 ? space_hold_log_for_copy : kvstore_lend_log)(out->flushed))
			return ST_OK;
		snapshot_close();
	}
	return status_fail(ST_BUSY, "the tables change faster than this node can list them: try again");
}

static Status
find_earlier(void *path, const char *name)
{
	if (member_of(name) == reader)
		snprintf(path, FS_PATH_MAX, FETCH_SNAPSHOTS "/%s", name);
	return ST_OK;
}

/*
 * Takes over the snapshot of this member's earlier connection by renaming its directory, since that connection's
 * backend may not have noticed its end. Returns NOT_FOUND if there is none.
 */
static Status
take_earlier(TransferSum *out)
{
	char earlier[FS_PATH_MAX] = "";
	TransferList *list;

	KV_TRY(fs_list(FETCH_SNAPSHOTS, find_earlier, earlier));
	if (earlier[0] == '\0')
		return ST_NOT_FOUND;
	new_name(dir);
	KV_TRY(fs_rename(earlier, dir));
	KV_TRY(snapshot_list(&list));
	transfer_list_sum(list, out);
	transfer_list_free(list);
	return ST_OK;
}

Status
snapshot_resume(uint64_t member, Lsn flushed, TransferSum *out)
{
	KV_TRY(begin(member));
	if (take_earlier(out) == ST_OK && out->flushed == flushed && space_hold_log_for_copy(flushed))
		lasting = true;
	else
		KV_TRY(snapshot_open(member, out));
	may_last = true;
	return ST_OK;
}

/* Tells the plan of the disk how far a backup is. It skips the files that it has, and only releases those. */
static void
note_backup_progress(uint64_t more_bytes)
{
	uint64_t released = whole.files > 0 ? whole.file_bytes / whole.files * nreleased : 0;

	bytes_read += more_bytes;
	space_claim_for_backup(whole.file_bytes - min_u64(whole.file_bytes, max_u64(bytes_read, released)));
}

static Status
read_file(uint64_t number, uint64_t offset, size_t length, Buf *out)
{
	char path[FS_PATH_MAX];
	size_t got;

	if (dir[0] == '\0')
		return status_fail(ST_NOT_FOUND, "no snapshot is open on this connection");
	KV_TRY(reader != 0 ? check_space() : give_way_to_writes());
	if (file < 0 || file_number != number) {
		close_file();
		transfer_path(dir, number, path, sizeof path);
		KV_TRY(fs_open(path, FS_READ, &file));
		file_number = number;
	}
	KV_TRY(buf_reserve(out, length));
	KV_TRY(fs_pread(file, out->data + out->len, length, offset, &got));
	out->len += got;
	if (reader == 0 && number != TRANSFER_LIST)
		note_backup_progress(got);
	return ST_OK;
}

Status
snapshot_read(uint64_t number, uint64_t offset, size_t length, Buf *out)
{
	size_t before = out->len;
	Status st = read_file(number, offset, length, out);

	if (out->len - before < length)
		/* A resumed copy would fail at the same offset. */
		lasting = may_last = false;
	/* A member without room reads only the list, over and over. Its snapshot must not keep this node's dead files. */
	lasting = lasting || (may_last && number != TRANSFER_LIST);
	return st;
}

Status
snapshot_list(TransferList **out)
{
	return transfer_list_read(dir, out);
}

static Status
read_listed(void)
{
	TransferList *list;
	TransferSum sum;
	Status st;

	KV_TRY(snapshot_list(&list));
	transfer_list_sum(list, &sum);
	st = buf_reserve(&listed.buf, sum.files * sizeof(uint64_t));
	for (uint64_t i = 0; st == ST_OK && i < sum.files; i++) {
		uint64_t number = transfer_list_file(list, i).number;

		st = buf_append(&listed.buf, &number, sizeof number);
	}
	transfer_list_free(list);
	return st;
}

/* The list has the value files after the tables, in the order of their ids. So one id tells what is still linked. */
static Status
publish_released(uint64_t below_id)
{
	const char *mark = strchr(dir, RELEASED_MARK);
	char name[DIR_MAX];

	snprintf(name, sizeof name, "%.*s%c%" PRIx64, (int) (mark != NULL ? (size_t) (mark - dir) : strlen(dir)),
			 dir, RELEASED_MARK, below_id);
	KV_TRY(fs_rename(dir, name));
	snprintf(dir, sizeof dir, "%s", name);
	return ST_OK;
}

Status
snapshot_release_through(uint64_t number)
{
	size_t last = nreleased;

	if (dir[0] == '\0' || reader != 0)
		return status_fail(ST_NOT_FOUND, "no snapshot for a backup is open on this connection");
	if (listed.buf.len == 0)
		KV_TRY(read_listed());
	while (last < ARRAY_COUNT(listed) && listed.items[last] != number)
		last++;
	if (last == ARRAY_COUNT(listed))
		return status_fail(ST_NOT_FOUND, "the snapshot has no such file");
	for (; nreleased <= last; nreleased++) {
		char path[FS_PATH_MAX];

		if (file_number == listed.items[nreleased])
			close_file();
		transfer_path(dir, listed.items[nreleased], path, sizeof path);
		KV_TRY(fs_unlink(path));
	}
	note_backup_progress(0);
	if (!transfer_is_value_file(number))
		return ST_OK;
	return publish_released(nreleased < ARRAY_COUNT(listed) ? listed.items[nreleased] : UINT64_MAX);
}

/*
 * Verifies the i-th file of the open snapshot. transfer_verify() looks for a table under the name that a receiver gives
 * it, so that name is linked first.
 */
Status
snapshot_verify(const TransferList *list, uint64_t i)
{
	TransferFile f = transfer_list_file(list, i);
	char sent[FS_PATH_MAX], fetched[FS_PATH_MAX];

	transfer_path(dir, f.number, sent, sizeof sent);
	transfer_fetched_path(dir, &f, fetched, sizeof fetched);
	if (strcmp(sent, fetched) != 0 && !fs_is_file(fetched))
		KV_TRY(fs_link(sent, fetched));
	return transfer_verify(list, i, dir, NULL, NULL);
}

Status
snapshot_check_file(uint64_t number)
{
	TransferList *list;
	TransferSum sum;
	Status st;

	if (dir[0] == '\0')
		return status_fail(ST_NOT_FOUND, "no snapshot is open on this connection");
	KV_TRY(snapshot_list(&list));
	transfer_list_sum(list, &sum);
	st = status_fail(ST_NOT_FOUND, "the snapshot has no such file");
	for (uint64_t i = nreleased; i < sum.files; i++)
		if (transfer_list_file(list, i).number == number)
			st = snapshot_verify(list, i);
	transfer_list_free(list);
	if (st == ST_CORRUPT)
		atomic_store(&nodestate()->damaged, 1);
	return st;
}

/* ---- removing abandoned snapshots */
typedef struct Sweep {
	bool at_start;
	/* A member whose snapshots are to be removed, or 0. */
	uint64_t abandoned;
	/* The names of the directories without an owner, each with its NUL. */
	Buf names;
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

static bool
must_go(const Sweep *s, const char *name)
{
	char path[FS_PATH_MAX];

	if (member_of(name) != 0 && (space_gives_way(CLAIM_JOINER) || member_of(name) == s->abandoned))
		return true;
	snprintf(path, sizeof path, FETCH_SNAPSHOTS "/%s", name);
	return !s->at_start && takes_needed_space(path);
}

static Status
collect_dead(void *arg, const char *name)
{
	Sweep *s = arg;
	char *dash;
	long slot = strtol(name, &dash, 10);

	if (!s->at_start && !must_go(s, name) && *dash == '-' &&
		is_alive((int) slot, (unsigned) strtoul(dash + 1, NULL, 10)))
		return ST_OK;
	return buf_append(&s->names, name, strlen(name) + 1);
}

static Status
remove_dead(Sweep s)
{
	Status st = fs_list(FETCH_SNAPSHOTS, collect_dead, &s);

	for (size_t at = 0; st == ST_OK && at < s.names.len;) {
		const char *name = (const char *) s.names.data + at;
		char path[FS_PATH_MAX];

		snprintf(path, sizeof path, FETCH_SNAPSHOTS "/%s", name);
		if (must_go(&s, name) || member_of(name) == 0 || !joiners_wants_tables(member_of(name)) ||
			set_aside(path) != ST_OK)
			st = fs_remove_dir(path);
		at += strlen(name) + 1;
	}
	buf_free(&s.names);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
add_links(void *arg, const char *name)
{
	CopyLinks *links = arg;
	uint64_t below = released_below(name);

	links->released_below = links->exist ? min_u64(links->released_below, below) : below;
	links->exist = true;
	return ST_OK;
}

CopyLinks
snapshot_links(void)
{
	CopyLinks links = { .exist = false };

	/* The folder is missing until the first copy. snapshot_sweep() reports any other failure to list it. */
	return fs_list(FETCH_SNAPSHOTS, add_links, &links) == ST_OK ? links : (CopyLinks){ .exist = false };
}

Status
snapshot_sweep(void)
{
	Sweep s = { .at_start = false };

	do {
		s.abandoned = joiners_take_abandoned();
		KV_TRY(remove_dead(s));
	} while (s.abandoned != 0);
	return ST_OK;
}

Status
snapshot_sweep_at_start(void)
{
	return remove_dead((Sweep){ .at_start = true });
}
