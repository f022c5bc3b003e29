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

/*
 * The operations of a backup store: a local folder, or a remote of rclone. Buffers that receive a path have
 * FS_PATH_MAX bytes. A missing file gives NOT_FOUND, and so does a remote folder without files.
 */
typedef struct Store {
	/* ---- names */
	/* Returns USAGE if `root` cannot name a folder of backups. */
	Status (*check_name)(const char *root);
	/* Writes to `out` a name for `root` that stays valid when the working directory changes. */
	Status (*anchor)(const char *root, char *out, size_t size);
	void (*parent)(const char *root, char *out);

	/* ---- reading */
	Status (*list)(const char *folder, FsListFn fn, void *arg);
	Status (*size)(const char *path, uint64_t *bytes);
	/*
	 * Writes to `local` the path of a local file with the name and content of `path`. That file stays until the next
	 * call.
	 */
	Status (*fetch)(const char *path, char *local);
	/* Works like `fetch`, but uses no cached listing or copy. It is for a file that another process keeps replacing. */
	Status (*fetch_newest)(const char *path, char *local);
	/*
	 * Announces that these paths, each with its NUL, will be fetched in this order. The caller has to check their
	 * contents.
	 */
	Status (*expect)(Slice paths);
	/* Drops what is cached about this folder, so that changes by other processes become visible. */
	Status (*refresh)(const char *folder);

	/* ---- writing */
	Status (*free_space)(const char *root, uint64_t *bytes);
	Status (*mkdir)(const char *folder);
	/* Writes to `out` the local folder in which files for `root` are prepared, under the same names. */
	Status (*work_folder)(const char *root, char *out);
	/* Moves the local file, which is synced and closed, to `path`. A remote may delay that until `sync`. */
	Status (*put)(const char *local, const char *path);
	/*
	 * Sets *ready if the next `put` will not block, or with `all`, if all files that were put have arrived. It never
	 * waits.
	 */
	Status (*poll)(bool all, bool *ready);
	/* Gives the local working file `local` the stored content of `path`, so that the caller can append to it. */
	Status (*check_out)(const char *path, const char *local);
	/*
	 * Stores the current content of the local working file, which is synced and closed, as `path`. The local file
	 * stays.
	 */
	Status (*check_in)(const char *local, const char *path);
	/* Replaces the file `path` durably. Readers get either the old content or the new one. */
	Status (*replace)(const char *path, const void *data, size_t len);
	/* Removes a file, or a folder with all its contents. A missing one is no failure. */
	Status (*remove)(const char *path);
	/* Makes all earlier calls of `put` and `remove` in this folder durable. */
	Status (*sync)(const char *folder);
	/* Renames a whole folder of backups to `to`, which must not exist. */
	Status (*rename)(const char *root, const char *to);

	/* ---- the folder of one backup, which counts as a whole or not at all */
	Status (*publish)(const char *local, const char *folder);
	bool (*is_published)(const char *folder);
	/*
	 * The opposite of `publish`: it durably makes the folder stop counting as a backup. Its files are then at the path
	 * `rest`, for `remove`.
	 */
	Status (*withdraw)(const char *folder, char *rest);

	/*
	 * ---- locks. `folder` is "" for backups, or REPO_LOG for the archive. With BUSY, `holder` describes the process
	 * that has the lock.
	 */
	Status (*lock)(const char *root, const char *folder, int *lock, char holder[STORE_HOLDER_MAX]);
	void (*unlock)(int lock);

	/*
	 * The archive begins a new file as soon as the current one has log_file_max bytes, or after a fetch if it has
	 * log_file_enough.
	 */
	uint64_t log_file_max, log_file_enough;
	/* A process that waits for a change in the store checks at most once in this many milliseconds. */
	uint64_t poll_ms;
} Store;

/*
 * Returns the remote store for a path that begins with "rclone:", unless a local folder has that name, and otherwise
 * the local store.
 */
const Store *store_of(const char *path);
/* Returns whether the first component of `path` has a colon, as in REMOTE:PATH, and is not a local folder. */
bool store_looks_remote(const char *path);

KV_CHECK Status store_list(const char *folder, FsListFn fn, void *arg);
/* These two fetch a file from its store, and then work like fs_open() with FS_READ and like fs_read_file(). */
KV_CHECK Status store_open(const char *path, int *fd);
KV_CHECK Status store_read_file(const char *path, size_t max, char **out, size_t *len);

/* A callback for warnings about a store, such as a slow remote. Without one, they go to standard error. */
typedef void (*StoreWarn)(void *arg, const char *text);
void store_warn_with(StoreWarn fn, void *arg);
/*
 * Makes the remote store warn if the archive is still waiting for it at the monotonic time `ns`. A value of 0 turns
 * that off.
 */
void store_round_due(uint64_t ns);

/* Returns the failure of rclone that all calls to a remote now repeat, or OK if there is none. */
KV_CHECK Status store_failure(void);
/* Forgets the failure of rclone, so that later calls try the remote again. */
void store_resume(void);
/*
 * Stops the transfers to and from a remote, drops its caches, and removes the temporary files. Call it at the end of a
 * command.
 */
void store_end(void);

#endif
