/*
 * remote_download.c - local copies of a remote's objects, a few at a time.
 *
 * Backups in remote storage are read through the program rclone, which is too slow to start for each file (*object*).
 * So a reader announces the files that it will need, its *plan*.
 *
 * One run of rclone brings a batch into a temporary folder. While the reader works on one batch of its plan, the next
 * ones are on their way. Small batches stay, because a command reads the same small files several times.
 */
#include <stdio.h>

#include "common/kv_assert.h"
#include "remote_internal.h"

#define BATCHES 16
#define KEPT_BYTES                                                                                           \
	(16U << 20) /* The most bytes of finished batches that are kept, besides the current batch. */
/* This replaces the first byte of an object's name in a batch when the local copy is out of date. */
#define DROPPED '\n'

typedef struct Batch {
	unsigned number; /* The batch's sequence number, or 0 if this element of `batches` is free. */
	bool ahead;      /* The batch was started to read ahead, and none of its files has been asked for yet. */
	/* The rclone that downloads the batch. Its `object` is the remote folder that the files come from. */
	Rclone rclone;
	Buf objects; /* The names of the batch's objects, each with its NUL. */
	size_t files;
	uint64_t bytes;
	char dir[FS_PATH_MAX];
} Batch;

static Batch batches[BATCHES];
static unsigned started;
static unsigned records_missed;
static Buf plan;       /* The objects that the reader has announced, in order and each with its NUL. */
static size_t planned; /* The offset in `plan` up to which downloads have been started. */

static char *
find_name(const Buf *names, const char *object)
{
	for (size_t at = 0; at < names->len; at += strlen((char *) names->data + at) + 1)
		if (strcmp((char *) names->data + at, object) == 0)
			return (char *) names->data + at;
	return NULL;
}

static Batch *
batch_with(const char *object)
{
	for (size_t i = 0; i < BATCHES; i++)
		if (find_name(&batches[i].objects, object) != NULL)
			return &batches[i];
	return NULL;
}

static void
discard(Batch *b)
{
	program_kill(&b->rclone.program);
	if (b->dir[0] != '\0')
		/* Whatever stays is removed later with the temporary folder. */
		(void) !fs_remove_tree(b->dir);
	buf_free(&b->objects);
	*b = (Batch){ .number = 0 };
}

/* Returns an empty batch. If none is free, it discards the oldest one that is neither `current` nor reading ahead. */
static Batch *
new_batch(const Batch *current)
{
	Batch *b = NULL;

	for (size_t i = 0; i < BATCHES; i++)
		if (&batches[i] != current && !batches[i].ahead && (b == NULL || batches[i].number < b->number))
			b = &batches[i];
	if (b == NULL) /* This cannot happen, because fewer than BATCHES batches read ahead. */
		b = batches;
	discard(b);
	b->number = ++started;
	return b;
}

/* Discards finished batches other than `current`, the largest first, until they take at most KEPT_BYTES. */
static void
trim(const Batch *current)
{
	for (;;) {
		Batch *largest = NULL;
		uint64_t sum = 0;

		for (Batch *b = batches; b < batches + BATCHES; b++)
			if (b != current && !b->ahead) {
				sum += b->bytes;
				largest = largest == NULL || b->bytes > largest->bytes ? b : largest;
			}
		if (largest == NULL || sum <= KEPT_BYTES)
			return;
		discard(largest);
	}
}

static bool
is_full(const Batch *b)
{
	return b->bytes >= REMOTE_BATCH_BYTES || b->files >= REMOTE_BATCH_FILES;
}

/* Adds an object to the batch, unless the remote lacks it or another batch has it. */
static Status
add(Batch *b, const char *object)
{
	uint64_t bytes;

	if (!listing_find(object, &bytes) || batch_with(object) != NULL)
		return ST_OK;
	b->bytes += bytes;
	b->files++;
	return buf_append(&b->objects, object, strlen(object) + 1);
}

/*
 * Starts rclone to download the batch from the folder `from`. The reader of announced files (of_plan) compares its own
 * checksums, so rclone need not compute any.
 */
static Status
start(Batch *b, const char *from, bool of_plan)
{
	const char *const *checked = WORDS("copy", "--files-from-raw", "-", "--no-traverse", "--", from, b->dir);
	const char *const *unchecked =
		WORDS("copy", "--files-from-raw", "-", "--no-traverse", "--ignore-checksum", "--", from, b->dir);
	Buf list = { 0 };
	Status st = rclone_temp_path("in", b->number, b->dir);

	for (size_t at = 0; st == ST_OK && at < b->objects.len; at += strlen((char *) b->objects.data + at) + 1) {
		const char *object = (char *) b->objects.data + at, *name = object + strlen(from) + 1;

		st = buf_printf(&list, "%s\n", name);
		/* A staged object may have been renamed since the listing, so ask for both names. */
		if (st == ST_OK && listing_is_staged(object))
			st = buf_printf(&list, "%s" REMOTE_STAGED "\n", name);
	}
	if (st == ST_OK)
		st = rclone_start(&b->rclone, "read from", from, of_plan ? unchecked : checked, slice_buf(&list));
	buf_free(&list);
	if (st != ST_OK)
		discard(b);
	return st;
}

