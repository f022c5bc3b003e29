/*
 * snapshot.h - our tables as another node reads them: a directory of links for each who asks (rule C5).
 *
 * FETCH_SNAPSHOTS/<slot>-<generation>-<n>/, made and removed by the backend that serves the other node.
 * What a backend that died left is removed by snapshot_sweep(), at the latest by the next start.
 *
 * The name of a member's directory ends with ".<its id>". Between two connections it is "idle.<its id>", and stays for
 * as long as joiners_wants_tables() says. The name of a backup's directory gets the ending "@<id>" once it has released
 * all tables, and the value files below that id.
 */
#ifndef REPLICATION_SNAPSHOT_H
#define REPLICATION_SNAPSHOT_H

#include "common/bytes.h"
#include "storage/space.h"
#include "storage/transfer.h"

#define FETCH_SNAPSHOTS "snapshots"

/*
 * ---- backend: one snapshot at a time; a new one takes the place of the old. The log is held from its end on; for who
 * is no member (0) only as long as that costs little (kvstore_lend_log()).
 */
KV_CHECK Status snapshot_open(uint64_t member, TransferSum *out);
/* The same for a member that resumes after a break. It gets its earlier snapshot again if that ends at `flushed`. */
KV_CHECK Status snapshot_resume(uint64_t member, Lsn flushed, TransferSum *out);
/*
 * Bytes of the list or a table, fewer at its end, appended. NOT_FOUND: nothing open, or no such file in it.
 */
KV_CHECK Status snapshot_read(uint64_t number, uint64_t offset, size_t length, Buf *out);
/* REQUIRES an open snapshot. Its list of tables. */
KV_CHECK Status snapshot_list(TransferList **out);
/* REQUIRES that list. Compare every byte of its file i with the checksums, once for each file. CORRUPT, NOT_FOUND. */
KV_CHECK Status snapshot_verify(const TransferList *list, uint64_t i);
/* The same for the file that snapshot_read() knows by this number. With CORRUPT, this node counts as damaged. */
KV_CHECK Status snapshot_check_file(uint64_t number);
/*
 * Removes a backup's links to this file and to all files before it in the list, which cannot be read afterwards.
 * Returns NOT_FOUND if the file is not in the snapshot any more, or if the snapshot is a member's, which may resume.
 */
KV_CHECK Status snapshot_release_through(uint64_t number);
/* At the end of the connection; cheap when nothing is open. */
void snapshot_close(void);

/* ---- house-keeping */
/*
 * Fetcher, or compaction worker of a node without one, now and then: directories of slots that belong to nobody, or
 * somebody else by now. On a nearly full disk, also those that keep space: whoever reads there has to begin anew.
 */
KV_CHECK Status snapshot_sweep(void);
/* Any process: tells which files the snapshots have links to, which keep their space when compaction deletes them. */
CopyLinks snapshot_links(void);
/* Replay process, at start. */
KV_CHECK Status snapshot_sweep_at_start(void);

#endif
