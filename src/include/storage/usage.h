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
	/* The bytes in use of memtables, block cache, metadata and log buffers. */
	uint64_t memory;
	/* The bytes of tables, value files and the log that is kept. */
	uint64_t disk;
	/* The free disk space at the last check. */
	uint64_t disk_free;
	/* Writes are refused if less disk space than this is free. */
	uint64_t disk_needed;
	/* The value of `disk` at which writes would be refused. */
	uint64_t disk_limit;
	/* True if the cluster has clients of etcd's API. */
	bool serves_etcd;
	/* True if memtables wait to be written to tables. */
	bool flushing;
	/*
	 * What was written before these times is in a backup, or is archived. They are in ms since 1970, or 0 if not known.
	 */
	uint64_t backup_ms, archived_ms;
} StoreUsage;

/*
 * Reports the use of memory and disk, inside or outside of a read. archived_ms keeps its value after the archive has
 * ended, until the node restarts.
 */
void kvstore_usage(StoreUsage *out);

/* What this node has applied to a keyspace since its start. */
typedef struct SpaceWrites {
	/* The number of puts and deletions of single keys. */
	uint64_t count;
	/* The versions of the last write of a single key, and of the last range deletion. Each is 0 if there was none. */
	uint64_t last, last_range;
} SpaceWrites;

SpaceWrites kvstore_space_writes(uint8_t space);
/* Adds the users' keys that have expired since the last count to kvstore_expired_keys(). REQUIRES the open read `s`. */
KV_CHECK Status kvstore_count_expired(const Snapshot *s);
/* Returns an estimate of how many keys have expired since the node started. It never falls. */
uint64_t kvstore_expired_keys(void);

#endif
