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
	/*
	 * The local folder in which the archive's files are written before they are stored. For a local repository it is
	 * the repository itself.
	 */
	Repo work;
	int lock;
	LogWriter log;
	/* The log position at which the newest file begins. That file is open only during archive_fetch(). */
	Lsn file;
	/* The bytes of the newest file that are synced and stored. */
	uint64_t synced;
	/* The archive has all writes from before this time, in milliseconds since 1970. */
	uint64_t until_ms;
} Archive;

/*
 * Locks the archive, and prepares to append to it where it ends. With `again`, which is for use after a gap, it begins
 * a new file at the end of the newest backup. Returns NOT_FOUND if there is no backup yet, and BUSY if another process
 * is archiving. Returns CORRUPT if the archive is damaged, so that only `again` can continue it.
 */
KV_CHECK Status archive_open(Archive *a, const Repo *r, bool again);
/*
 * Appends all log that the node has by now, and syncs it. It waits until the archive reaches at_least, and returns
 * TIMEOUT if the node does not get that far. It then records that all writes before until_ms are archived. Returns
 * NOT_FOUND if the node no longer has the log from where the archive ends.
 */
KV_CHECK Status archive_fetch(Archive *a, FetchClient *c, Lsn at_least, uint64_t until_ms);
void archive_close(Archive *a);

/* ---- the contents of the archive */
typedef struct ArchiveFile {
	Lsn from, end;
} ArchiveFile;
typedef struct ArchiveIndex {
	/* The archive's files, by ascending log position. */
	ArchiveFile *files;
	size_t n;
	/* The log below this position is known to be on disk. It is 0 if the archive has no STATE file. */
	Lsn synced;
	/* The archive has all writes from before this time, in milliseconds since 1970. */
	uint64_t until_ms;
} ArchiveIndex;
/*
 * Lists the archive's files by their names and sizes, and reads its STATE file. Call archive_index_free(), also after a
 * failure.
 */
KV_CHECK Status archive_index(const Repo *r, ArchiveIndex *out);
/*
 * Reads only `synced` and `until_ms` of the archive in `root`, without any cache, because another process may just have
 * written them. There is nothing to free.
 */
KV_CHECK Status archive_progress(const char *root, ArchiveIndex *out);
void archive_index_free(ArchiveIndex *x);
void archive_file_path(const Repo *r, Lsn from, char *out);
/*
 * Returns CORRUPT if the archived log from the position `from` on has a gap, or ends before the position that STATE
 * records.
 */
KV_CHECK Status archive_check_whole(const Repo *r, const ArchiveIndex *x, Lsn from);

/*
 * Reads the log of a backup and then the archived log after it, record by record. log_chain_next() returns NOT_FOUND at
 * the end. The index and the backup have to outlive the chain. Call wal_offline() first, because the checksums of
 * records depend on the cluster.
 */
typedef struct LogChain {
	const Repo *repo;
	const ArchiveIndex *index;
	LogFile file;
	/* The first log position of the archive's file that is being read, or 0 while the backup's own log is read. */
	Lsn archived;
	bool open;
	LogPoint now;
} LogChain;
KV_CHECK Status log_chain_open(LogChain *c, const Repo *r, const Backup *b, const ArchiveIndex *index);
KV_CHECK Status log_chain_next(LogChain *c, WalRecord *out, Slice *raw);
void log_chain_close(LogChain *c);

/* A period in which every point in time can be restored, in milliseconds since 1970 and as log positions. */
typedef struct RepoWindow {
	uint64_t from_ms, until_ms;
	Lsn from, until;
	size_t backups;
} RepoWindow;

typedef ARRAY_OF(RepoWindow) RepoWindowArray;
/*
 * Fills the empty buffer `windows` with a RepoWindow for each period that can be restored, oldest first, and sets *n to
 * their number. It reads no tables.
 */
KV_CHECK Status repo_windows(const Repo *r, RepoWindowArray *windows, size_t *n);

/*
 * Removes the backups that are not needed to restore times from before_ms on, and then the files and log that no backup
 * needs. The newest backup stays, and so do those that the remaining sets need. *backups and *bytes count what was
 * removed. A shard that left the cluster before that time loses its whole folder. Then *gone is set, and `r` is closed.
 */
KV_CHECK Status repo_expire(Repo *r, uint64_t before_ms, size_t *backups, uint64_t *bytes, bool *gone);
/* Removes the backup with this id from the folders of all shards in `root`, unless it belongs to a set. */
KV_CHECK Status repo_withdraw(const char *root, const char *id);

/*
 * Checks every byte of all backups and of the archived log, and reads each file once. It calls `finding` for each
 * damage and continues. *found is the number of those calls.
 */
KV_CHECK Status repo_verify(const Repo *r, const BackupProgress *p,
							void (*finding)(void *arg, const char *text), void *arg, size_t *found);

#endif
