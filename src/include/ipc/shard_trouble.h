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
	SHARD_TROUBLE_OTHER,   /* the coordinator finds another server at a shard's address */
	SHARD_TROUBLE_SILENT,  /* the coordinator does not hear of another shard */
	SHARD_TROUBLE_MAPPER,  /* the mapper fails again and again */
	SHARD_TROUBLE_MOVE,    /* the move to this shard makes no progress */
	SHARD_TROUBLE_KEPT,    /* this shard cannot delete its copy of a range that has moved away */
	SHARD_TROUBLE_SALVAGE, /* the mover cannot get a range back yet */
	SHARD_TROUBLES
} ShardTrouble;

size_t shard_trouble_shmem_size(void);
void shard_trouble_shmem_init(void *mem);

/* text "": the trouble is over. */
void shard_trouble_set(ShardTrouble kind, const char *text);
/* False: there is no such trouble. */
bool shard_trouble_get(ShardTrouble kind, char text[FINDING_TEXT]);

/* Any backend: this shard has reported here. The mapper takes the note away. */
void shard_trouble_note_report(uint16_t shard);
bool shard_trouble_take_report(uint16_t shard);
/* Any backend of a server without shards: a shard has taken it for its coordinator. Monotonic; 0: never. */
void shard_trouble_note_stray(void);
uint64_t shard_trouble_stray_ns(void);

#endif
