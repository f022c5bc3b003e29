/*
 * shard_trouble.h - lasting errors of this node's background work with other shards (replication/mapper.h).
 *
 * Two background processes work with other shards: the mapper updates the shard map, and the mover fetches ranges,
 * also lost ones (a *salvage*). They have no client to report to, so they leave their lasting errors here for kvctl
 * doctor and the status.
 *
 * The *coordinator* is the shard that keeps the authoritative map.
 *
 * Shared memory. The mover writes the text of a salvage, the mapper all others, and any process reads them.
 */
#ifndef IPC_SHARD_TROUBLE_H
#define IPC_SHARD_TROUBLE_H

#include "common/checklist.h"

typedef enum ShardTrouble {
	/* The coordinator shard finds another server at a shard's address. */
	SHARD_TROUBLE_OTHER,
	/* The coordinator shard does not hear from another shard. */
	SHARD_TROUBLE_SILENT,
	/* The mapper fails repeatedly. */
	SHARD_TROUBLE_MAPPER,
	/* The move to this shard makes no progress. */
	SHARD_TROUBLE_MOVE,
	/* This shard cannot delete its copy of a range that has moved away. */
	SHARD_TROUBLE_KEPT,
	/* The mover cannot get a lost range back yet. */
	SHARD_TROUBLE_SALVAGE,
	SHARD_TROUBLES
} ShardTrouble;

size_t shard_trouble_shmem_size(void);
void shard_trouble_shmem_init(void *mem);

/* Publishes the message for this kind of trouble. An empty text says that the trouble is over. */
void shard_trouble_set(ShardTrouble kind, const char *text);
/* Copies the message for this kind of trouble to `text`. Returns false if there is no such trouble. */
bool shard_trouble_get(ShardTrouble kind, char text[FINDING_TEXT]);

/*
 * Sets the flag which says that `shard` has reported to this node. Any backend may call this. The mapper tests and
 * clears the flag with shard_trouble_take_report().
 */
void shard_trouble_record_report(uint16_t shard);
bool shard_trouble_take_report(uint16_t shard);
/*
 * A backend of a server without shards calls the first function when a shard has mistaken this server for its
 * coordinator. The second one returns the monotonic time of the last such call, or 0 if there was none.
 */
void shard_trouble_record_stray(void);
uint64_t shard_trouble_stray_ns(void);

#endif
