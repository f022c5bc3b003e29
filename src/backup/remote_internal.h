/*
 * remote_internal.h - what the files of the remote store share.
 *
 * The *remote store* keeps backups in storage such as S3, by running the program rclone. Each start of it is expensive,
 * so listings are remembered, and files travel in batches through a temporary folder.
 *
 * An *object* is named as rclone names it: "REMOTE:PATH", without our prefix and without needless slashes. All state
 * belongs to one process; a forked one starts with an empty one (rclone_is_inherited()).
 */
#ifndef BACKUP_REMOTE_INTERNAL_H
#define BACKUP_REMOTE_INTERNAL_H

#include "backup_internal.h"
#include "port/program.h"

/*
 * Up to REMOTE_TRANSFERS processes of rclone move files at once. A batch is full at one of the two limits below,
 * because starting rclone costs as much as moving several MB.
 */
#define REMOTE_TRANSFERS 4
#define REMOTE_BATCH_BYTES (32U << 20)
#define REMOTE_BATCH_FILES 256

/*
 * This ending is appended to an object's name while its new content is uploaded under a second name (remote_replace.c).
 */
#define REMOTE_STAGED ".next"
#define REMOTE_STAGED_MAX (FS_PATH_MAX + sizeof REMOTE_STAGED)

#define NO_INPUT slice_of(NULL, 0)
#define WORDS(...) ((const char *const[]) { __VA_ARGS__, NULL })

/* The exit code of rclone for a folder that does not exist. */
#define RCLONE_NO_FOLDER 3
#define RCLONE_DIR_MAX 4096
/* Options of rclone for a request that is not worth a long wait. */
#define RCLONE_BRIEFLY "--retries=1", "--low-level-retries=2", "--contimeout=10s", "--timeout=10s"

/* ---- remote_name.c */
/*
 * Returns where PATH begins in REMOTE:PATH, or NULL if the name is malformed. REMOTE may begin with a colon, and have
 * options.
 */
const char *remote_path_part(const char *object);
/*
 * Appends to `word` the object's name as an argument of rclone. The options of its remote, which may be secret, go into
 * `variables` for program_start() where that is possible.
 */
KV_CHECK Status remote_argument(const char *object, Buf *word, Buf *variables);
/*
 * Overwrites the secrets in a message of rclone with stars, including the bare values of the secret options of
 * `object`.
 */
KV_CHECK Status remote_hide_secrets(const char *object, char *message);

/* ---- rclone.c */
typedef struct Rclone {
	Program program;
	/* What rclone is doing, such as "list" or "write to", for messages. */
	const char *verb;
	char object[FS_PATH_MAX];
	/* A folder that does not exist is no failure for this run. */
	bool may_lack;
	uint64_t began_ns;
} Rclone;

/*
 * Starts rclone with `words`: the command, its options, "--", and its paths. `verb` and `object` are for messages. A
 * failure is remembered, and store_failure() returns it from then on.
 */
KV_CHECK Status rclone_start(Rclone *r, const char *verb, const char *object, const char *const *words,
							 Slice input);
/*
 * Waits for rclone, and appends its standard output to `out` unless that is NULL. A failure is remembered for
 * store_failure().
 */
KV_CHECK Status rclone_wait(Rclone *r, Buf *out);
KV_CHECK Status rclone_run(const char *verb, const char *object, const char *const *words, Slice input);
/*
 * Runs rclone even after an earlier failure, and returns whether it has succeeded. Its own failure is not remembered.
 */
bool rclone_try(const char *const *words, Slice input);
/* Starts rclone even after an earlier failure, and does not wait for it. Its own failure is not remembered. */
KV_CHECK Status rclone_launch(Program *p, const char *const *words, Slice input);
/* Returns whether any listing has found its folder, or at least its bucket. */
bool rclone_has_bucket(void);
/* Remembers the current working directory at the first call. rclone always runs there. */
KV_CHECK Status rclone_anchor(void);
/* Writes the path NAME-NUMBER in this process's temporary folder to `out`. The first call creates that folder. */
KV_CHECK Status rclone_temp_path(const char *name, unsigned number, char *out);
/*
 * Returns true at the first call in a forked child, and then clears the state that the child has inherited from its
 * parent.
 */
bool rclone_is_inherited(void);
void rclone_end(void);

/* ---- rclone_log.c */
/*
 * Returns IO_ERROR with the message "rclone HOW VERB OBJECT: " and the most telling line of rclone's `log`, or else
 * `if_silent`. It overwrites `log`.
 */
