/*
 * sweep_saved.c - reads and encodes the sweeper's saved progress (sweep_saved.h).
 *
 * The sweeper deletes the elements of deleted collections in a background process of the leader, and finds them by
 * following the log. It saves its log position, and the time when the next collection expires, in a replicated system
 * key. Without that, each new leader would have to check all collections again.
 */
#include "sweep_saved.h"

#include "common/kv_assert.h"
#include "kvstore_internal.h"
#include "storage/kvstore.h"

#define SAVED_BYTES 16

Status
sweep_saved_read(SweepSaved *out)
{
	Snapshot s;
	Entry e;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	*out = (SweepSaved){ 0 };
	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, sweep_saved_key(), &e);
	if (st == ST_OK && e.value.len == SAVED_BYTES && get_u64(e.value.data) <= s.at)
		*out = (SweepSaved){ get_u64(e.value.data), get_u64(e.value.data + 8) };
	kvstore_end_read();
	return st == ST_NOT_FOUND || st == ST_CORRUPT ? ST_OK : st;
}

Status
sweep_saved_encode(const SweepSaved *saved, Buf *body)
{
	uint8_t value[SAVED_BYTES];

	put_u64(value, saved->swept);
	put_u64(value + 8, saved->due);
	return op_encode(
		body, &(Op){ .kind = OP_PUT, .key = sweep_saved_key(), .value = slice_of(value, sizeof value) });
}
