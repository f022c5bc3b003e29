/*
 * usage.h - what the engine uses of memory and disk, and how many keys have changed. Any backend; for statistics only.
 *
 * INFO and the metrics report these numbers. Sizes and counts of writes come from shared memory, so asking reads no
 * file. Nothing is logged when a key expires, so expired keys are counted on request, or when compaction removes them.
 */
#ifndef STORAGE_USAGE_H
#define STORAGE_USAGE_H

#include "storage/kvstore.h"

typedef struct StoreUsage {
	uint64_t memory;      /* the used parts of memtables, cache, metadata and log buffers */
	uint64_t disk;        /* tables, value files and the log that is kept */
	uint64_t disk_free;   /* at the last check */
	uint64_t disk_needed; /* with less free space, writes are refused */
	uint64_t disk_limit;  /* `disk` at the moment when that happens */
	bool serves_etcd;     /* the cluster has clients of etcd's API */
	bool flushing;        /* memtables wait to be written to tables */
	/* What was written before these times is in a backup, or archived; ms since 1970, 0: none is known. */
	uint64_t backup_ms, archived_ms;
} StoreUsage;

/* Inside or outside of a read. archived_ms stays when the archive has ended, until the node restarts. */
void kvstore_usage(StoreUsage *out);

/* What this node has applied to a keyspace since its start. */
typedef struct SpaceWrites {
	uint64_t count;            /* of puts and deletions of single keys */
	uint64_t last, last_range; /* the versions of the last one, and of the last range deletion; 0: none */
} SpaceWrites;

SpaceWrites kvstore_space_writes(uint8_t space);
/* REQUIRES the read `s`. Adds the keys of users that have expired since the last call to kvstore_expired_keys(). */
KV_CHECK Status kvstore_count_expired(const Snapshot *s);
/* An estimate, since the node started. It never falls. */
uint64_t kvstore_expired_keys(void);

#endif
