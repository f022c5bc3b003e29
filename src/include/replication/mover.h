/*
 * mover.h - the process that brings ranges of other shards here (shard/mover.h says in which steps).
 *
 * A range of keys moves while clients use it. The target shard does the work: it copies the data from the source, and
 * then takes the range over. Meanwhile its replicated *table* of ranges has that range in the state COMING.
 *
 * Each node has one mover, but only the leader's works. It takes the COMING ranges one by one, oldest move first. All
 * lasting state of a move is in the logs of the two shards. So the process may die at any moment, and its successor on
 * any node continues from there. It publishes its progress in ipc/move_progress.h.
 */
#ifndef REPLICATION_MOVER_H
#define REPLICATION_MOVER_H

#include <stdint.h>

#include "common/status.h"

/*
 * Runs one iteration of the mover process, which takes one step of a move or copies one page. Sets *nap_us to the pause
 * before the next iteration. It always returns OK.
 */
KV_CHECK Status mover_step(uint64_t *nap_us);

#endif
