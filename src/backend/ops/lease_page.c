/*
 * lease_page.c - lists leases, or the keys on one lease, a page at a time (backend/lease_page.h). Runs in a backend.
 *
 * A *lease* deletes its keys unless a client renews it in time. A scan of leases or of their keys does a bounded amount
 * of work, and may pause at one that the client may not see. A cursor with that position would reveal it. So these
 * loops continue until the page is full or nothing is left, and the next page begins after the last item that the
 * client got.
 */
#include "backend/lease_page.h"

#include "backend/work.h"

Status
op_lease_page(Client *c, uint64_t after, LeaseVisit visit, void *arg, bool *more)
{
	uint64_t since_ns = 0;
	ScanEnd end;

	for (;;) {
		KV_TRY(op_lease_list(c, &after, visit, arg, &end));
		*more = end == SCAN_STOPPED;
		if (end != SCAN_PAUSED)
			return ST_OK;
		KV_TRY(work_next_walk(c, &since_ns));
	}
}

Status
op_lease_page_of_keys(Client *c, uint64_t id, Slice after, ScanVisit visit, void *arg, bool *more)
{
	ScanEnd end = SCAN_DONE;
	uint64_t since_ns = 0;
	Buf memory = { 0 };
	Status st = after.len > 0 ? op_key_copy(after, &memory, &after) : ST_OK;

	while (st == ST_OK && (st = op_lease_keys(c, id, after, visit, arg, &end)) == ST_OK &&
		   end == SCAN_PAUSED) {
		st = buf_set(&memory, slice_buf(&c->key));
		after = slice_buf(&memory);
		if (st == ST_OK)
			st = work_next_walk(c, &since_ns);
	}
	*more = end == SCAN_STOPPED;
	buf_free(&memory);
	return st;
}
