/*
 * backup_internal.h - the functions that the files of src/backup share, and that other code must not call.
 *
 * A *repository* (Repo) is a folder of backups, and its *archive* is the log that was copied after them. It lies in a
 * *store*: a local folder, or a remote of rclone. A remote takes only whole files, so they are written in a local
 * *workplace* first. A *set* says which backups of several shards belong together. README.md has the rules.
 */
#ifndef BACKUP_INTERNAL_H
#define BACKUP_INTERNAL_H

#include "backup/archive.h"
#include "backup/log_file.h"
#include "backup/periods.h"
#include "backup/repository.h"
#include "backup/set.h"

#define REPO_LOCK "lock"
#define ARCHIVE_STATE "STATE"

/* ---- store.c, store_folder.c, store_remote.c */
extern const Store store_folder, store_remote;
/* Returns the last component of `path`, and writes what precedes its slash to `folder`, which has FS_PATH_MAX bytes. */
const char *store_split(const char *path, char *folder);
KV_CHECK Status store_ignore_name(void *arg, const char *name);

/* ---- repository.c */
/*
 * Returns `code` with the message that the folder `root` does not exist, and with a hint if a remote seems to be meant.
 */
KV_CHECK Status repo_is_missing(Status code, const char *root);
/* Sets *out to the local folder in which files for `r` are prepared. For a local repository that is the same folder. */
KV_CHECK Status repo_work_folder(const Repo *r, Repo *out);
/*
 * Tells the store that the backup's tables and value files will be read, without the `n` files in `except`, which is
 * sorted by name.
 */
KV_CHECK Status backup_expect(const Repo *r, const Backup *b, const BackupFile *except, size_t n);
/* Returns whether `name` has the form of a backup's id, such as 20261218T145900Z. */
bool backup_is_id(const char *name);
/*
 * Returns whether `name` is 16 hexadecimal digits and this ending. Files with other names are not kvd's, and are left
 * alone.
 */
bool repo_is_numbered(const char *name, const char *ending);
/* Writes the path of the folder that contains the repository to `out`, which has FS_PATH_MAX bytes. */
void repo_parent(const Repo *r, char *out);

/* ---- backup_file.c */
/* Writes the text of the backup's file BACKUP into the empty buffer `out`. */
KV_CHECK Status backup_encode(const Backup *b, Buf *out);

/* ---- tar.c */
#define TAR_BLOCK 512
/* Builds the header block of a file in a tar archive. Returns OUT_OF_RANGE if the file has 8 GB or more. */
KV_CHECK Status tar_head(const char *name, uint64_t bytes, uint64_t time_ms, char h[TAR_BLOCK]);

/* ---- archive.c */
/* Returns BUSY if a process is archiving log into this folder. */
KV_CHECK Status archive_check_idle(const Repo *r);

/* ---- verify.c */
/* Returns CORRUPT if a table or value file of the backup is missing, or has another size than BACKUP lists. */
KV_CHECK Status backup_check_sizes(const Repo *r, const Backup *b);

/* ---- set_file.c */
#define SET_NAME_MAX 24
void set_file_name(const BackupSet *s, char out[SET_NAME_MAX]);
bool set_is_file_name(const char *name);
KV_CHECK Status set_encode(const BackupSet *s, Buf *out);
/*
 * Reads the set in the file sets/NAME. Returns CORRUPT if it is damaged, and FOREIGN for an unknown format. Call
 * set_free() only after OK.
 */
KV_CHECK Status set_read(const Repo *r, const char *name, BackupSet *out);

/* ---- log_file.c */
void log_head_encode(const uint8_t cluster_id[16], const LogPoint *from, uint8_t out[LOG_FILE_HEAD]);

/* ---- archive_index.c */
/*
 * Replaces the archive's file STATE, which records that the log below `end` is on disk, and has all writes from before
 * until_ms.
 */
KV_CHECK Status archive_write_state(const Repo *r, const uint8_t cluster_id[16], Lsn end, uint64_t until_ms);
/* Tells the store that the archive's files from the index `first` on will be read. */
KV_CHECK Status archive_expect(const Repo *r, const ArchiveIndex *x, size_t first);
/* Returns the log position up to which the archive continues from `at` without a gap. */
Lsn archive_reaches(const ArchiveIndex *x, Lsn at);
/*
 * Returns the time before which all writes are contained in backup `b` and its log up to `end`. end_ms is the time of
 * the last record.
 */
uint64_t archive_complete_until(const ArchiveIndex *x, const Backup *b, Lsn end, uint64_t end_ms);

/* Sets *ms to the earliest time that can be restored from this backup. */
KV_CHECK Status backup_first_timepoint(const Repo *r, const Backup *b, uint64_t *ms);

/* ---- passing.c */
/*
 * Appends to `events` a LogEvent for each event in this record, whose wall time is `ms`: a handover, a founding, or a
 * shard map.
 */
KV_CHECK Status passing_add_events(const WalRecord *r, uint64_t ms, Buf *events);
/* Returns whether an older kvctl has marked this backup as made while keys moved between shards. */
bool passing_marked(const Repo *r, const char *id);
/* Returns whether the record hands a range over, at the old shard or at the new one. */
bool passing_is(const WalRecord *r);
/* Returns whether the record stores a shard map that names a shard which is not in `set`. */
bool passing_adds_shard(const WalRecord *r, const BackupSet *set);
/*
 * Returns the time up to which all backup folders next to `r` have all writes, but at most end_ms, which is that time
 * for `r`.
 */
uint64_t passing_others_end(const Repo *r, uint64_t end_ms);
/*
 * Returns whether one of the `n` ascending handover times in `at` is within PASSING_MS of the period from from_ms to
 * until_ms. If so, *before and *after become the nearest whole seconds, in milliseconds, that are far enough from the
 * handovers.
 */
bool passing_is_near(const uint64_t *at, size_t n, uint64_t from_ms, uint64_t until_ms, uint64_t *before,
					 uint64_t *after);

/* Advances *p past the record `r`, which begins at *p. */
static inline void
log_point_pass(LogPoint *p, const WalRecord *r)
{
	p->at = r->end;
	p->term = r->header.term;
	p->time = r->header.log_time > p->time ? r->header.log_time : p->time;
}

/* ---- own_files.c */
/* Returns whether file systems, NAS boxes or desktops put such a name into any folder, as with Thumbs.db. */
bool repo_is_clutter(const char *name);
/* Writes `name` to `out` (FS_PATH_MAX bytes) without the temporary ending that a file has while it is being written. */
void repo_final_name(const char *name, char *out);
/* Does the folder contain something that kvctl does not write? False, too, if it cannot be listed. */
bool repo_has_foreign(const char *folder);
/* Removes the files that kvctl writes, and the folder unless it has others. A missing one is no failure. */
KV_CHECK Status repo_remove_own(const char *folder);

#endif
