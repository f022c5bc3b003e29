/*
 * checker.c - the checker process: hashes the node's contents when the replicas are to be compared.
 *
 * Work is replication/check.h's: long, but only reading; so the stop signal ends it at once, unless it is inside
 * a critical section.
 */
#include "postmaster_internal.h"
#include "replication/check.h"

void
checker_main(void)
{
	worker_run("comparing contents", check_step);
}
