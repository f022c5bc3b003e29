/*
 * expendable.c - removes append-only files that nobody has asked for when their disk space is needed.
 *
 * With appendonly yes, kvd-redis-server keeps a whole copy of the data in Redis' append-only files, in case a backup
 * copies them. The server itself does not need that copy, so the copy must not cost it a write or a dump.
 *
 * The files are *expendable* if this data directory (the *store*) has written them by itself. They stop being so when
 * a client asks for a rewrite, or with kvd-follow-appendonly yes. Later rewrites of such files do not change that.
 *
 * The server publishes how much free space it wants, and asks for the removal when less is left
 * (port/launcher_shared.h). Expendable files are written only in the *room* above that amount. After a shortage, the
 * next attempt waits for more room, so that the launcher does not write and remove the files again and again.
 */
#include <sys/stat.h>

#include "common/integer.h"
#include "launcher.h"
#include "port/clock.h"
#include "port/fs.h"

/* This file in the data directory names the append-only files that are expendable. */
#define MARKER_EXPENDABLE "expendable"
/* A rewrite has to leave free the space that the server wants, plus that amount divided by this number. */
#define MARGIN_PART 8
#define GROWTH_PART                                                                                          \
	4 /* After a failed rewrite, the next one waits until the available space has grown by a quarter. */
#define DUMP_PER_STORE_MAX                                                                                   \
	2 /* A dump is assumed to be at most this many times as large as the data directory. */

static bool
	applies; /* The next automatic rewrite makes expendable files on the data directory's file system. */
/* True if expendable append-only files exist now. */
static bool exist;
static bool is_logged; /* The warning that there is no space for a rewrite has been logged. */
static uint64_t room_needed, shortage_ms;

/* ---- which files are expendable */

static const char *
present_name(void)
{
	return text_of("%s/%s\n", options.append_dir.text, options.append_name.text);
}

bool
expendable_is_marked(const char *store)
{
	const char *recorded;

	return marker_read(store, MARKER_EXPENDABLE, &recorded) == ST_OK && strcmp(recorded, present_name()) == 0;
}

/*
 * Returns whether a client or a directive has asked for the append-only files. Release 0.6 wrote no MARKER_EXPENDABLE,
 * but the record of leftover.c also shows that they were not asked for.
 */
static bool
was_asked_for(const char *store)
{
	Leftover leftover;

	if (append_files_are_wanted_by_directive())
		return true;
	return append_files_are_written_by(store) && !expendable_is_marked(store) &&
		   (leftover_find(&leftover) != ST_OK || leftover != LEFTOVER_OF_KEPT_STORE);
}

Status
expendable_record_rewrite(const char *store, bool is_requested)
{
	if (is_requested || was_asked_for(store))
		return marker_remove(store, MARKER_EXPENDABLE);
	return marker_write(store, MARKER_EXPENDABLE, present_name());
}

static bool
share_disk_with(const char *store)
{
	struct stat files, data;

	return (stat(options.append_dir.text, &files) == 0 || stat(".", &files) == 0) &&
		   stat(store, &data) == 0 && files.st_dev == data.st_dev;
}

void
expendable_refresh(const char *store)
{
	const void *checkpoint = text_checkpoint();

	applies = !was_asked_for(store) && share_disk_with(store);
	exist = applies && append_files_are_written_by(store);
	text_release(checkpoint);
}

bool
expendable_applies(void)
{
	return applies;
}

bool
expendable_files_exist(void)
{
	return exist;
}

/* ---- room */

uint64_t
expendable_keep_free(void)
{
	uint64_t wanted = atomic_load(&launcher->free_space_wanted);

	return applies ? wanted + wanted / MARGIN_PART : 0;
}

/*
 * Returns the bytes that a rewrite may use. If the free space is unknown, it returns UINT64_MAX, so that the rewrite is
 * tried and reports that failure.
 */
static uint64_t
present_room(void)
{
	uint64_t left;

	return fs_free_space(".", &left) == ST_OK ? left - min_u64(left, expendable_keep_free()) : UINT64_MAX;
}

/* The data may have shrunk without freeing space, so a shortage counts only for kvd-appendonly-max-age. */
bool
expendable_check_room(void)
{
	bool is_recent = (int64_t) ((clock_mono_ms() - shortage_ms) / 1000) < options.log_max_age.number;

	if (!applies || present_room() > (is_recent ? room_needed : 0))
		return true;
	if (!is_logged)
		log_line(
			"warning: the disk has too little space to write the append-only files, so kvd waits until more "
			"is free. Until then, a copy of them is no current backup");
	is_logged = true;
	atomic_store(&launcher->rewrite_has_failed, true);
	return false;
}

static void
wait_for_room(uint64_t bytes)
{
	room_needed = max_u64(room_needed, bytes + MB);
	shortage_ms = clock_mono_ms();
}

typedef struct Tree {
	const char *folder;
	uint64_t bytes;
} Tree;

/*
 * An FsListFn that adds the size of a file or folder to a Tree. The server changes files meanwhile, so the sum is an
 * estimate.
 */
static Status
add_size(void *tree, const char *name) /* NOLINT(misc-no-recursion): the store has few levels */
{
	Tree *t = tree, below = { text_of("%s/%s", t->folder, name), 0 };
	struct stat file;

	if (lstat(below.folder, &file) != 0)
		return ST_OK;
	if (S_ISDIR(file.st_mode) && fs_list(below.folder, add_size, &below) != ST_OK)
		return ST_OK;
	t->bytes += below.bytes + (uint64_t) file.st_size;
	return ST_OK;
}

bool
expendable_disk_is_short(const char *store)
{
	const void *checkpoint = text_checkpoint();
	Tree tree = { store, 0 };
	bool is_short = applies && fs_list(store, add_size, &tree) == ST_OK &&
					present_room() < DUMP_PER_STORE_MAX * tree.bytes;

	text_release(checkpoint);
	return is_short;
}

void
expendable_record_failure(const char *store)
{
	if (expendable_disk_is_short(store))
		wait_for_room(present_room() + present_room() / GROWTH_PART);
}

void
expendable_record_success(void)
{
	room_needed = 0;
	is_logged = false;
	atomic_store(&launcher->files_are_removed, false);
}

/* ---- the removal */

static bool
remove_files(const char *store, const char *purpose)
{
	const char *location = append_files_location();
	struct stat base;
	uint64_t bytes = stat(append_files_base(), &base) == 0 ? (uint64_t) base.st_size : 0;

	if (append_files_remove(store) != ST_OK) {
		log_line("cannot free the space of %s: %s", location, status_detail());
		if (fs_is_file(append_files_base()))
			return false;
	}
	log_line("warning: kvd has removed %s, which nobody had asked for, to free %llu MB for %s. The data is "
			 "safe in "
			 "%s, and the files return when there is room. To keep them always, add the directive "
			 "kvd-follow-appendonly yes",
			 location, (unsigned long long) (bytes / MB), purpose, store);
	is_logged = true;
	/* Each later rewrite needs the space twice. */
	wait_for_room(2 * bytes);
	atomic_store(&launcher->rewritten_changes, 0);
	atomic_store(&launcher->rewrite_has_failed, true);
	atomic_store(&launcher->files_are_removed, true);
	return true;
}

bool
expendable_remove(const char *store, const char *purpose)
{
	const void *checkpoint = text_checkpoint();
	bool is_removed;

	expendable_refresh(store);
	is_removed = exist && remove_files(store, purpose);
	/* Clear this even after a failure, so that the server does not wait for another attempt. */
	exist = false;
	text_release(checkpoint);
	return is_removed;
}
