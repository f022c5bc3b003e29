/*
 * fetcher.c - the fetcher process: brings what a follower lacks when it is far behind.
 *
 * Work is replication/catchup/fetch.c's. It waits for another node most of the time, and nothing that it leaves on disk
 * cannot be gone on with at the next start; so the stop signal ends it at once, unless it is inside a critical
 * section, where it goes on to the next step.
 */
#include "postmaster_internal.h"
#include "replication/fetch.h"

void
fetcher_main(void)
{
	worker_run("fetching from another node", fetch_step);
}
