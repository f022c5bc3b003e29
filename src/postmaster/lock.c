/*
 * lock.c - one server a data directory (rule P3).
 *
 * Postmaster, and offline modes of kvd. Two parts:
 *   kvd.lock   an fcntl lock, between postmasters. Not inherited by fork, so it says nothing of children.
 *   kvd.alive  a FIFO whose read end attached children inherit: opening it for writing without waiting fails
 *              with ENXIO exactly when none of them lives any more.
 *
 * On a file system without FIFOs, such as exFAT or SMB, the children inherit a flock() of the plain file kvd.attached
 * instead. A server looks at both. Releases that know only the FIFO cannot start on such a file system.
 *
 * The FIFO goes at an orderly end: who copies all files of a stopped server one by one (`cp`, `md5sum`) would wait at
 * it for ever. That is safe because it happens under kvd.lock, and only when it has no reader: who starts next looks at
 * it with the lock alone, so it finds the same FIFO, with the children that live, or none, and none lives. After a
 * kill -9 it stays, and the next start uses it.
 *
 * Both end a moment after a kill -9, not with it: a dying postmaster gives its memory back before its lock, and its
 * children see its death only then. Whoever starts the next server at once is made to wait, not refused.
 *
 * Invariant: kvd.lock is opened once in a process and never closed while it serves.
 */
#include <stdlib.h>

#include "common/elog.h"
#include "common/process_local.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/fs.h"
#include "postmaster_internal.h"

#define LOCK_FILE "kvd.lock"
#define ALIVE_FIFO "kvd.alive"
#define ALIVE_FILE "kvd.attached"
#define HOLDER_WAIT_MS 1000   /* a server that lives is refused after this; one that dies needs milliseconds */
#define CHILDREN_WAIT_MS 5000 /* a dead postmaster's children are gone after milliseconds; more on a loaded machine */
#define POLL_MS 5

static CLIENT_STATE int lock_fd = -1;
static int alive_fd = -1;
static const char *alive_name = ALIVE_FIFO;

/* *held: the file that a child of some server holds; NULL: none does. */
static Status
find_children(const char **held)
{
	bool has;

	KV_TRY(child_fifo_has_reader(ALIVE_FIFO, &has));
	*held = ALIVE_FIFO;
	if (has)
		return ST_OK;
	KV_TRY(child_share_has_holder(ALIVE_FILE, &has));
	*held = has ? ALIVE_FILE : NULL;
	return ST_OK;
}

/* Wait a little for the children of a predecessor to notice that it is gone. */
static Status
wait_for_children(const char *shown)
{
	uint64_t deadline = clock_mono_ns() + UINT64_C(1000000) * CHILDREN_WAIT_MS;
	const char *held;

	for (;;) {
		KV_TRY(find_children(&held));
		if (held == NULL)
			return ST_OK;
		if (clock_mono_ns() >= deadline)
			return status_fail(ST_BUSY, "a process of an earlier server still uses data directory \"%s\": "
			                   "end it (fuser %s/%s names it), then start again", shown, shown, held);
		child_poll(NULL, NULL, 0, POLL_MS);
	}
}

/* Take the lock, waiting a moment for a holder that is about to end. */
static Status
take_file_lock(Status (*take)(const char *path, int *fd, pid_t *holder), const char *shown)
{
	uint64_t deadline = clock_mono_ns() + UINT64_C(1000000) * HOLDER_WAIT_MS;
	pid_t holder;
	Status st;

	while ((st = take(LOCK_FILE, &lock_fd, &holder)) == ST_BUSY && clock_mono_ns() < deadline)
		child_poll(NULL, NULL, 0, POLL_MS);
	if (st != ST_BUSY)
		return st;
	if (holder <= 0) /* fcntl(2) can name only processes that this one could see */
		return status_fail(ST_BUSY, "another server is running in data directory \"%s\": in another container, or on "
		                   "another machine", shown);
	return status_fail(ST_BUSY, "another server (process %ld) is running in data directory \"%s\"", (long) holder,
	                   shown);
}

/* Some of these file systems cannot sync a directory either. Redis and PostgreSQL run on them, too. */
static Status
do_without_fifo(void)
{
	elog(LOG_LEVEL_INFO, "using " ALIVE_FILE " instead of a FIFO: %s", status_detail());
	alive_name = ALIVE_FILE;
	KV_TRY(child_share_open(ALIVE_FILE, &alive_fd));
	if (fs_sync_dir(".") == ST_OK)
		return ST_OK;
	fs_allow_unsynced_dirs();
	KV_TRY(fs_sync_dir("."));
	elog(LOG_LEVEL_WARNING, "this file system cannot sync a directory, so a power failure may lose new files");
	return ST_OK;
}

Status
lock_take(const char *shown)
{
	KV_TRY(take_file_lock(child_lock_file, shown));
	KV_TRY(wait_for_children(shown));
	if (child_fifo_open_reader(ALIVE_FIFO, &alive_fd) != ST_OK)
		KV_TRY(do_without_fifo());
	if (atexit(lock_leave) != 0)
		elog(LOG_LEVEL_WARNING, "this server will leave %s behind when it stops, which does no harm", alive_name);
	return ST_OK;
}

Status
lock_take_to_read(const char *shown)
{
	Status st = take_file_lock(child_lock_file_to_read, shown);

	if (st == ST_NOT_FOUND) /* a copy without it */
		return ST_OK;
	KV_TRY(st);
	st = wait_for_children(shown);
	return st == ST_BUSY ? st : ST_OK; /* of a copy the FIFO may be anything */
}

void
lock_leave(void)
{
	const char *held = NULL;
	Status st;

	/* Only who holds the lock: for anybody else the next server may be looking at the FIFO by now. */
	if (lock_fd < 0 || alive_fd < 0)
		return;
	st = fs_close(alive_fd);
	alive_fd = -1;
	if (st == ST_OK)
		st = find_children(&held);
	if (st == ST_OK && held == NULL)
		st = fs_unlink(alive_name);
	if (st != ST_OK && st != ST_NOT_FOUND)
		elog(LOG_LEVEL_WARNING, "cannot remove %s now, the next server removes it: %s", alive_name, status_detail());
}

void
lock_close_in_child(bool attached)
{
	/* Closing it in a child does not touch the postmaster's lock: fcntl locks belong to a process. */
	if (lock_fd >= 0 && fs_close(lock_fd) != ST_OK)
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
	lock_fd = -1;
	if (attached)
		return;
	if (alive_fd >= 0 && fs_close(alive_fd) != ST_OK)
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
	alive_fd = -1;
}
