/*
 * archive.h - continuous archiving of the log, for point-in-time recovery (doc/dev/formats-backup.md).
 *
 * A backup restores one state. With the log that was written since, any later point in time can be restored, too. One
 * program at a time adds to the archive, while others may make backups. Each file continues the one before. Where
 * there is a gap, the archive resumes from a backup.
 */
#ifndef BACKUP_ARCHIVE_H
#define BACKUP_ARCHIVE_H

#include "backup/log_file.h"
#include "backup/repository.h"

/* ---- adding to it */
typedef struct Archive {
	const Repo *repo;
	Repo work; /* where its files are written */
	int lock;
	LogWriter log;
	Lsn file;          /* where the newest file begins; it is open only during a round */
	uint64_t synced;   /* bytes of the file */
	uint64_t until_ms; /* all that was written before is there */
} Archive;

/*
 * The log goes on where it ended, or with `anew`, after a gap, behind the newest backup. NOT_FOUND: there is no backup
 * yet. BUSY: another process is at it. CORRUPT: it can only begin anew.
 */
KV_CHECK Status archive_open(Archive *a, const Repo *r, bool again);
/*
 * All that the node has by now, synced at the end. at_least: as in CopyJob; then all that was written before until_ms
 * is in the archive. NOT_FOUND: the node no longer has the log from where the archive ends.
 */
KV_CHECK Status archive_fetch(Archive *a, FetchClient *c, Lsn at_least, uint64_t until_ms);
void archive_close(Archive *a);

/* ---- what there is */
typedef struct ArchiveFile {
	Lsn from, end;
} ArchiveFile;
typedef struct ArchiveIndex {
	ArchiveFile *files; /* ascending */
	size_t n;
	Lsn synced;        /* everything in the last file below it was on disk; 0: not known */
	uint64_t until_ms; /* everything that was written before that time is there */
} ArchiveIndex;
/* By names and sizes. Free it, also after a failure. */
KV_CHECK Status archive_index(const Repo *r, ArchiveIndex *out);
/* Only `synced` and `until_ms`, as another process has just written them. There is nothing to free. */
KV_CHECK Status archive_progress(const char *root, ArchiveIndex *out);
void archive_index_free(ArchiveIndex *x);
void archive_file_path(const Repo *r, Lsn from, char *out);
/* CORRUPT: the log from there on breaks off before the last file ends, or before the position that STATE has. */
KV_CHECK Status archive_check_whole(const Repo *r, const ArchiveIndex *x, Lsn from);

/*
 * The log of a backup, and what the archive has behind it, record by record. `index` and `b` outlive it. NOT_FOUND:
 * there is no more. wal_offline() as for LogFile.
 */
typedef struct LogChain {
	const Repo *repo;
	const ArchiveIndex *index;
	LogFile file;
	Lsn archived; /* where the archive's file begins that is read; 0: it is the backup's */
	bool open;
	LogPoint now;
} LogChain;
KV_CHECK Status log_chain_open(LogChain *c, const Repo *r, const Backup *b, const ArchiveIndex *index);
KV_CHECK Status log_chain_next(LogChain *c, WalRecord *out, Slice *raw);
void log_chain_close(LogChain *c);

/* Times between which every moment can be restored, in ms since 1970; and the same as log positions. */
typedef struct RepoWindow {
	uint64_t from_ms, until_ms;
	Lsn from, until;
	size_t backups;
} RepoWindow;
/* Into an empty buffer, oldest first; *n: how many. Reads no tables. */
KV_CHECK Status repo_windows(const Repo *r, Buf *windows, size_t *n);

/*
 * Remove backups that were done before that time, but never the newest, nor one that the newest set needs; then files
 * and log that no backup needs. *backups, *bytes: what went. A shard that was removed before that time loses its whole
 * folder: *gone, and r is closed.
 */
KV_CHECK Status repo_expire(Repo *r, uint64_t before_ms, size_t *backups, uint64_t *bytes, bool *gone);
/* Remove the backup with this id from the folders of all shards in `root`, unless a set has it. */
KV_CHECK Status repo_withdraw(const char *root, const char *id);

/*
 * Every byte of all backups and of the archived log, each file once. Goes on behind damage, which `finding` is told;
 * *found: how often.
 */
KV_CHECK Status repo_verify(const Repo *r, const BackupProgress *p,
							void (*finding)(void *arg, const char *text), void *arg, size_t *found);

#endif
