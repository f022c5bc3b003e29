/*
 * mapper.c - the mapper process: keeps the map of shards up to date.
 *
 * The *map* tells nodes and clients which shard has which keys, and changes when ranges move. Updating it mostly means
 * waiting for other shards, so it has a process of its own. This is only its entry point; the work is in
 * replication/mapper.h.
 *
 * Each step can be repeated safely. So the stop signal ends the process at once, unless it is in the middle of a
 * change to shared memory (a critical section).
 */
#include "replication/mapper.h"

#include "postmaster_internal.h"

void
mapper_main(void)
{
	worker_run("keeping the map of shards", mapper_step);
}
