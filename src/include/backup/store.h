/*
 * store.h - where backups are kept: a folder, or a remote of rclone.
 *
 * A path says which: "rclone:REMOTE:PATH" is a remote. The interface asks only for what an object store can do. A file
 * is written in a local workplace and handed over whole, and it is read from a local copy. For a folder, the workplace
 * and the copy are the folder itself.
 *
 * A remote remembers what it has listed, and may delay `put` and `remove` until `sync`. Once rclone has failed, every
 * call fails in the same way until store_resume(). So no caller can take an unreachable file for a missing one.
 */
#ifndef BACKUP_STORE_H
#define BACKUP_STORE_H

#include "common/bytes.h"
#include "port/fs.h"

#define STORE_REMOTE_PREFIX "rclone:"
#define STORE_HOLDER_MAX 256

/* Paths that come back have FS_PATH_MAX bytes. A missing file is NOT_FOUND, and so is a remote folder without files. */
typedef struct Store {
	/* ---- names */
	/* USAGE: this cannot be a folder of backups. */
	Status (*check_name)(const char *root);
	/* A name for the same place that stays valid when the working directory changes. */
	Status (*anchor)(const char *root, char *out, size_t size);
	void (*parent)(const char *root, char *out);

	/* ---- reading */
	Status (*list)(const char *folder, FsListFn fn, void *arg);
	Status (*size)(const char *path, uint64_t *bytes);
	/* A local file with the same name and content. It stays until the next call. */
	Status (*fetch)(const char *path, char *local);
	/* The same for a file that another process keeps replacing: nothing that is remembered is used. */
	Status (*fetch_newest)(const char *path, char *local);
	/* These paths, each with its NUL, will be fetched in this order. The caller checks their contents. */
	Status (*expect)(Slice paths);
	/* What others have changed in this folder is seen from now on. */
	Status (*refresh)(const char *folder);

	/* ---- writing */
	Status (*free_space)(const char *root, uint64_t *bytes);
	Status (*mkdir)(const char *folder);
	/* A local folder in which files for `root` are written, under the same names. */
	Status (*workplace)(const char *root, char *out);
	/* Takes a synced and closed file out of the workplace. */
	Status (*put)(const char *local, const char *path);
	/* Never waits. *ready: the next `put` will not wait either; with `all`, everything that was put has arrived. */
	Status (*poll)(bool all, bool *ready);
	/* The file of this name in the workplace gets the stored content, so that it can be continued. */
	Status (*check_out)(const char *path, const char *local);
	/* Stores that file, which is synced and closed, as it is now. */
	Status (*check_in)(const char *local, const char *path);
	/* Durable at once; readers get the old content or the new one. */
	Status (*replace)(const char *path, const void *data, size_t len);
	/* A file, or a folder with all that is in it. A missing one is no failure. */
	Status (*remove)(const char *path);
	/* All that was put or removed in this folder is durable. */
	Status (*sync)(const char *folder);
	/* Gives a folder of backups a name that is free. */
	Status (*rename)(const char *root, const char *to);

	/* ---- the folder of one backup, which counts as a whole or not at all */
	Status (*publish)(const char *local, const char *folder);
	bool (*is_published)(const char *folder);
	/* The opposite of `publish`. It is durable; `remove` takes away the rest, which is at `rest`. */
	Status (*withdraw)(const char *folder, char *rest);

	/* ---- one process at a time. folder: "" or REPO_LOG. BUSY: `holder` says which process has it. */
	Status (*lock)(const char *root, const char *folder, int *lock, char holder[STORE_HOLDER_MAX]);
	void (*unlock)(int lock);

	/* A file of the archive is ended at the first size in any case, and at the second size when a round ends. */
	uint64_t log_file_max, log_file_enough;
	/* A process that waits for a change looks no more often than this. */
	uint64_t poll_ms;
} Store;

/* A local folder that exists keeps its meaning, whatever its name. */
const Store *store_of(const char *path);
/* Has it the form REMOTE:PATH, while nothing here has the name of its first part? */
bool store_looks_remote(const char *path);

KV_CHECK Status store_list(const char *folder, FsListFn fn, void *arg);
/* As fs_open() with FS_READ, and as fs_read_file(). */
KV_CHECK Status store_open(const char *path, int *fd);
KV_CHECK Status store_read_file(const char *path, size_t max, char **out, size_t *len);

/* Receives what a person should know although nothing has failed yet. Without one, kvd's standard error does. */
typedef void (*StoreWarn)(void *arg, const char *text);
void store_warn_with(StoreWarn fn, void *arg);
/* A remote warns if the archive's round still waits for it at this monotonic time. 0: there is no round. */
void store_round_due(uint64_t ns);

/* The failure of rclone that all calls repeat. OK: there is none. */
KV_CHECK Status store_failure(void);
/* Later calls try again. */
void store_resume(void);
/* At the end of a command: stops transfers, forgets all, and removes the temporary files. */
void store_end(void);

#endif
