/*
 * recent_log.c - walks over the operations of the newest log (recent_log.h).
 *
 * The store has no index by age, so the log is the cheap way to learn which keys have just changed. The newest log is
 * in a *ring* buffer that writers may overwrite at any time. So recent_log_each() copies it without a lock, and then
 * checks that the copy was still valid.
 */
#include "recent_log.h"

#include "common/kv_assert.h"
#include "ipc/scaled_bound.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "storage/history.h"

#define FOLLOW_BYTES_MAX scaled_bound(UINT64_C(1) << 30)

/*
 * Copies the log of [from, to) from the ring, which may be overwritten at any time (rule C3). Returns false if the copy
 * is not valid.
 */
static bool
copy_log(Lsn from, Lsn to, Buf *log)
{
	struct iovec piece[2];
	int n;

	buf_clear(log);
	if (buf_reserve(log, (size_t) (to - from)) != ST_OK)
		return false;
	n = wal_ring_pieces(from, to, piece);
	for (int i = 0; i < n; i++)
		if (buf_append(log, piece[i].iov_base, piece[i].iov_len) != ST_OK)
			return false;
	atomic_thread_fence(memory_order_acquire);
	return n > 0 && wal_ring_floor() <= from;
}

static bool
visit_record(const WalRecord *r, RecentVisit visit, void *arg)
{
	Reader in = reader_of(r->body.data, r->body.len);
	Op op;

	while (r->header.kind == WAL_WRITE && reader_left(&in) > 0)
		if (op_decode(&in, &op) != ST_OK || (op.kind != OP_OUTCOME_RECORD && !visit(arg, &op)))
			return false;
	return true;
}

bool
recent_log_each(Lsn from, Lsn to, uint64_t most, Buf *log, RecentVisit visit, void *arg)
{
	uint64_t term = wal_term_at(from - 8);

	if (from >= to)
		return true;
	/* A client may name any position as its snapshot. */
	if (term == 0 || to - from > most || (from | to) % 8 != 0 || !copy_log(from, to, log))
		return false;
	for (Lsn at = from; at < to;) {
		size_t off = (size_t) (at - from);
		WalRecord r;

		if (wal_record_at(slice_of(log->data + off, log->len - off), at, term, &r) != ST_OK ||
			!visit_record(&r, visit, arg))
			return false;
		term = r.header.term;
		at = r.end;
	}
	return true;
}

bool
recent_log_follow(Lsn from, Lsn to, RecentVisit visit, void *arg)
{
	HistoryWalk walk = { .at = from, .until = to };
	WalRecord r;
	bool ok;

	if (from >= to)
		return true;
	KV_DEBUG_ASSERT(to <= kvstore_applied() && atomic_load(&kvs->hold[my_slot_no]) == 0);
	ok = (kvstore_hold_log(from) || from >= wal_ring_floor()) && to - from <= FOLLOW_BYTES_MAX;
	while (ok && walk.at < to)
		ok = history_walk_next(&walk, &r) == ST_OK && visit_record(&r, visit, arg);
	history_walk_end(&walk);
	kvstore_release_log();
	return ok;
}
