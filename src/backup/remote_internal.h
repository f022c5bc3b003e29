/*
 * remote_internal.h - what the files of the remote store share.
 *
 * The *remote store* keeps backups in storage such as S3, by running the program rclone. Each start of it is expensive,
 * so listings are remembered, and files travel in batches through a temporary folder.
 *
 * An *object* is named as rclone names it: "REMOTE:PATH", without our prefix and without needless slashes. All state
 * belongs to one process; a forked one begins anew (rclone_is_inherited()).
 */
#ifndef BACKUP_REMOTE_INTERNAL_H
#define BACKUP_REMOTE_INTERNAL_H

#include "backup_internal.h"
#include "port/program.h"

/* So many rclones move files at once, each at least so many bytes: starting one costs as much as several MB. */
#define REMOTE_TRANSFERS 4
#define REMOTE_BATCH_BYTES (32U << 20)
#define REMOTE_BATCH_FILES 256

/* Follows the name of an object while its new content is staged (remote_replace.c). */
#define REMOTE_STAGED ".next"
#define REMOTE_STAGED_MAX (FS_PATH_MAX + sizeof REMOTE_STAGED)

#define NO_INPUT slice_of(NULL, 0)
#define WORDS(...) ((const char *const[]){ __VA_ARGS__, NULL })

#define RCLONE_NO_FOLDER 3 /* an exit code */
#define RCLONE_DIR_MAX 4096
/* Options for a question that is not worth a long wait. */
#define RCLONE_BRIEFLY "--retries=1", "--low-level-retries=2", "--contimeout=10s", "--timeout=10s"

/* ---- remote_name.c */
/* Where PATH begins in REMOTE:PATH. REMOTE may begin with a colon, and have options. NULL: it is malformed. */
const char *remote_path_part(const char *object);
/* Appends the object as rclone's argument, and the variables for program_start() that replace its options. */
KV_CHECK Status remote_argument(const char *object, Buf *word, Buf *variables);
/* For a message of rclone, which may quote the value of an option by itself. */
KV_CHECK Status remote_hide_secrets(const char *object, char *message);

/* ---- rclone.c */
typedef struct Rclone {
	Program program;
	const char *verb; /* for messages: "list", "write to" */
	char object[FS_PATH_MAX];
	bool may_lack; /* a folder that does not exist is no failure */
	uint64_t began_ns;
} Rclone;

/* words: the command, its options, "--", and its paths. A failure becomes that of store_failure(). */
KV_CHECK Status rclone_start(Rclone *r, const char *verb, const char *object, const char *const *words,
							 Slice input);
/* out: NULL, or gets what it has printed. */
KV_CHECK Status rclone_wait(Rclone *r, Buf *out);
KV_CHECK Status rclone_run(const char *verb, const char *object, const char *const *words, Slice input);
/* Runs it in spite of an earlier failure, and keeps no failure. Has it succeeded? */
bool rclone_try(const char *const *words, Slice input);
/* Only starts it, in spite of an earlier failure. */
KV_CHECK Status rclone_launch(Program *p, const char *const *words, Slice input);
/* Has any listing found its folder, or at least its bucket? */
bool rclone_has_bucket(void);
/* Remembers the working directory: rclone always runs there. */
KV_CHECK Status rclone_anchor(void);
/* A path in this process's temporary folder, which is made at the first call. */
KV_CHECK Status rclone_temp_path(const char *name, unsigned number, char *out);
/* True once in a process that was forked: the state that it has is its parent's. */
bool rclone_is_inherited(void);
void rclone_end(void);

/* ---- rclone_log.c */
/* Fails with "rclone HOW VERB OBJECT: " and the log's complaint. It changes the log. */
KV_CHECK Status rclone_complain(const Rclone *r, const char *how, const char *if_silent, Buf *log);
/* Appends the log to the file that RCLONE_LOG_FILE names, if any. A relative name begins at `dir`. */
KV_CHECK Status rclone_keep_log(const char *dir, Slice log);

/* ---- rclone_watch.c */
/* Never waits. Call it often while rclone runs, because it gives the warnings. */
bool rclone_has_ended(const Rclone *r);
/* Warns with status_detail(), unless `st` is OK. */
void remote_warn(Status st);
void rclone_watch_end(bool own);

/* ---- remote_listing.c: names and sizes below one folder, the base */
KV_CHECK Status listing_cover(const char *folder);
KV_CHECK Status listing_refresh(const char *folder);
const char *listing_base(void);
/* REQUIRES listing_cover() of its folder. A staged object that stands alone counts as the object, also below. */
bool listing_find(const char *object, uint64_t *bytes);
/* Is it there only under its staged name? */
bool listing_is_staged(const char *object);
const char *remote_staged_name(const char *object, char out[REMOTE_STAGED_MAX]);
/* Appends all objects below the folder, each with its NUL. */
KV_CHECK Status listing_below(const char *folder, Buf *objects);
/* This process has written the object. */
KV_CHECK Status listing_note(const char *object, uint64_t bytes);
/* This process has removed the object, or the folder. */
void listing_drop(const char *name);
void listing_end(void);
/* Is the object this one, or below it? */
bool remote_is_within(const char *object, const char *name);

/* ---- remote_download.c */
/* REQUIRES: the listing has the object. */
KV_CHECK Status download_get(const char *object, char *local);
KV_CHECK Status download_newest(const char *object, char *local);
KV_CHECK Status download_plan(Slice objects);
/* Copies of this object, or of those in this folder, are out of date. */
void download_drop(const char *name);
/* own: the transfers are those of this process, and are stopped. */
void download_end(bool own);

/* ---- remote_upload.c: changes that wait for upload_sync() */
KV_CHECK Status upload_put(const char *local, const char *object);
/* REQUIRES: the listing has the object. */
KV_CHECK Status upload_remove(const char *object);
/* It goes after its objects, if it is empty then. */
KV_CHECK Status upload_remove_folder(const char *folder);
KV_CHECK Status upload_poll(bool all, bool *ready);
KV_CHECK Status upload_sync(void);
void upload_end(bool own);

/* ---- remote_features.c */
typedef struct RemoteFeatures {
	bool writes_in_place; /* an upload that fails destroys the object that it was to replace */
	bool has_buckets;
	bool is_local;                /* its files are on this machine */
	char local_path[FS_PATH_MAX]; /* of the folder there; "" if rclone does not tell it */
} RemoteFeatures;
KV_CHECK Status remote_features(const char *folder, RemoteFeatures *out);
/* REQUIRES listing_cover() of the folder. *lacks: the first upload will create a bucket. */
KV_CHECK Status remote_lacks_bucket(const char *folder, bool *lacks);

/* ---- remote_sync.c: both do nothing unless the remote is on this machine */
/* Objects that were written or removed, each with its NUL. */
KV_CHECK Status remote_sync(Slice objects);
/* Everything, at the price of syncing all file systems. */
KV_CHECK Status remote_sync_disks(const char *folder);

/* ---- remote_replace.c */
/* The object has the file's content at once. After a failure, one that existed has its old content or the new one. */
KV_CHECK Status remote_replace(const char *local, const char *object);

/* ---- remote_lock.c */
KV_CHECK Status remote_lock(const char *root, bool archive, int *lock, char holder[STORE_HOLDER_MAX]);
void remote_unlock(int lock);

#endif