static Status
start_planned(Batch *b)
{
	while (planned < plan.len && !is_full(b)) {
		const char *object = (const char *) plan.data + planned;

		KV_TRY(add(b, object));
		planned += strlen(object) + 1;
	}
	if (b->files > 0)
		return start(b, listing_base(), true);
	discard(b);
	return ST_OK;
}

static Status
read_ahead(const Batch *current)
{
	size_t ahead = 0;

	for (size_t i = 0; i < BATCHES; i++)
		ahead += batches[i].ahead;
	for (; ahead + 1 < REMOTE_TRANSFERS && planned < plan.len; ahead++) {
		Batch *b = new_batch(current);

		KV_TRY(start_planned(b));
		b->ahead = b->number != 0;
	}
	return ST_OK;
}

/* Returns whether the object is one of the small files that describe a folder of backups: BACKUP, STATE or a set. */
static bool
is_record(const char *object)
{
	const char *name = strrchr(object, '/') + 1;

	return strcmp(name, BACKUP_RECORD) == 0 || strcmp(name, ARCHIVE_STATE) == 0 || set_is_file_name(name);
}

/*
 * Starts the download of an object that was not announced. Making a backup reads one descriptive file, but a command
 * that asks for a second one will read them all, so those are added.
 */
static Status
start_unplanned(Batch *b, const char *object)
{
	Buf all = { 0 };
	Status st = add(b, object);

	if (st == ST_OK && is_record(object) && records_missed++ > 0)
		st = listing_below(listing_base(), &all);
	for (size_t at = 0; st == ST_OK && at < all.len && !is_full(b); at += strlen((char *) all.data + at) + 1)
		if (is_record((char *) all.data + at) && strcmp((char *) all.data + at, object) > 0)
			st = add(b, (char *) all.data + at);
	buf_free(&all);
	return st == ST_OK ? start(b, listing_base(), false) : st;
}

/*
 * Waits for the batch, and writes the path of the object's copy to `local`. Returns NOT_FOUND if there is none, because
 * rclone silently skips a missing file.
 */
static Status
await(Batch *b, const char *object, char *local)
{
	Status st = b->rclone.program.pid != 0 ? rclone_wait(&b->rclone, NULL) : ST_OK;
	char staged[REMOTE_STAGED_MAX];

	if (st != ST_OK) {
		discard(b);
		return st;
	}
	snprintf(local, FS_PATH_MAX, "%.320s%.190s", b->dir, object + strlen(b->rclone.object));
	if (!fs_is_file(local) && fs_is_file(remote_staged_name(local, staged)))
		return fs_rename(staged, local);
	return fs_is_file(local) ? ST_OK
							 : status_fail(ST_NOT_FOUND, "there is no \"" STORE_REMOTE_PREFIX "%s\"", object);
}

Status
download_get(const char *object, char *local)
{
	Batch *b = batch_with(object);
	bool follows_plan = b != NULL && b->ahead;

	KV_DEBUG_ASSERT(listing_find(object, &(uint64_t){ 0 }));
	if (b == NULL) {
		const char *in_plan = find_name(&plan, object);

		follows_plan = in_plan != NULL;
		if (follows_plan)
			planned = (size_t) (in_plan - (const char *) plan.data);
		b = new_batch(NULL);
		KV_TRY(follows_plan ? start_planned(b) : start_unplanned(b, object));
	}
	b->ahead = false;
	trim(b);
	if (follows_plan)
		KV_TRY(read_ahead(b));
	return await(b, object, local);
}

Status
download_newest(const char *object, char *local)
{
	char folder[FS_PATH_MAX];
	Batch *b = new_batch(NULL);
	Status st;

	(void) store_split(object, folder);
	KV_TRY(buf_append(&b->objects, object, strlen(object) + 1));
	KV_TRY(start(b, folder, false));
	b->rclone.may_lack = true;
	st = await(b, object, local);
	/* The downloaded object may be newer than the listing, so it must not serve another reader. */
	buf_clear(&b->objects);
	return st;
}

Status
download_plan(Slice objects)
{
	for (size_t i = 0; i < BATCHES; i++)
		if (batches[i].ahead)
			discard(&batches[i]);
	planned = 0;
	return buf_set(&plan, objects);
}

void
download_drop(const char *name)
{
	for (Batch *b = batches; b < batches + BATCHES; b++)
		for (size_t at = 0; at < b->objects.len; at += strlen((char *) b->objects.data + at) + 1)
			if (remote_is_within((char *) b->objects.data + at, name))
				b->objects.data[at] = DROPPED;
}

void
download_end(bool own)
{
	for (Batch *b = batches; b < batches + BATCHES; b++) {
		if (own)
			discard(b);
		buf_free(&b->objects);
		*b = (Batch){ .number = 0 };
	}
	buf_free(&plan);
	planned = 0;
	records_missed = 0;
}
