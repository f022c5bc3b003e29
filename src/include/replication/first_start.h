/*
 * first_start.h - is an empty data directory the first one of its shard, or has the shard lost its data?
 *
 * A node with the setting `shards` creates its shard in any empty directory. After the loss of its disks, a shard would
 * thus report its keys as absent. Only the other shards can tell that it has run before.
 *
 * So the coordinator shard notes in the shard map which shards have run, itself last, and every shard keeps a copy of
 * the map. If a shard finds its note in another's copy but not in its own, it marks itself as lost. That mark is
 * written through its log, so all of its nodes refuse to serve.
 */
#ifndef REPLICATION_FIRST_START_H
#define REPLICATION_FIRST_START_H

#include "shard/coordinator.h"

typedef enum FirstStart { FIRST_START_CONFIRMED, FIRST_START_UNCONFIRMED, FIRST_START_LOST } FirstStart;

/* Postmaster, before there are other processes: this directory was made from a list of several shards. */
void first_start_set_listed(void);

/* A process of shard `id` has read its map. The functions below go by that map. */
void first_start_look(const Coordinator *own, uint16_t id);
FirstStart first_start_seen(void);
/* STARTING, with the reason: the shard is lost, or has to wait for the others. */
KV_CHECK Status first_start_serves(void);

#endif
