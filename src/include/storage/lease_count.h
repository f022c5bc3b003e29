/*
 * lease_count.h - about how many leases each user has. Shared memory, valid on the leader.
 *
 * A *confined* user, who can store data only within size limits, may have only a limited number of leases
 * (storage/lease.h). With this estimate, a grant need not scan all leases to check that. The process that ends expired
 * leases scans them anyway, and corrects the counts. Backends add their grants between two such scans.
 */
#ifndef STORAGE_LEASE_COUNT_H
#define STORAGE_LEASE_COUNT_H

#include <stdbool.h>
#include <stdint.h>

/*
 * Counts one more lease for the user. Returns false instead if the user has `most` already. Users whose names hash
 * alike share a count.
 */
bool lease_count_grant(const char *user, uint32_t most);

#endif
