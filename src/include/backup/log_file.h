/*
 * log_file.h - a stretch of the log in a file of its own: records as they are, after a header
 * (doc/dev/formats-backup.md).
 *
 * Backups and the archive keep log in such files, for a restore to replay. The header names the cluster and the first
 * position, so a reader can tell whether one file continues another. Records keep the checksums that they have in the
 * cluster's log, so wal_offline() has to be called first.
 */
#ifndef BACKUP_LOG_FILE_H
#define BACKUP_LOG_FILE_H

#include "common/bytes.h"
#include "port/fs.h"
#include "replication/fetch_client.h"
#include "storage/wal.h"

#define LOG_FILE_HEAD 64

/* A position in the log between two records. */
typedef struct LogPoint {
	Lsn at;
	/* The term of the record before the position, and the log time that was reached there. */
	uint64_t term, time;
} LogPoint;

/* ---- reading */
typedef struct LogFile {
	uint8_t cluster_id[16];
	/* The point at which the file begins, and the point after the last record that was read. */
	LogPoint from, now;
	/* The remaining fields are private to the log file's reader. */
	int fd;
	/* The size of the file, and the offset up to which it has been read into `buf`. */
	uint64_t size, read_to;
	Buf buf;
	size_t used;
	char path[FS_PATH_MAX];
} LogFile;

/*
 * Opens a file of log records, and reads its header. Returns CORRUPT if that is damaged, and FOREIGN for an unknown
 * format. Call log_file_end() only after OK.
 */
KV_CHECK Status log_file_read(const char *path, LogFile *f);
/*
 * Reads the next record and its raw bytes, which are valid until the next call. Returns NOT_FOUND at the end of the
 * file. An incomplete or invalid record is CORRUPT if `torn` is NULL. Otherwise it counts as a write that was
 * interrupted: the result is NOT_FOUND, and *torn is set.
 */
KV_CHECK Status log_file_next(LogFile *f, WalRecord *out, Slice *raw, bool *torn);
/*
 * Reads and checks records up to the position `to` or the end of the file, and leaves f->now there. From the position
 * `valid_from` on, an incomplete or invalid record counts as the end. Before it, such a record is CORRUPT.
 */
KV_CHECK Status log_file_pass(LogFile *f, Lsn to, Lsn valid_from);
void log_file_end(LogFile *f);

/* ---- writing, from a running node */
typedef struct LogWriter {
	uint8_t cluster_id[16];
	/* The point after the last record that was written. */
	LogPoint now;
	/* The size of the file, with its header. */
	uint64_t bytes;
	/* The file's descriptor, or -1 if it is not open. */
	int fd;
} LogWriter;

/* Creates or replaces the file `path`, for the log from the point `from` on. */
KV_CHECK Status log_writer_begin(LogWriter *w, const char *path, const uint8_t cluster_id[16],
								 const LogPoint *from);
/*
 * Opens `path`, which has the content that `f` has read, for appending. It cuts the file off after the last record that
 * `f` has read.
 */
KV_CHECK Status log_writer_go_on(LogWriter *w, const char *path, const LogFile *f);
/*
 * Fetches the next whole records from the node, at most 4 MB or else one record. It checks and appends them, but does
 * not sync. *more is set if the node has further log. Returns NOT_FOUND if the node no longer has the log from this
 * position, and CONDITION_FAILED if it does not have it yet, or has another log.
 */
KV_CHECK Status log_writer_fetch(LogWriter *w, FetchClient *c, bool *more);
/*
 * Checks whole records that the caller already has, and appends them without a sync. Returns CORRUPT if they do not
 * continue the file.
 */
KV_CHECK Status log_writer_append(LogWriter *w, Slice records);
KV_CHECK Status log_writer_sync(LogWriter *w);
/* Closes the file if it is open. Call it after a failure, too. */
KV_CHECK Status log_writer_close(LogWriter *w);

#endif
