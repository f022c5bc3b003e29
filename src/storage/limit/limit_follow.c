/*
 * limit_follow.c - keeps the measured sizes of caches and quotas current by following the log.
 *
 * Caches and quotas limit the bytes under a key prefix. Measuring all its keys again after each write would cost too
 * much. So this file reads the log since the last step, and tells each limit's *meter*, its running sum
 * (limit_meter.c), which keys have changed. If too many have, the meter measures from the start. If the limit is *far*
 * from full, the meter pauses instead, because an upper bound is enough there. The leader's background process for
 * clean-up runs it.
 */
#include "ipc/scaled_bound.h"
#include "ipc/shortcut.h"
#include "limit_internal.h"
#include "port/clock.h"
#include "recent_log.h"

/* If the keys that have changed in one step take more memory, their limit is measured again. */
#define CHANGED_BYTES_MAX scaled_bound((size_t) 128 << 20)
/* The meter of a limit that is far from full pauses rather than look up more keys than this in one step. */
#define FAR_KEYS_MAX 16384
/* If a range deletion has more keys than this, the limits that it may concern are measured again. */
#define RANGE_KEYS_MAX 65536

typedef struct Follower {
	Meter *meters;
	MeterView *view;
	size_t changed_bytes;
	Status failure;
} Follower;

static Meter *
meter_at(const Follower *f, int i)
{
	return &f->meters[f->view->table->limit[i].slot];
}

static bool
listens(const Meter *m)
{
	return !m->fresh && m->paused_ms == 0;
}

/* Restarts the meters that have a bit in `which`. The bits are in the order of the table of limits. */
static Status
restart_meters(Follower *f, uint64_t which)
{
	for (int i = 0; i < f->view->table->n; i++)
		if ((which >> i & 1) != 0 && listens(meter_at(f, i)))
			KV_TRY(meter_restart(meter_at(f, i), f->view->now.log_time));
	return ST_OK;
}

/* Tells the meter of a key's limit that the key has changed. A changed part also changes the size of its collection. */
static Status
meter_key(Follower *f, Slice key)
{
	const SizeLimit *l;
	Slice head;
	Meter *m;

	KV_TRY(limit_of_key(f->view->table, key, &f->view->head, &head, &l));
	if (l == NULL || !listens(&f->meters[l->slot]) || !meter_owns(f->view, head, false))
		return ST_OK;
	m = &f->meters[l->slot];
	f->changed_bytes -= key_table_bytes(&m->changed);
	if (m->far && m->changed.n > FAR_KEYS_MAX) {
		m->paused_ms = clock_mono_ms();
		shortcut_count(SHORTCUT_FAR_LIMIT);
		key_table_free(&m->changed);
		return ST_OK;
	}
	if (f->changed_bytes + key_table_bytes(&m->changed) > CHANGED_BYTES_MAX)
		return meter_restart(m, f->view->now.log_time);
	KV_TRY(meter_record_change(m, head));
	if (head.data != key.data)
		KV_TRY(meter_record_change(m, key));
	f->changed_bytes += key_table_bytes(&m->changed);
	return ST_OK;
}

/* Sets *out to whether the range that `op` deletes may have keys of this limit. */
static Status
overlaps(Follower *f, const SizeLimit *l, const Op *op, bool *out)
{
	Buf *bound = &f->view->head;
	Slice start;

	*out = op->key.data[0] % KEYSPACE_PARTS == l->space || size_limit_spans_databases(l);
	if (!*out || shard_is_hashed() || size_limit_spans_databases(l))
		return ST_OK;
	KV_TRY(buf_set(bound, slice_of(&l->space, 1)));
	KV_TRY(buf_append_slice(bound, size_limit_prefix(l)));
	if (is_parts_keyspace(op->key.data[0])) {
		KV_TRY(parts_bound(slice_buf(bound), &f->view->scratch));
		bound = &f->view->scratch;
	}
	start = slice_buf(bound);
	*out = slice_has_prefix(op->key, start) ||
		   (slice_cmp(op->key, start) < 0 && slice_cmp(start, op->value) < 0);
	return ST_OK;
}

