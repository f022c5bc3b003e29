/*
 * lease_page.h - the walks of backend/lease.h in pages that end only when the visitor stops them.
 *
 * So the next page begins after the last item, and no client learns where a walk has paused. Both REQUIRE a read.
 * *more: the visitor has stopped the walk.
 */
#ifndef BACKEND_LEASE_PAGE_H
#define BACKEND_LEASE_PAGE_H

#include "backend/lease.h"

KV_CHECK Status op_lease_page(Client *c, uint64_t after, LeaseVisit visit, void *arg, bool *more);
/* after: a client's key; empty: from the first. */
KV_CHECK Status op_lease_page_of_keys(Client *c, uint64_t id, Slice after, ScanVisit visit, void *arg,
									  bool *more);

#endif
