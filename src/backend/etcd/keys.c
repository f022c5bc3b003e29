/*
 * keys.c - the keys that a request names by `key` and `range_end`: permissions for them, and reads of them.
 *
 * In etcd's API this pair means one key, the range [key, range_end), or all keys from `key` on. Many methods take such
 * a pair, so this file translates it once into kvd's point reads and scans (backend/ops.h).
 */
#include "backend/work.h"
#include "common/kv_assert.h"
#include "etcd_internal.h"
#include "storage/kvstore.h"

bool
keys_are_none(Keys k)
{
	return !keys_are_one(k) && !keys_are_unbounded(k) && slice_cmp(k.key, k.end) >= 0;
}

bool
keys_contain(Keys k, Slice key)
{
	if (keys_are_one(k))
		return slice_eq(k.key, key);
	return slice_cmp(key, k.key) >= 0 && (keys_are_unbounded(k) || slice_cmp(key, k.end) < 0);
}

KeyRange
keys_range(Keys k)
{
	if (keys_are_unbounded(k))
		return (KeyRange){ .start = k.key, .unbounded = true, .heads = true };
	return (KeyRange){ .start = k.key, .end = k.end, .heads = true };
}

Status
keys_check_permissions(Client *c, Keys k, unsigned wanted, const char *action)
{
	KeyRange range = keys_range(k);
	Status st;

	if (keys_are_one(k)) {
		KV_TRY(buf_set_next(&c->key, k.key));
		range.end = slice_buf(&c->key);
	}
	st = permissions_range(&range, wanted);
	if (st != ST_OK && audit_keys_on())
		audit_range(action, &range, st);
	return st;
}

Status
keys_get(Client *c, Slice key, bool with_value, Entry *out)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	KV_TRY(op_key_copy(key, &c->key, &key));
	KV_TRY(with_value ? op_get_any(c, key, out) : op_peek_internal(c, key, out));
	out->key = key;
	return ST_OK;
}

Status
keys_walk_after(Client *c, Keys k, bool with_values, ScanVisit visit, void *arg, Buf *after)
{
	KeyRange range = keys_range(k);
	uint64_t since_ns = 0;

	while (!keys_are_none(k)) {
		ScanEnd end;

		range.from = slice_buf(after);
		range.after_from = range.skips_audit = after->len > 0;
		KV_TRY(op_scan(c, &range, false, !with_values, visit, arg, &end));
		if (end != SCAN_PAUSED)
			break;
		KV_TRY(buf_set(after, slice_buf(&c->key)));
		KV_TRY(work_next_walk(c, &since_ns));
	}
	return ST_OK;
}

Status
keys_walk(Client *c, Keys k, bool with_values, ScanVisit visit, void *arg)
{
	Buf from = { 0 };
	bool stop = false;
	Entry e;
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (keys_are_one(k)) {
		st = keys_get(c, k.key, with_values, &e);
		if (st == ST_OK)
			return visit(c, arg, &e, &stop);
		return st == ST_NOT_FOUND ? ST_OK : st;
	}
	st = keys_walk_after(c, k, with_values, visit, arg, &from);
	buf_free(&from);
	return st;
}

Status
keys_begin_past(Client *c, uint64_t revision)
{
	if (revision >= kvstore_applied())
		return status_fail(ST_OUT_OF_RANGE, "revision %llu is in the future: the current one is %llu",
						   (unsigned long long) revision, (unsigned long long) history_now().revision);
	return op_begin_read(
		c, &(ReadOptions){ .freshness = READ_LOCAL, .timeout_ms = CALL_PATIENCE_MS, .at = revision });
}