KV_CHECK Status rclone_complain(const Rclone *r, const char *how, const char *if_silent, Buf *log);
/* Appends rclone's `log` to the file that RCLONE_LOG_FILE names, if that is set. A relative name begins at `dir`. */
KV_CHECK Status rclone_keep_log(const char *dir, Slice log);

/* ---- rclone_watch.c */
/*
 * Returns whether rclone has exited, without waiting. Call it often while rclone runs, because it also warns of a store
 * that does not answer.
 */
bool rclone_has_ended(const Rclone *r);
/* Reports status_detail() as a warning, unless `st` is OK. */
void remote_warn(Status st);
void rclone_watch_end(bool own);

/* ---- remote_listing.c: a cache of the names and sizes of the objects below one folder, the base */
KV_CHECK Status listing_cover(const char *folder);
KV_CHECK Status listing_refresh(const char *folder);
const char *listing_base(void);
/*
 * Returns whether the cached listing has the object, and sets *bytes to its size. Here and below, an object that exists
 * only under its REMOTE_STAGED name counts. REQUIRES listing_cover() of its folder.
 */
bool listing_find(const char *object, uint64_t *bytes);
/* Returns whether the object exists only under its name with the ending REMOTE_STAGED. */
bool listing_is_staged(const char *object);
const char *remote_staged_name(const char *object, char out[REMOTE_STAGED_MAX]);
/* Appends the names of all objects below the folder, each with its NUL. */
KV_CHECK Status listing_below(const char *folder, Buf *objects);
/* Adds an object that this process has written to the cached listing. */
KV_CHECK Status listing_add_written(const char *object, uint64_t bytes);
/* Removes an object, or a folder with its contents, from the cached listing. */
void listing_drop(const char *name);
void listing_end(void);
/* Returns whether `object` is `name`, or lies below the folder `name`. */
bool remote_is_within(const char *object, const char *name);

/* ---- remote_download.c */
/*
 * Downloads an object unless a copy is at hand, and writes the copy's path to `local`. REQUIRES that the listing has
 * the object.
 */
KV_CHECK Status download_get(const char *object, char *local);
KV_CHECK Status download_newest(const char *object, char *local);
KV_CHECK Status download_plan(Slice objects);
/* Marks the local copies of this object, or of the objects in this folder, as out of date. */
void download_drop(const char *name);
/*
 * Forgets all downloads. With `own`, they belong to this process and not to its parent, so they are also stopped and
 * removed.
 */
void download_end(bool own);

/* ---- remote_upload.c: changes that wait for upload_sync() */
KV_CHECK Status upload_put(const char *local, const char *object);
/* Queues the removal of an object until upload_sync(). REQUIRES listing_cover() of its folder. */
KV_CHECK Status upload_remove(const char *object);
/* Queues the removal of a folder. It is removed after the queued objects, if it is empty then. */
KV_CHECK Status upload_remove_folder(const char *folder);
KV_CHECK Status upload_poll(bool all, bool *ready);
KV_CHECK Status upload_sync(void);
void upload_end(bool own);

/* ---- remote_features.c */
typedef struct RemoteFeatures {
	/* The remote overwrites an object in place, so a failed upload destroys the old content. */
	bool writes_in_place;
	bool has_buckets;
	/* The remote's files are on this machine. */
	bool is_local;
	/* The folder's path on this machine, or "" if rclone does not reveal one. */
	char local_path[FS_PATH_MAX];
} RemoteFeatures;
KV_CHECK Status remote_features(const char *folder, RemoteFeatures *out);
/*
 * Sets *lacks if the folder's bucket does not exist, so that the first upload will create it. REQUIRES listing_cover()
 * of the folder.
 */
KV_CHECK Status remote_lacks_bucket(const char *folder, bool *lacks);

/* ---- remote_sync.c: both do nothing unless the remote is on this machine */
/* Syncs the local files and folders of these objects, each with its NUL, which rclone has written or removed. */
KV_CHECK Status remote_sync(Slice objects);
/* Makes all that rclone has written to `folder` durable, by syncing all file systems. */
KV_CHECK Status remote_sync_disks(const char *folder);

/* ---- remote_replace.c */
/*
 * Uploads the file `local` as `object` now. After a failure, an object that existed has either its old content or the
 * new one.
 */
KV_CHECK Status remote_replace(const char *local, const char *object);

/* ---- remote_lock.c */
KV_CHECK Status remote_lock(const char *root, bool archive, int *lock, char holder[STORE_HOLDER_MAX]);
void remote_unlock(int lock);

#endif
