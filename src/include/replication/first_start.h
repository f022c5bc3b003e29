/*
 * first_start.h - is an empty data directory the first one of its shard, or has the shard lost its data?
 *
 * A node with the setting `shards` creates its shard in any empty directory. After the loss of its disks, a shard would
 * thus report its keys as absent. Only the other shards can tell that it has run before.
 *
 * So the coordinator shard records in the shard map which shards have run, itself last, and every shard keeps a copy of
 * the map. If a shard finds that entry in another's copy but not in its own, it marks itself as lost. That flag is
 * written through its log, so all of its nodes refuse to serve.
 */
#ifndef REPLICATION_FIRST_START_H
#define REPLICATION_FIRST_START_H

#include "shard/coordinator.h"

typedef enum FirstStart { FIRST_START_CONFIRMED, FIRST_START_UNCONFIRMED, FIRST_START_LOST } FirstStart;

/*
 * Records that this data directory was made from a setting `shards` that lists several shards. The postmaster calls
 * this before there are other processes.
 */
void first_start_set_listed(void);

/*
 * A process calls this after it has read the map of its own shard `id`. first_start_seen() and first_start_serves()
 * answer according to that map.
 */
void first_start_look(const Coordinator *own, uint16_t id);
FirstStart first_start_seen(void);
/*
 * Returns STARTING, with the reason, if this shard has lost its data, or if it is new and has to wait for the other
 * shards.
 */
KV_CHECK Status first_start_serves(void);

#endif
