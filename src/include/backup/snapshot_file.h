/*
 * snapshot_file.h - a backup in one file, as "etcdctl snapshot save" gets it from a node (doc/dev/formats-backup.md).
 *
 * kvd's backups are folders, but etcd's tools expect a single stream of bytes. The content is kvd's, not etcd's
 * database format: a tar archive of a folder with one backup, and the SHA-256 of that archive. etcdctl demands this
 * checksum after a multiple of 512 bytes.
 */
#ifndef BACKUP_SNAPSHOT_FILE_H
#define BACKUP_SNAPSHOT_FILE_H

#include "common/bytes.h"

#define SNAPSHOT_FORMAT 1
#define SNAPSHOT_LABEL "KVD-SNAPSHOT" /* the archive's first file */

/* ---- snapshot_write.c: a backend, outside a read */

typedef struct SnapshotWriter SnapshotWriter;
/* The snapshot has all that this node has applied by now. BUSY: this process writes one already. */
KV_CHECK Status snapshot_writer_open(SnapshotWriter **out);
/* False: the end of its log is not in the files yet. Ask again soon. */
bool snapshot_writer_is_ready(const SnapshotWriter *w);
/* Bytes that are still to come. */
uint64_t snapshot_writer_left(const SnapshotWriter *w);
/*
 * REQUIRES that it is ready. Append the next `most` bytes, or the rest. CORRUPT: a file of this node is damaged.
 * NOT_FOUND: the node needed the room, and has removed files that were still to be read.
 */
KV_CHECK Status snapshot_writer_next(SnapshotWriter *w, size_t most, Buf *out);
/* Release the tables and the log. May be NULL. */
void snapshot_writer_close(SnapshotWriter *w);

/* ---- snapshot_read.c. The messages do not name the file. */

/* Is this the beginning of a snapshot, even of a damaged one? Give it SNAPSHOT_HEAD bytes, if the file has so many. */
#define SNAPSHOT_HEAD 1024
bool snapshot_file_recognizes(Slice head);
/* Read all of it. CORRUPT: it is cut short or damaged. FOREIGN: it has a newer format. */
KV_CHECK Status snapshot_file_check(int fd);
/* REQUIRES the check. Make `folder`, which must not exist, a folder of backups. Nothing is synced. */
KV_CHECK Status snapshot_file_unpack(int fd, const char *folder);

#endif
