/*
 * lease_bridge.c - a new leader renews all leases while it cannot take their clients' renewals (rule E6).
 *
 * A client's *lease* expires, and its keys are deleted, unless it is renewed within its TTL. Leases age from the start
 * of a Raft term, but clients may write only once the log up to there is applied. If most disks are slow, that takes
 * long enough to expire the leases of healthy clients. So the leader's clean-up process, the reaper, renews each lease
 * whenever another quarter of its TTL has passed in this wait. An ordinary election is too short to prolong any, and a
 * renewal cannot bring back a lease that has expired.
 */
#include "common/process_local.h"
#include "ipc/logclock.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "lease_internal.h"
#include "port/clock.h"

#define RENEWALS_PER_TTL 4

typedef struct Bridge {
	uint32_t generation;
	uint64_t began_ms; /* The monotonic time at which the wait began. */
	/* The current scan makes the renewals that are due in this interval of the wait. */
	uint64_t done_ms, until_ms;
} Bridge;

static Status
renew_if_due(void *arg, const Entry *e, bool *stop)
{
	const Bridge *b = arg;
	Buf body = { 0 };
	Lsn start, end;
	Lease lease;
	Slice part;
	Status st;

	*stop = false;
	KV_TRY(lease_decode(e, &lease));
	if (b->done_ms * RENEWALS_PER_TTL / lease.ttl_ms == b->until_ms * RENEWALS_PER_TTL / lease.ttl_ms)
		return ST_OK;
	st = lease_encode_change(
		&body, &(LeaseChange){ .action = LEASE_RENEW, .id = lease.id, .user = slice_str(lease.user) }, 0);
	part = slice_buf(&body);
	if (st == ST_OK)
		st = wal_insert(b->generation, WAL_WRITE, 1, logclock_now(), &part, 1, &start, &end);
	buf_free(&body);
	return st;
}

Status
lease_bridge(uint32_t generation)
{
	static PROCESS_LOCAL Bridge b;
	LeaseWalk w = { 0 };
	Status st;

	if (b.generation != generation)
		b = (Bridge){ .generation = generation, .began_ms = clock_mono_ms() };
	b.done_ms = b.until_ms;
	b.until_ms = clock_mono_ms() - b.began_ms;
	if (b.until_ms < LEASE_TTL_MIN_MS / RENEWALS_PER_TTL || wal_out_of_space())
		return ST_OK;
	for (st = lease_walk_leases(&w, 0); st == ST_OK && !w.done;) {
		Snapshot s;

		kvstore_begin_read(&s, 0);
		st = lease_walk_on_readable(&w, &s, renew_if_due, &b);
		kvstore_end_read();
	}
	lease_walk_free(&w);
	procslot_wake(PROC_WALWRITER);
	procslot_wake(PROC_CONSENSUS);
	return st == ST_NOT_LEADER || st == ST_BUSY ? ST_OK : st;
}
