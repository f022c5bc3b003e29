/*
 * lease_count.h - about how many leases each user has. Shared memory, valid on the leader.
 *
 * A confined user may have only a limited number of leases (storage/lease.h). With this estimate, a grant need not scan
 * all leases to check that. The *reaper*, the process that ends expired leases, scans them anyway.
 *
 * The reaper stores what its last walk over the leases has found, and backends add their grants in between.
 */
#ifndef STORAGE_LEASE_COUNT_H
#define STORAGE_LEASE_COUNT_H

#include <stdbool.h>
#include <stdint.h>

/* Counts one more lease. False: the user has `most` already. Users whose names hash alike share a count. */
bool lease_count_grant(const char *user, uint32_t most);

#endif