/*
 * Tells the meters of the keys that a range deletion has removed. Those were in the earlier snapshot, or else the log
 * names them. Returns BUSY if they are too many.
 */
static Status
meter_keys_of_range(Follower *f, const Op *op)
{
	Scan *scan;
	Entry e;
	Status st;

	KV_TRY(kvstore_scan_open(&f->view->before, op->key, op->value, false, false, false, &scan));
	kvstore_scan_keys_only(scan);
	scan_bound(scan, RANGE_KEYS_MAX, SCAN_MS_MAX);
	do {
		st = kvstore_scan_next(scan, &e);
		if (st == ST_OK)
			st = meter_key(f, e.key);
	} while (st == ST_OK);
	kvstore_scan_close(scan);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Returns the prefix that all keys in the range of a range deletion share. */
static Slice
shared_start(const Op *op)
{
	Slice start = op->key, end = op->value;
	size_t n = 0;

	while (n < start.len && n < end.len && start.data[n] == end.data[n])
		n++;
	if (n < start.len && n + 1 == end.len && start.data[n] + 1 == end.data[n])
		n++;
	return slice_of(start.data, n);
}

/*
 * Clears the bits of the limits that cannot have a key of the deleted range, given the prefix that its keys share.
 * Either a limit with a longer prefix has all these keys, or they lie in one hash slot and have another prefix.
 */
static Status
narrow_meters(Follower *f, const Op *op, uint64_t *which)
{
	Slice start = shared_start(op);
	size_t before = limit_key_before();
	const SizeLimit *around;
	bool whole = false;

	if (start.len > 0 && is_parts_keyspace(start.data[0])) {
		KV_TRY(part_head_start(start, &f->view->head, &whole));
		start = slice_buf(&f->view->head);
	}
	if (start.len < before)
		return ST_OK;
	start = slice_of(start.data + before, start.len - before);
	around = size_limits_find(f->view->table, op->key.data[0] % KEYSPACE_PARTS, start);
	for (int i = 0; i < f->view->table->n; i++) {
		const SizeLimit *l = &f->view->table->limit[i];

		if (l != around && (whole || !slice_has_prefix(size_limit_prefix(l), start)))
			*which &= ~(UINT64_C(1) << i);
	}
	return ST_OK;
}

static Status
meter_range(Follower *f, const Op *op)
{
	uint64_t which = 0;
	Status st;

	for (int i = 0; i < f->view->table->n; i++) {
		bool met;

		KV_TRY(overlaps(f, &f->view->table->limit[i], op, &met));
		which |= (uint64_t) (met && listens(meter_at(f, i))) << i;
	}
	KV_TRY(narrow_meters(f, op, &which));
	st = which != 0 ? meter_keys_of_range(f, op) : ST_OK;
	return st == ST_BUSY ? restart_meters(f, which) : st;
}

/* A RecentVisit that tells the meters which keys an operation may have changed. */
static bool
meter_op(void *arg, const Op *op)
{
	Follower *f = arg;

	if (op->key.data[0] != KEYSPACE_SYSTEM && op->kind != OP_CHECK)
		f->failure = op->kind == OP_DELETE_RANGE ? meter_range(f, op) : meter_key(f, op->key);
	return f->failure == ST_OK;
}

Status
follow_log(Meter *meters, MeterView *v)
{
	Follower f = { meters, v, .failure = ST_OK };
	bool any = false;

	for (int i = 0; i < v->table->n; i++)
		any |= listens(meter_at(&f, i));
	if (any && !recent_log_follow(v->before.at, v->now.at, meter_op, &f))
		KV_TRY(f.failure != ST_OK ? f.failure : restart_meters(&f, UINT64_MAX));
	for (int i = 0; i < v->table->n; i++) {
		Meter *m = meter_at(&f, i);
		uint64_t began_ns = clock_mono_ns();

		KV_TRY(meter_take_changes(m, v));
		m->debt_ns += clock_mono_ns() - began_ns;
		m->fresh = false;
	}
	return ST_OK;
}
