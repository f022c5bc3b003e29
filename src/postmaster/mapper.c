/*
 * mapper.c - the mapper process: keeps the map of shards up to date.
 *
 * The *map* tells nodes and clients which shard has which keys, and changes when ranges move. Asking other shards can
 * block, so it has a process of its own. In a *critical section*, shared memory may be half changed.
 *
 * Work is replication/mapper.h's. It waits for other shards most of the time, and whatever it does can be done again;
 * so the stop signal ends it at once, unless it is inside a critical section.
 */
#include "replication/mapper.h"

#include "postmaster_internal.h"

void
mapper_main(void)
{
	worker_run("keeping the map of shards", mapper_step);
}
