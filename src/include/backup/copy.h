/*
 * copy.h - making a backup of a running node: its tables, and the log from there on.
 *
 * The node keeps serving writes. Its LSM tables never change, so those of one moment, together with the log after them,
 * give a consistent state however long the copy takes. Meanwhile the node keeps these files, and the log that is not
 * copied yet. An interrupted run leaves no backup, but the next one reuses the files that it has stored.
 */
#ifndef BACKUP_COPY_H
#define BACKUP_COPY_H

#include "backup/repository.h"
#include "replication/fetch_client.h"
#include "storage/hold.h"

/*
 * Callbacks that choose the log position which a backup has to reach. backup_copy() calls `begin` once the backup's
 * tables are fixed.
 */
typedef struct CopyGoal {
	Status (*begin)(void *arg);
	/* This is called repeatedly until it changes *at_least from 0 to the position. It must not block. */
	Status (*poll)(void *arg, Lsn *at_least);
	void *arg;
} CopyGoal;

typedef struct CopyJob {
	/* The node to copy from, as the HOST:PORT of its client port. */
	const char *address;
	/* The id of that node, or 0 if it is unknown. */
	uint64_t node;
	/*
	 * An open connection to use, with the id of its cluster in cluster_id. If it is NULL, backup_copy() connects to
	 * `address`.
	 */
	const FetchClient *via;
	uint8_t cluster_id[16];
	/* The id of the node's shard, or 0 if the server has no shards. */
	uint16_t shard;
	/*
	 * The id for the backup, which all backups of a set share. If it is NULL, the id is the time at which the backup is
	 * done.
	 */
	const char *id;
	/* The backup has to contain the log below this position. With 0, it ends with what the node has. */
	Lsn at_least;
	/* The most bytes to copy per second, or 0 for no limit. */
	uint64_t rate;
	/* Callbacks that raise at_least during the copy, or NULL. */
	const CopyGoal *goal;
	/* If the newest backup is from another node, the new one may reuse its tables and add only log. */
	bool may_extend;
	/*
	 * This is called regularly with the bytes copied and their total, unless it is NULL. A failure that it returns
	 * cancels the backup.
	 */
	Status (*progress)(void *arg, uint64_t bytes, uint64_t of);
	/* This is called before the backup gets its final name, unless it is NULL. If it fails, no backup is made. */
	Status (*approve)(void *arg);
	void *arg;
	/* backup_copy() sets the remaining fields. */
	/* The number of tables and value files in the backup, the number that had to be copied, and the bytes copied. */
	uint64_t files, new_files, new_bytes;
	/* Why the tables of the newest backup could not be reused in spite of may_extend, or else NULL. */
	const char *why_all;
	/* The backup has failed because the node lacked the space to keep its files. */
	bool was_given_up;
} CopyJob;

/*
 * Makes a backup of a running node in `r`, and describes it in *out. Call backup_free() for that, also after a failure.
 * Returns USAGE if `r` has backups of another cluster. REQUIRES repo_open_to_write(), and secret_load() if the node
 * asks for the cluster's secret.
 */
KV_CHECK Status backup_copy(const Repo *r, CopyJob *job, Backup *out);
/*
 * Reports a backup, or the progress of an archive, to the cluster's leader. `leader` is the HOST:PORT of its client
 * port. `via` is an open connection to it, or NULL. The connection is closed afterwards.
 */
KV_CHECK Status backup_tell(const uint8_t cluster_id[16], const char *leader, const FetchClient *via,
							const Hold *h);

#endif
