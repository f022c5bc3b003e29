/*
 * lease_page.h - lists leases, or the keys on one lease, a page at a time.
 *
 * A *lease* deletes its keys unless a client renews it in time. The scans of backend/lease.h do a bounded amount of
 * work, and may pause at a lease or key that the client may not see. A cursor with that position would reveal it. So
 * these functions continue until the visitor stops them or nothing is left, and the next page begins after the last
 * item that the client got. Both REQUIRE an open read. *more is set if the visitor has stopped the scan.
 */
#ifndef BACKEND_LEASE_PAGE_H
#define BACKEND_LEASE_PAGE_H

#include "backend/lease.h"

KV_CHECK Status op_lease_page(Client *c, uint64_t after, LeaseVisit visit, void *arg, bool *more);
/* Visits the keys of a lease after the client's key `after`, or from the first one if that is empty. */
KV_CHECK Status op_lease_page_of_keys(Client *c, uint64_t id, Slice after, ScanVisit visit, void *arg,
									  bool *more);

#endif
