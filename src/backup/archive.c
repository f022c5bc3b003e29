/*
 * archive.c - appends a running node's new log to the archive.
 *
 * The *archive* is a copy of the log after a backup, by which any later point in time can be restored
 * (backup/archive.h).
 *
 * The archiving process may be killed in the middle of a record. So after each sync it notes the synced position in the
 * file STATE. The next run demands intact log below that position, and fetches the rest again. The log file is closed
 * before STATE is written, because mounts of object stores upload a file only then. The *store*, a local folder or
 * remote storage, sets the size at which the next file begins.
 */
#include "backup/archive.h"

#include "backup_internal.h"
#include "port/clock.h"
#include "port/net.h"

#define WAIT_MS 10000 /* How long to wait for a follower to get the log that the leader has. */

/* Syncs and closes the archive's newest file, and stores it if it has grown. */
static Status
store_file(Archive *a)
{
	char local[FS_PATH_MAX], path[FS_PATH_MAX];

	if (a->log.bytes == a->synced)
		return log_writer_close(&a->log);
	archive_file_path(&a->work, a->file, local);
	archive_file_path(a->repo, a->file, path);
	KV_TRY(log_writer_sync(&a->log));
	KV_TRY(log_writer_close(&a->log));
	KV_TRY(a->repo->store->check_in(local, path));
	a->synced = a->log.bytes;
	return ST_OK;
}

static Status
begin_file(Archive *a, const uint8_t cluster_id[16], const LogPoint *from)
{
	char path[FS_PATH_MAX];

	archive_file_path(&a->work, from->at, path);
	KV_TRY(log_writer_begin(&a->log, path, cluster_id, from));
	a->file = from->at;
	a->synced = 0;
	KV_TRY(store_file(a));
	repo_path(a->repo, REPO_LOG, "", path);
	return a->repo->store->sync(path);
}

/*
 * Reopens the newest file for appending, at the position that STATE records as synced, or without STATE after its last
 * whole record. Later bytes are fetched again, because after a failed sync they may be only in the page cache, and the
 * next sync would report success.
 */
static Status
go_on(Archive *a, const ArchiveIndex *x)
{
	char path[FS_PATH_MAX], local[FS_PATH_MAX];
	LogFile f;
	Status st;

	a->file = x->files[x->n - 1].from;
	archive_file_path(a->repo, a->file, path);
	archive_file_path(&a->work, a->file, local);
	KV_TRY(log_file_read(path, &f));
	st = log_file_pass(&f, x->synced == 0 ? WAL_LSN_MAX : x->synced, 0);
	if (st == ST_OK)
		st = f.now.at < x->synced ? status_fail(ST_CORRUPT, "\"%s\" is damaged at log position %llu", path,
												(unsigned long long) f.now.at)
								  : a->repo->store->check_out(path, local);
	if (st == ST_OK)
		st = log_writer_go_on(&a->log, local, &f);
	log_file_end(&f);
	return st;
}

/*
 * Positions the writer at the end of the archive. With `again`, or without an archive, it begins a file at the end of
 * the newest backup.
 */
static Status
find_end(Archive *a, const Backup *newest, bool again)
{
	ArchiveIndex x;
	Status st = archive_index(a->repo, &x);

	a->until_ms = again || x.n == 0 ? newest->began_ms : x.until_ms;
	if (st == ST_OK && !again && x.n > 0)
		st = archive_check_whole(a->repo, &x, newest->end);
	if (st == ST_OK)
		st = again || x.n == 0 ? begin_file(a, newest->control.cluster_id,
											&(LogPoint){ newest->end, newest->end_term, newest->end_time })
							   : go_on(a, &x);
	archive_index_free(&x);
	return st;
}

static Status
open_locked(Archive *a, bool again)
{
	Backup b;
	Status st = repo_find(a->repo, NULL, &b);

	if (st == ST_OK)
		st = wal_offline(&b.control);
	if (st == ST_OK)
		st = find_end(a, &b, again);
	backup_free(&b);
	return st;
}

