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
/* The last name of the path. folder: gets what is before it, FS_PATH_MAX bytes. */
const char *store_split(const char *path, char *folder);
KV_CHECK Status store_ignore_name(void *arg, const char *name);

/* ---- repository.c */
/* "There is no folder", with the right spelling if a remote seems to be meant. */
KV_CHECK Status repo_is_missing(Status code, const char *root);
/* The store's workplace for this folder. */
KV_CHECK Status repo_workplace(const Repo *r, Repo *out);
/* Announces that the backup's tables and value files will be read. except: sorted by name. */
KV_CHECK Status backup_expect(const Repo *r, const Backup *b, const BackupFile *except, size_t n);
/* Has it the form of an id, 20261218T145900Z? */
bool backup_is_id(const char *name);
/* Is it 16 hexadecimal digits and this ending? Other names in our folders are not ours, and are left alone. */
bool repo_is_numbered(const char *name, const char *ending);
/* The folder that has this one in it. out: FS_PATH_MAX bytes. */
void repo_parent(const Repo *r, char *out);

/* ---- backup_file.c */
/* The text of BACKUP, into an empty buffer. */
KV_CHECK Status backup_encode(const Backup *b, Buf *out);

/* ---- tar.c */
#define TAR_BLOCK 512
/* The header of a file in a tar archive. OUT_OF_RANGE: the file is too large for it. */
KV_CHECK Status tar_head(const char *name, uint64_t bytes, uint64_t time_ms, char h[TAR_BLOCK]);

/* ---- archive.c */
/* BUSY: a process archives into this folder. */
KV_CHECK Status archive_check_idle(const Repo *r);

/* ---- verify.c */
/* CORRUPT: a table or value file is missing, or has another size than the backup says. */
KV_CHECK Status backup_check_sizes(const Repo *r, const Backup *b);

/* ---- set_file.c */
#define SET_NAME_MAX 24
void set_file_name(const BackupSet *s, char out[SET_NAME_MAX]);
bool set_is_file_name(const char *name);
KV_CHECK Status set_encode(const BackupSet *s, Buf *out);
/* The file of this name in sets/. Free it only after OK. CORRUPT, FOREIGN. */
KV_CHECK Status set_read(const Repo *r, const char *name, BackupSet *out);

/* ---- log_file.c */
void log_head_encode(const uint8_t cluster_id[16], const LogPoint *from, uint8_t out[LOG_FILE_HEAD]);

/* ---- archive_index.c */
/* Below `end` everything is on disk; all that was written before until_ms is there. */
KV_CHECK Status archive_write_state(const Repo *r, const uint8_t cluster_id[16], Lsn end, uint64_t until_ms);
/* Announces that the files from this one on will be read. */
KV_CHECK Status archive_expect(const Repo *r, const ArchiveIndex *x, size_t first);
/* How far the archive goes on without a gap from here. */
Lsn archive_reaches(const ArchiveIndex *x, Lsn at);
/* A log that is read from this backup up to `end`, at end_ms, has all that was written before the result. */
uint64_t archive_complete_until(const ArchiveIndex *x, const Backup *b, Lsn end, uint64_t end_ms);

/* The oldest moment that can be restored from this backup. */
KV_CHECK Status backup_first_moment(const Repo *r, const Backup *b, uint64_t *ms);

/* ---- passing.c */
/* Append the marks that a record of this time gives. */
KV_CHECK Status passing_add_marks(const WalRecord *r, uint64_t ms, Buf *marks);
/* Has an older kvctl marked this backup as made while keys passed? */
bool passing_marked(const Repo *r, const char *id);
/* Is it a record by which keys pass? */
bool passing_is(const WalRecord *r);
/* Does it store a map with a shard that the set lacks? */
bool passing_adds_shard(const WalRecord *r, const BackupSet *set);
/* Up to when all shards have everything whose folders stand beside this one; end_ms: this one has. */
uint64_t passing_others_end(const Repo *r, uint64_t end_ms);
/*
 * Did keys pass close to the time from from_ms to until_ms? at: when they did, ascending. *before, *after: the nearest
 * whole seconds that are far enough from it.
 */
bool passing_is_near(const uint64_t *at, size_t n, uint64_t from_ms, uint64_t until_ms, uint64_t *before,
					 uint64_t *after);

/* The place behind a record that stands at *p. */
static inline void
log_point_pass(LogPoint *p, const WalRecord *r)
{
	p->at = r->end;
	p->term = r->header.term;
	p->time = r->header.log_time > p->time ? r->header.log_time : p->time;
}

/* ---- own_files.c */
/* Is it a name that file systems, NAS boxes and desktops put into any folder? */
bool repo_is_clutter(const char *name);
/* The name without the ending that it has while it is being written. out: FS_PATH_MAX bytes. */
void repo_final_name(const char *name, char *out);
/* Does the folder contain something that kvctl does not write? False, too, if it cannot be listed. */
bool repo_has_foreign(const char *folder);
/* Removes the files that kvctl writes, and the folder unless it has others. A missing one is no failure. */
KV_CHECK Status repo_remove_own(const char *folder);

#endif
