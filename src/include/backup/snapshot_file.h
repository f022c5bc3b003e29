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
/* The name of the first file in a snapshot's tar archive. */
#define SNAPSHOT_LABEL "KVD-SNAPSHOT"

/* ---- snapshot_write.c. A backend calls these while it has no read open. */

typedef struct SnapshotWriter SnapshotWriter;
/* Begins a snapshot of all that this node has applied by now. Returns BUSY if this process is already writing one. */
KV_CHECK Status snapshot_writer_open(SnapshotWriter **out);
/*
 * Returns whether all log that the snapshot needs is committed and written to the node's files. If not, ask again soon.
 */
bool snapshot_writer_is_ready(const SnapshotWriter *w);
/* Returns how many bytes of the snapshot are still to come. */
uint64_t snapshot_writer_left(const SnapshotWriter *w);
/*
 * Appends the next `most` bytes of the snapshot, or its rest, to `out`. REQUIRES snapshot_writer_is_ready(). Returns
 * CORRUPT if a file of this node is damaged, and NOT_FOUND if the node needed space and has removed files that were
 * still to be read.
 */
KV_CHECK Status snapshot_writer_next(SnapshotWriter *w, size_t most, Buf *out);
/* Frees the writer, which may be NULL, and releases the tables and the log that it has kept. */
void snapshot_writer_close(SnapshotWriter *w);

/* ---- snapshot_read.c. The messages do not name the file. */

/*
 * snapshot_file_recognizes() returns whether `head` begins a snapshot, even a damaged one. Give it this many bytes, or
 * the whole file if that is shorter.
 */
#define SNAPSHOT_HEAD 1024
bool snapshot_file_recognizes(Slice head);
/*
 * Checks the size and the checksum of a whole snapshot file. Returns CORRUPT if it is truncated or damaged, and FOREIGN
 * for a newer format.
 */
KV_CHECK Status snapshot_file_check(int fd);
/*
 * Unpacks a snapshot into `folder`, which must not exist and becomes a folder of backups. Nothing is synced. REQUIRES
 * that snapshot_file_check() has succeeded.
 */
KV_CHECK Status snapshot_file_unpack(int fd, const char *folder);

#endif