static Status
take_lock(const Repo *r, int *lock)
{
	char path[FS_PATH_MAX], holder[STORE_HOLDER_MAX];
	Status st;

	fs_allow_unsynced_dirs();
	repo_path(r, REPO_LOG, "", path);
	KV_TRY(r->store->mkdir(path));
	KV_TRY(r->store->sync(r->root));
	st = r->store->lock(r->root, REPO_LOG, lock, holder);
	if (st == ST_BUSY)
		return status_fail(st, "%s archives into \"%s\" already", holder, r->root);
	return st;
}

Status
archive_check_idle(const Repo *r)
{
	int lock;

	KV_TRY(take_lock(r, &lock));
	r->store->unlock(lock);
	return ST_OK;
}

Status
archive_open(Archive *a, const Repo *r, bool again)
{
	Status st;

	*a = (Archive){ .repo = r, .lock = -1, .log.fd = -1 };
	KV_TRY(repo_work_folder(r, &a->work));
	KV_TRY(take_lock(r, &a->lock));
	st = open_locked(a, again);
	if (st != ST_OK)
		archive_close(a);
	return st;
}

/* Stores the newest file and writes STATE. If the file has at least `enough` bytes, it then begins the next one. */
static Status
sync_all(Archive *a, uint64_t enough)
{
	LogPoint end = a->log.now;
	char local[FS_PATH_MAX];
	uint8_t cluster[16];

	KV_TRY(store_file(a));
	KV_TRY(archive_write_state(a->repo, a->log.cluster_id, end.at, a->until_ms));
	if (a->log.bytes < enough)
		return ST_OK;
	archive_file_path(&a->work, a->file, local);
	if (strcmp(a->work.root, a->repo->root) != 0)
		KV_TRY(fs_unlink(local));
	memcpy(cluster, a->log.cluster_id, sizeof cluster);
	return begin_file(a, cluster, &end);
}

static Status
open_file(Archive *a)
{
	char path[FS_PATH_MAX];

	if (a->log.fd >= 0)
		return ST_OK;
	archive_file_path(&a->work, a->file, path);
	return fs_open(path, FS_WRITE, &a->log.fd);
}

/*
 * Fetches one piece of log, and sets *more if the caller should fetch again. Until give_up_ns it tolerates
 * CONDITION_FAILED, which means that this node has less log than one that was read before.
 */
static Status
fetch_some(Archive *a, FetchClient *c, uint64_t give_up_ns, bool *more)
{
	NetPoll none = { .fd = -1 };
	uint64_t max = a->repo->store->log_file_max;
	Status st;

	*more = true;
	if (a->log.bytes >= max) /* The file could not be stored last time, and must not grow further. */
		return sync_all(a, max);
	st = log_writer_fetch(&a->log, c, more);
	if (st == ST_OK && (*more || a->log.bytes >= max))
		return a->log.bytes >= max ? sync_all(a, max) : ST_OK;
	if (st != ST_OK && (st != ST_CONDITION_FAILED || clock_mono_ns() > give_up_ns))
		return st;
	if (st == ST_CONDITION_FAILED)
		net_poll(&none, 1, clock_mono_ns() + 50000000);
	*more = st != ST_OK;
	return ST_OK;
}

Status
archive_fetch(Archive *a, FetchClient *c, Lsn at_least, uint64_t until_ms)
{
	uint64_t give_up = clock_mono_ns() + WAIT_MS * UINT64_C(1000000);
	NetPoll none = { .fd = -1 };
	bool more = true;

	while (more || a->log.now.at < at_least) {
		if (!more)
			net_poll(&none, 1, clock_mono_ns() + 20000000);
		if (!more && clock_mono_ns() > give_up)
			return status_fail(ST_TIMEOUT, "this node does not get the newest writes");
		KV_TRY(open_file(a));
		KV_TRY(fetch_some(a, c, give_up, &more));
	}
	/* Accept the time even if it is earlier than before, which means that the clock was set back. */
	a->until_ms = until_ms;
	return sync_all(a, a->repo->store->log_file_enough);
}

void
archive_close(Archive *a)
{
	if (log_writer_close(&a->log) != ST_OK)
		/* A failure is ignored, because everything that counts was synced earlier. */
		(void) status_detail();
	if (a->lock >= 0)
		a->repo->store->unlock(a->lock);
	a->lock = -1;
}
