/*
 * changes_deadline.c - looks up the deadlines of single keys, for a reader that times their expiry itself.
 *
 * Such a reader has a feed with FEED_NO_EXPIRY, which scans no keys, and whose EVENT_PUTs tell it each later deadline.
 */
#include "changes_internal.h"
#include "storage/kvstore.h"

/* `now` and `then` both have the log time of the cursor, so a key that has expired since is still found. */
static Status
visit_deadline(Snapshot *now, Snapshot *then, Slice name, Buf *key, EventVisit visit, void *arg)
{
	Event e = { .kind = EVENT_EXPIRE, .space = name.data[0], .key = slice_after(name, 1) };
	uint16_t slot = shard_is_hashed() ? shard_slot(e.key) : 0;
	const uint8_t head[] = { e.space, (uint8_t) (slot >> 8), (uint8_t) slot };
	Entry found;
	Status st;

	KV_TRY(buf_set(key, slice_of(head, shard_is_hashed() ? sizeof head : 1)));
	KV_TRY(buf_append_slice(key, e.key));
	st = kvstore_peek(now, slice_buf(key), &found);
	/* The key may have moved since, to a shard that the reader has asked before it arrived there. */
	if (st == ST_NOT_FOUND && shard_number() != 0)
		st = kvstore_peek(then, slice_buf(key), &found);
	if (st != ST_OK || found.expire_ms == 0)
		return st == ST_NOT_FOUND ? ST_OK : st;
	e.entry.expire_ms = found.expire_ms;
	return visit(arg, &e);
}

Status
changes_each_deadline(uint64_t cursor, const SliceArray *names, EventVisit visit, void *arg)
{
	Lsn from = cursor_position(cursor) < kvstore_applied() ? cursor_position(cursor) : kvstore_applied();
	HistoryPosition position = { 0 };
	Buf key = { 0 };
	Snapshot s;
	Status st;

	KV_TRY(history_begin_read_before(&s, &from, HISTORY_ADMITTED));
	st = history_locate(&s, from, &position);
	for (size_t i = 0; i < ARRAY_COUNT(*names) && st == ST_OK; i++) {
		Snapshot now = { .at = s.at, .log_time = position.time };
		Snapshot then = { .at = position.cursor, .log_time = position.time };

		st = visit_deadline(&now, &then, names->items[i], &key, visit, arg);
	}
	history_end_read();
	buf_free(&key);
	return st;
}
