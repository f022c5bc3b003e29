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

/* A position that the backup has to reach, and that is chosen only once the backup's beginning is fixed. */
typedef struct CopyGoal {
	Status (*begin)(void *arg);
	/* Never waits. It is called until it sets *at_least, which is 0 before. */
	Status (*poll)(void *arg, Lsn *at_least);
	void *arg;
} CopyGoal;

typedef struct CopyJob {
	const char *address; /* of the node, host:port for clients */
	uint64_t node;       /* its id; 0: not known */
	/* Instead of a connection of its own: one that is open, and the cluster that it leads to. NULL: its own. */
	const FetchClient *via;
	uint8_t cluster_id[16];
	uint16_t shard;       /* 0: the server is not one of several */
	const char *id;       /* that the backups of a set share; NULL: the time when this one is done */
	Lsn at_least;         /* everything below has to be in it; 0: what the node has */
	uint64_t rate;        /* most bytes in a second; 0: no bound */
	const CopyGoal *goal; /* NULL: none */
	bool may_extend;      /* the newest backup's tables may stand in for those of another node */
	/* Told now and then: bytes copied, of how many. Not OK ends it. */
	Status (*progress)(void *arg, uint64_t bytes, uint64_t of);
	/* Asked before the backup gets its name. Not OK: there is no backup. NULL: nobody is asked. */
	Status (*approve)(void *arg);
	void *arg;
	/* out */
	uint64_t files, new_files, new_bytes; /* tables and value files; those that were not there yet */
	const char *why_all;                  /* why they could not; else NULL */
} CopyJob;

/*
 * REQUIRES repo_open_to_write(). *out: the new backup, free it also after a failure. USAGE: it is of another cluster
 * than those that are there. Where the node asks for a secret, secret_load() has to have found it.
 */
KV_CHECK Status backup_copy(const Repo *r, CopyJob *job, Backup *out);
/* Tell the cluster of a backup or an archive. leader: host:port for clients. via: as in CopyJob, to the leader. */
KV_CHECK Status backup_tell(const uint8_t cluster_id[16], const char *leader, const FetchClient *via,
							const Hold *h);

#endif
