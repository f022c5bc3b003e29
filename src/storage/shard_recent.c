/*
 * shard_recent.c - which keys the newest log has touched: the last rounds of a copy are as short as what they bring.
 *
 * Run by any process, within a read. A memtable holds many more entries than changed a moment ago, and nothing in it
 * tells them apart; but the end of the log is in its ring. What does not work out here is found by walking.
 */
#include <stdlib.h>

#include "common/coding.h"
#include "kvstore_internal.h"

/* More log is dearer than a walk, as a rule. */
uint64_t shard_recent_log = 4u * 1048576;

/* A copy of [from, to) from the ring: it may be overwritten at any moment (rule C3). */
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

/* Range deletions travel by themselves. */
static bool
take_keys(const WalRecord *r, Slice start, Slice end, RecentKeys *out)
{
	Reader in = reader_of(r->body.data, r->body.len);
	Op op;

	while (r->header.kind == WAL_WRITE && reader_left(&in) > 0) {
		if (op_decode(&in, &op) != ST_OK)
			return false;
		out->ranges |= op.kind == OP_DELETE_RANGE || op.kind == OP_SHARD;
		if (op.kind != OP_DELETE_RANGE && slice_cmp(start, op.key) <= 0 && slice_cmp(op.key, end) < 0 &&
			buf_append(&out->keys, &op.key, sizeof op.key) != ST_OK)
			return false;
	}
	return true;
}

static int
key_order(const void *a, const void *b)
{
	return slice_cmp(*(const Slice *) a, *(const Slice *) b);
}

bool
recent_keys(Lsn from, Lsn to, uint64_t most, Slice start, Slice end, RecentKeys *out)
{
	uint64_t term = wal_term_at(from - 8);
	Slice *key;
	size_t n;

	buf_clear(&out->keys);
	out->n = 0;
	out->ranges = false;
	if (from >= to)
		return true;
	/* A client may name any position as its snapshot. */
	if (term == 0 || to - from > most || (from | to) % 8 != 0 || !copy_log(from, to, &out->log))
		return false;
	for (Lsn at = from; at < to;) {
		size_t off = (size_t) (at - from);
		WalRecord r;

		if (wal_record_at(slice_of(out->log.data + off, out->log.len - off), at, term, &r) != ST_OK ||
			!take_keys(&r, start, end, out))
			return false;
		term = r.header.term;
		at = r.end;
	}
	key = (Slice *) (void *) out->keys.data;
	n = out->keys.len / sizeof *key;
	if (n > 0)
		qsort(key, n, sizeof *key, key_order);
	for (size_t i = 0; i < n; i++)
		if (out->n == 0 || !slice_eq(key[out->n - 1], key[i]))
			key[out->n++] = key[i];
	return true;
}

bool
shard_recent_keys(Lsn from, Lsn to, Slice start, Slice end, RecentKeys *out)
{
	return recent_keys(from, to, shard_recent_log, start, end, out);
}

void
shard_recent_free(RecentKeys *r)
{
	buf_free(&r->log);
	buf_free(&r->keys);
}
