/*
 * remote_upload.c - writes and removes a remote's objects in batches.
 *
 * Backups reach remote storage (a *remote*) through the program rclone, which is too slow to start for each file
 * (*object*). So files gather in a temporary folder, which rclone moves to the remote while the next one fills. Nothing
 * is certain to be stored or removed before upload_sync().
 *
 * rclone gets whole files instead of a pipe. So it can retry, and cannot take the death of this process for the end of
 * a file.
 */
#include <stdio.h>

#include "remote_internal.h"

#include "common/kv_assert.h"

typedef struct Upload {
	char dir[FS_PATH_MAX]; /* The temporary folder with the batch's files, or "" if there is none. */
	char to[FS_PATH_MAX];
	size_t files;
	uint64_t bytes;
	Rclone rclone;
} Upload;

static Upload filling, moving[REMOTE_TRANSFERS];
static unsigned made;
static Buf
	doomed; /* The objects that wait for their removal, one to a line, with names relative to `doomed_in`. */
static char doomed_in[FS_PATH_MAX];
static Buf
	unsynced; /* The objects that were written or removed since the last upload_sync(), each with its NUL. */
static Buf emptied; /* The folders to remove if they are empty, each with its NUL. */

static void
discard(Upload *u)
{
	program_kill(&u->rclone.program);
	if (u->dir[0] != '\0')
		/* Whatever stays is removed later with the temporary folder. */
		(void) !fs_remove_tree(u->dir);
	*u = (Upload){ .files = 0 };
}

static Status
finish(Upload *u)
{
	if (u->rclone.program.pid != 0)
		KV_TRY(rclone_wait(&u->rclone, NULL));
	discard(u);
	return ST_OK;
}

/*
 * Starts the upload of the batch that is being filled. An existing object of the same size and time may be damaged, so
 * it is always replaced.
 */
static Status
send_filled(void)
{
	Upload *u = moving;

	if (filling.files == 0)
		return ST_OK;
	while (u->rclone.program.pid != 0 && u + 1 < moving + REMOTE_TRANSFERS)
		u++;
	KV_TRY(finish(u));
	*u = filling;
	filling = (Upload){ .files = 0 };
	return rclone_start(
		&u->rclone, "write to", u->to,
		WORDS("move", "--ignore-times", "--ignore-existing=false", "--no-traverse", "--", u->dir, u->to),
		slice_of(NULL, 0));
}

Status
upload_put(const char *local, const char *object)
{
	char folder[FS_PATH_MAX], path[FS_PATH_MAX];
	const char *name = store_split(object, folder);
	uint64_t bytes;

	if (strcmp(folder, filling.to) != 0)
		KV_TRY(send_filled());
	if (filling.files == 0) {
		KV_TRY(rclone_temp_path("out", ++made, filling.dir));
		KV_TRY(fs_mkdir(filling.dir));
		memcpy(filling.to, folder, sizeof folder);
	}
	snprintf(path, sizeof path, "%.400s/%.100s", filling.dir, name);
	KV_TRY(store_folder.size(local, &bytes));
	KV_TRY(fs_rename(local, path));
	KV_TRY(buf_append(&unsynced, object, strlen(object) + 1));
	filling.files++;
	filling.bytes += bytes;
	return filling.bytes >= REMOTE_BATCH_BYTES || filling.files >= REMOTE_BATCH_FILES ? send_filled() : ST_OK;
}

Status
upload_poll(bool all, bool *ready)
{
	size_t running = 0;

	for (Upload *u = moving; u < moving + REMOTE_TRANSFERS; u++) {
		if (u->rclone.program.pid != 0 && rclone_has_ended(&u->rclone))
			KV_TRY(finish(u));
		running += u->rclone.program.pid != 0;
	}
	*ready = all ? running == 0 && filling.files == 0 : running < REMOTE_TRANSFERS;
	return all && running < REMOTE_TRANSFERS ? send_filled() : ST_OK;
}

static Status
remove_doomed(void)
{
	Status st = ST_OK;

	if (doomed.len > 0)
		st = rclone_run("remove files from", doomed_in,
						WORDS("delete", "--files-from-raw", "-", "--", doomed_in), slice_buf(&doomed));
	/* Most stores have no folders, and one that stays empty does the remote no harm. So this may fail. */
	for (size_t at = 0; st == ST_OK && at < emptied.len; at += strlen((char *) emptied.data + at) + 1)
		(void) rclone_try(WORDS("rmdirs", "--", (char *) emptied.data + at), slice_of(NULL, 0));
	buf_free(&doomed);
	buf_free(&emptied);
	return st;
}

Status
upload_remove(const char *object)
{
	KV_DEBUG_ASSERT(listing_base()[0] != '\0' && remote_is_within(object, listing_base()));
	if (strcmp(doomed_in, listing_base()) != 0)
		KV_TRY(remove_doomed());
	snprintf(doomed_in, sizeof doomed_in, "%s", listing_base());
	KV_TRY(buf_append(&unsynced, object, strlen(object) + 1));
	return buf_printf(&doomed, "%s\n", object + strlen(doomed_in) + 1);
}

Status
upload_remove_folder(const char *folder)
{
	return buf_append(&emptied, folder, strlen(folder) + 1);
}

Status
upload_sync(void)
{
	KV_TRY(send_filled());
	for (size_t i = 0; i < REMOTE_TRANSFERS; i++)
		KV_TRY(finish(&moving[i]));
	KV_TRY(remove_doomed());
	KV_TRY(remote_sync(slice_buf(&unsynced)));
	buf_free(&unsynced);
	return ST_OK;
}

void
upload_end(bool own)
{
	for (size_t i = 0; own && i < REMOTE_TRANSFERS; i++)
		discard(&moving[i]);
	if (own)
		discard(&filling);
	memset(moving, 0, sizeof moving);
	buf_free(&unsynced);
	filling = (Upload){ .files = 0 };
	buf_free(&doomed);
	buf_free(&emptied);
}
