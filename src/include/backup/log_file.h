/*
 * log_file.h - a stretch of the log in a file of its own: records as they are, behind a header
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

/* A place between two records. */
typedef struct LogPoint {
	Lsn at;
	uint64_t term, time; /* of the record before it; log time reached there */
} LogPoint;

/* ---- reading */
typedef struct LogFile {
	uint8_t cluster_id[16];
	LogPoint from, now; /* where the file begins; behind the last record that was read */
	/* private */
	int fd;
	uint64_t size, read_to; /* bytes of the file; up to there they are, or were, in `buf` */
	Buf buf;
	size_t used;
	char path[FS_PATH_MAX];
} LogFile;

/* CORRUPT, FOREIGN. Close it only after OK. */
KV_CHECK Status log_file_read(const char *path, LogFile *f);
/*
 * The next record and its bytes, valid until the next call. NOT_FOUND: the file ends behind a whole record, or, with
 * `torn` not NULL, in the middle of one (*torn): it was being written. CORRUPT otherwise.
 */
KV_CHECK Status log_file_next(LogFile *f, WalRecord *out, Slice *raw, bool *torn);
/*
 * Passes over records, checking each, until `to` or the end of the file; f->now says where. Behind `sound` one that is
 * cut off counts as the end: it was being written. CORRUPT otherwise.
 */
KV_CHECK Status log_file_pass(LogFile *f, Lsn to, Lsn sound);
void log_file_end(LogFile *f);

/* ---- writing, from a running node */
typedef struct LogWriter {
	uint8_t cluster_id[16];
	LogPoint now;   /* behind the last record that was written */
	uint64_t bytes; /* of the file */
	int fd;         /* -1: not open */
} LogWriter;

/* A new file that begins at this point. */
KV_CHECK Status log_writer_begin(LogWriter *w, const char *path, const uint8_t cluster_id[16],
								 const LogPoint *from);
/* `path` has what f has read to its end: go on behind the last whole record. */
KV_CHECK Status log_writer_go_on(LogWriter *w, const char *path, const LogFile *f);
/*
 * What the node has behind our last record: whole records, 4 MB or one at most. *more: it has more than that. Checked,
 * written, not synced. NOT_FOUND: it no longer has the log from here. CONDITION_FAILED: not yet, or it has another log.
 */
KV_CHECK Status log_writer_fetch(LogWriter *w, FetchClient *c, bool *more);
/* The same for whole records that are at hand. */
KV_CHECK Status log_writer_append(LogWriter *w, Slice records);
KV_CHECK Status log_writer_sync(LogWriter *w);
/* After a failure, too. */
KV_CHECK Status log_writer_close(LogWriter *w);

#endif
