/*
 * first_start.h - is an empty data directory the first one of its shard, or has the shard lost its data?
 *
 * The setting `shards` founds a shard in any empty directory, so only the other shards can tell. The coordinator notes
 * in the map which shards have run, and notes itself last. A shard that finds such a note elsewhere, but not in its own
 * map, marks itself as lost there. The mark is in the log, so all nodes of the shard refuse to serve.
 */
#ifndef REPLICATION_FIRST_START_H
#define REPLICATION_FIRST_START_H

#include "shard/home.h"

typedef enum FirstStart { FIRST_START_CONFIRMED, FIRST_START_UNCONFIRMED, FIRST_START_LOST } FirstStart;

/* Postmaster, before there are other processes: this directory was made from a list of several shards. */
void first_start_set_listed(void);

/* A process of shard `id` has read its map. The functions below go by that map. */
void first_start_look(const Home *own, uint16_t id);
FirstStart first_start_seen(void);
/* STARTING, with the reason: the shard is lost, or has to wait for the others. */
KV_CHECK Status first_start_serves(void);

#endif
