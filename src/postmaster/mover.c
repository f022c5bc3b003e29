/*
 * mover.c - the mover process: brings ranges of other shards here.
 *
 * To balance the shards, ranges of keys move between them while clients continue. The receiving leader copies them,
 * which takes long, so it has a process of its own. This is only its entry point; the work is in replication/mover.h.
 *
 * A later mover can resume an interrupted move. So the stop signal ends the process at once, unless it is in the
 * middle of a change to shared memory (a critical section).
 */
#include "replication/mover.h"

#include "postmaster_internal.h"

void
mover_main(void)
{
	worker_run("moving ranges from other shards", mover_step);
}
