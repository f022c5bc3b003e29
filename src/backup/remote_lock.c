/*
 * remote_lock.c - a lock on a folder of backups in remote storage, which has no locks (doc/dev/formats-backup.md).
 *
 * Two writers would harm each other: an expiry could delete files that a new backup needs. So a process writes a lock
 * file (*object*) with its own name through rclone, and then lists the folder. It gives way if it sees another valid
 * one. Of two processes at least one sees the other. Backups and the archiving of the log have separate locks.
 *
 * A watchdog process, the *keeper*, renews the object, and removes it when its owner ends or is killed. If that fails,
 * as after a power cut, the lock lapses after five minutes.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "port/child.h"
#include "port/clock.h"
#include "port/keeper.h"
#include "remote_internal.h"

#define RENEW_MS 60000
#define VALID_MS 300000
#define TEXT_MAX 128

static Keeper keepers[2]; /* The watchdogs of the lock for backups, and of the lock for the archive. */

static Slice
describe_holder(char text[TEXT_MAX])
{
	char host[64];

	keeper_host(host, sizeof host);
	snprintf(text, TEXT_MAX, "%" PRIu64 "\t%s\n", clock_wall_ms(), host);
	return slice_str(text);
}

static void
renew(const void *object)
{
	char text[TEXT_MAX];

	/* If this fails, the next renewal tries again. */
	(void) rclone_try(WORDS("rcat", RCLONE_BRIEFLY, "--", object), describe_holder(text));
}

/*
 * Deletes a lock object. It does not wait long for a remote that does not answer, because a lock that stays lapses by
 * itself.
 */
static void
release(const void *object)
{
	(void) rclone_try(WORDS("deletefile", RCLONE_BRIEFLY, "--", object), slice_of(NULL, 0));
}

/*
 * Checks a lock object that has no plausible time in it, such as an empty one, by the store's own modification time.
 * Returns BUSY if it is recent, and otherwise removes it.
 */
static Status
check_undated(const char *object, long pid, char holder[STORE_HOLDER_MAX])
{
	char folder[FS_PATH_MAX], age[32], line[FS_PATH_MAX];
	const char *name = store_split(object, folder);
	Buf old = { 0 };
	Rclone r;
	Status st;

	snprintf(age, sizeof age, "--min-age=%dms", VALID_MS);
	snprintf(line, sizeof line, "%s\n", name);
	KV_TRY(rclone_start(&r, "list", folder, WORDS("lsf", "--files-only", age, "--", folder), NO_INPUT));
	st = rclone_wait(&r, &old);
	if (st == ST_OK)
		st = buf_append(&old, "", 1);
	if (st == ST_OK && strstr((const char *) old.data, line) == NULL)
		st = ST_BUSY;
	buf_free(&old);
	snprintf(holder, STORE_HOLDER_MAX, "process %ld (if it is gone, wait %d s, or remove %.60s)", pid,
			 VALID_MS / 1000, name);
	if (st == ST_OK)
		release(object);
	return st;
}

/*
 * Returns BUSY if the process of this lock object may still be running, and otherwise removes the object. `rest` is the
 * end of its name, MACHINE-PID.
 */
static Status
check_other(const char *object, const char *rest, char holder[STORE_HOLDER_MAX])
{
	char local[FS_PATH_MAX], *text, *end;
	unsigned long machine = strtoul(rest, &end, 16);
	long pid = *end == '-' ? strtol(end + 1, NULL, 10) : 0;
	uint64_t bytes, renewed, now = clock_wall_ms();
	size_t len;
	Status st;

	if (machine == keeper_machine() && keeper_owner_is_gone((pid_t) pid)) {
		release(object);
		return ST_OK;
	}
	st = download_newest(object, local);
	if (st == ST_NOT_FOUND)
		return ST_OK;
	KV_TRY(st);
	KV_TRY(store_folder.size(local, &bytes));
	if (bytes >= TEXT_MAX)
		return check_undated(object, pid, holder);
	KV_TRY(fs_read_file(local, TEXT_MAX, &text, &len));
	renewed = strtoull(text, &end, 10);
	if (*end != '\t' || renewed > now + VALID_MS) {
		st = check_undated(object, pid, holder);
	} else if (now < renewed || now - renewed < VALID_MS) {
		snprintf(holder, STORE_HOLDER_MAX,
				 "process %ld on %.*s (if it is gone, its lock lapses in %" PRIu64 " s)", pid,
				 (int) strcspn(end + 1, "\n"), end + 1, (renewed + VALID_MS - now) / 1000 + 1);
		st = ST_BUSY;
	} else {
		release(object);
	}
	free(text);
	return st;
}

static Status
check_others(const char *root, const char *kind, const char *own, char holder[STORE_HOLDER_MAX])
{
	Buf all = { 0 };
	Status st = listing_refresh(root);

	download_drop(root);
	if (st == ST_OK)
		st = listing_below(root, &all);
	for (size_t at = 0; st == ST_OK && at < all.len; at += strlen((char *) all.data + at) + 1) {
		const char *object = (const char *) all.data + at;

		/* Some remotes have a temporary name, with a dot, for an object that is being written. */
		if (strncmp(object, kind, strlen(kind)) == 0 && strcmp(object, own) != 0 &&
			strchr(object + strlen(kind), '.') == NULL)
			st = check_other(object, object + strlen(kind), holder);
	}
	buf_free(&all);
	return st;
}

Status
remote_lock(const char *root, bool archive, int *lock, char holder[STORE_HOLDER_MAX])
{
	char kind[FS_PATH_MAX], own[FS_PATH_MAX], text[TEXT_MAX], why[STATUS_DETAIL_MAX];
	Status st;

	snprintf(kind, sizeof kind, "%.400s/.lock-%s-", root, archive ? "archive" : "backup");
	snprintf(own, sizeof own, "%.440s%08" PRIx32 "-%ld", kind, keeper_machine(), (long) child_self());
	KV_TRY(rclone_run("write to", root, WORDS("rcat", "--", own), describe_holder(text)));
	st = keeper_start(&keepers[archive], &(KeeperWork){ renew, RENEW_MS, release, own });
	/*
	 * BUSY here says that no process could be started. Callers would take it to mean that another process has the lock.
	 */
	if (st == ST_BUSY)
		return ST_IO_ERROR;
	if (st == ST_OK)
		st = check_others(root, kind, own, holder);
	if (st == ST_OK) {
		*lock = archive;
		return ST_OK;
	}
	snprintf(why, sizeof why, "%s", status_detail());
	keeper_end(&keepers[archive]);
	return status_fail(st, "%s", why);
}

void
remote_unlock(int lock)
{
	keeper_end(&keepers[lock]);
}
