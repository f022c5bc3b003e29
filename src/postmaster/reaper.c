/*
 * reaper.c - the reaper process: ends leases that are over. It runs once the node has had a lease.
 *
 * The work is in storage/reaper.c. All of it can be done again, so the stop signal ends the process at once, unless it
 * is inside a critical section.
 */
#include "port/child.h"
#include "postmaster_internal.h"
#include "storage/lease.h"

void
reaper_main(void)
{
	worker_stops_anywhere();
	worker_loop("ending leases", reaper_step);
	procslot_detach();
	child_exit(0);
}
