/*
 * mover.h - the process that brings ranges of other shards here (shard/mover.h says in which steps).
 *
 * A range of keys moves while clients use it. The target shard does the work: it copies the data from the source, and
 * then takes the range over. Meanwhile its replicated *table* of ranges has that range in the state COMING.
 *
 * Each node of a set of shards has one mover. It works where this node leads its shard and the table has a range
 * COMING: the one of the oldest move, then the next. It needs no order beside the table, so it may end at any moment,
 * on any node: the next one asks both logs how far the move is, and goes on there. How far it is: ipc/move_progress.h.
 */
#ifndef REPLICATION_MOVER_H
#define REPLICATION_MOVER_H

#include <stdint.h>

#include "common/status.h"

/* One turn: a step of the move, or a page of what is copied. It does not fail. */
KV_CHECK Status mover_step(uint64_t *nap_us);

#endif
