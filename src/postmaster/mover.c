/*
 * mover.c - the mover process: brings ranges of other shards here.
 *
 * To balance the shards, ranges of keys move between them while clients continue. The receiving leader copies them,
 * which takes long, so it has a process of its own. In a *critical section*, shared memory may be half changed.
 *
 * Work is replication/mover.h's. Whatever it does can be gone on with by another one; so the stop signal ends it at
 * once, unless it is inside a critical section.
 */
#include "replication/mover.h"

#include "postmaster_internal.h"

void
mover_main(void)
{
	worker_run("moving ranges from other shards", mover_step);
}
