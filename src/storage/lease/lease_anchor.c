/*
 * lease_anchor.c - records for which key or lock a lease was granted (storage/lease_anchor.h).
 *
 * A client first gets a *lease*, a TTL that it renews, and then puts keys or locks on it. Each shard has its own
 * leases, and a range that moves to another shard takes along those of its keys. A lease that has no key yet would stay
 * behind. So a system key, the lease anchor, ties the lease to the sort key of its intended key, where the
 * move finds it. Anchors expire by a TTL of their own. A *cut* is a bound of a range.
 */
#include "storage/lease_anchor.h"

#include "common/kv_assert.h"
#include "kvstore_internal.h"
#include "storage/kvstore.h"
#include "storage/lease.h"

#define ANCHOR_TAG 'w'
#define ID_AT (2 + CUT_MAX + 1)
/* An anchor outlasts its lease by at least this time, because a lease does not age during an election. */
#define SLACK_MS 60000

/*
 * Builds the system key of a lease anchor. No bound of a range is longer than CUT_MAX, so the rest of the sort key
 * `sort_key` does not matter. Padding and length keep the order.
 */
static Slice
anchor_key(Slice sort_key, uint64_t id, uint8_t key[LEASE_ANCHOR_KEY_SIZE])
{
	size_t len = sort_key.len < CUT_MAX ? sort_key.len : CUT_MAX;

	memset(key, 0, LEASE_ANCHOR_KEY_SIZE);
	key[0] = KEYSPACE_SYSTEM;
	key[1] = ANCHOR_TAG;
	if (len > 0)
		memcpy(key + 2, sort_key.data, len);
	key[ID_AT - 1] = (uint8_t) len;
	put_u64(key + ID_AT, id);
	return slice_of(key, LEASE_ANCHOR_KEY_SIZE);
}

Status
lease_anchor_write(uint32_t generation, Slice sort_key, uint64_t id, uint64_t ttl_ms, int timeout_ms)
{
	uint8_t key[LEASE_ANCHOR_KEY_SIZE];
	Op op = { .kind = OP_PUT,
			  .flags = OP_TTL,
			  .key = anchor_key(sort_key, id, key),
			  .ttl_ms = 2 * (ttl_ms + SLACK_MS) };
	uint64_t version;
	Buf body = { 0 };
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_peek(&s, op.key, &e);
	kvstore_end_read();
	if (st != ST_NOT_FOUND && (st != ST_OK || e.expire_ms >= s.log_time + ttl_ms + SLACK_MS))
		return st;
	st = op_encode(&body, &op);
	if (st == ST_OK)
		st = kvstore_write_urgent(generation, &body, 1, timeout_ms, &version);
	buf_free(&body);
	return st;
}

static Status
visit_anchor(Snapshot *s, const Entry *anchor, LeaseAnchorVisit visit, void *arg)
{
	uint64_t left_ms = 0;
	Lease lease;
	Status st;

	if (anchor->kind != ENTRY_PUT || anchor->key.len != LEASE_ANCHOR_KEY_SIZE)
		return ST_OK;
	st = lease_get(s, get_u64(anchor->key.data + ID_AT), &lease);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	KV_TRY(lease_left(s, &lease, &left_ms));
	return left_ms > 0 ? visit(arg, lease.id) : ST_OK;
}

static Status
visit_anchors(Snapshot *s, Scan *scan, LeaseAnchorWalk *w)
{
	Entry e;
	Status st;

	while ((st = kvstore_scan_next(scan, &e)) == ST_OK) {
		KV_TRY(visit_anchor(s, &e, w->visit, w->arg));
		KV_TRY(buf_set(&w->last, e.key));
	}
	if (st == ST_BUSY)
		KV_TRY(buf_set(&w->last, kvstore_scan_last(scan)));
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
lease_anchor_each(Snapshot *s, const Cut *start, const Cut *end, LeaseAnchorWalk *w)
{
	static const uint8_t after_all[] = { KEYSPACE_SYSTEM, ANCHOR_TAG + 1 };
	uint8_t first[LEASE_ANCHOR_KEY_SIZE], last[LEASE_ANCHOR_KEY_SIZE];
	Slice from = anchor_key(slice_of(start->bytes, start->len), 0, first);
	Slice to = end->len > 0 && cut_database(end) == 0 ? anchor_key(slice_of(end->bytes, end->len), 0, last)
													  : slice_of(after_all, sizeof after_all);
	Scan *scan;
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (cut_database(start) != 0) /* Leases are granted for keys of database 0. */
		return ST_OK;
	KV_TRY(scan_open_changes(s, slice_cmp(w->from, from) > 0 ? w->from : from, to, w->since, &scan));
	st = visit_anchors(s, scan, w);
	kvstore_scan_close(scan);
	return st;
}
