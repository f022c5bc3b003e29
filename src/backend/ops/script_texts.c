/*
 * script_texts.c - counts the stored texts of scripts by a walk, because they expire without a trace. A backend.
 *
 * The Lua scripts of Redis clients are stored as system keys, named by their digests. Operators want to see them and
 * their size. An expiry writes nothing that a counter could follow, so this file scans (*walks*) those keys.
 */
#include "backend/script_texts.h"

#include "backend/shards.h"
#include "common/kv_assert.h"
#include "storage/kvstore.h"

typedef struct TextWalk {
	bool sizes_only;
	ScriptTextVisit visit;
	void *arg;
} TextWalk;

/* Scans from *from on, and advances it. Returns NOT_FOUND at the end, and BUSY if the scan needs a new read. */
static Status
walk_some(Snapshot *s, Buf *from, const TextWalk *w)
{
	static const uint8_t end[] = { KEYSPACE_SYSTEM, SCRIPT_TEXTS_TAG + 1 };
	Status st = ST_OK;
	Scan *scan;
	Entry e;

	KV_TRY(kvstore_scan_open(s, slice_buf(from), slice_of(end, sizeof end), false, false, false, &scan));
	if (w->sizes_only)
		kvstore_scan_keys_only(scan);
	while (st == ST_OK && (st = kvstore_scan_next(scan, &e)) == ST_OK)
		st = w->visit(w->arg, slice_of(e.key.data + sizeof end, e.key.len - sizeof end), &e);
	if (st == ST_BUSY && kvstore_scan_last(scan).len > 0 &&
		buf_set_next(from, kvstore_scan_last(scan)) != ST_OK)
		st = ST_OUT_OF_MEMORY;
	kvstore_scan_close(scan);
	return st;
}

static Status
walk_texts(Snapshot *s, Slice digest, const TextWalk *w)
{
	static const uint8_t first[] = { KEYSPACE_SYSTEM, SCRIPT_TEXTS_TAG };
	Buf from = { 0 };
	Status st;

	KV_TRY(buf_append(&from, first, sizeof first));
	st = buf_append_slice(&from, digest);
	if (st == ST_OK)
		while ((st = walk_some(s, &from, w)) == ST_BUSY)
			kvstore_renew_read(s);
	buf_free(&from);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* A ScriptTextVisit that adds up the texts, and ends the scan after SCRIPT_TEXTS_COUNTED_MAX of them. */
static Status
count_text(void *arg, Slice digest, const Entry *e)
{
	ScriptTexts *sum = arg;

	(void) digest;
	sum->bytes += e->value.len;
	return ++sum->count < SCRIPT_TEXTS_COUNTED_MAX ? ST_OK : ST_NOT_FOUND;
}

Status
script_texts_measure(Snapshot *s, ScriptTexts *out)
{
	*out = (ScriptTexts){ 0 };
	return walk_texts(s, slice_str(""), &(TextWalk){ true, count_text, out });
}

Status
script_texts_emit(StatsEmit emit, void *arg)
{
	ScriptTexts texts;
	Snapshot s;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	kvstore_begin_read(&s, 0);
	st = script_texts_measure(&s, &texts);
	kvstore_end_read();
	/* A node with a damaged table still has to emit its other metrics, which report the damage. */
	if (st != ST_OK)
		return ST_OK;
	KV_TRY(emit(arg, "script.stored", texts.count));
	return emit(arg, "script.stored_bytes", texts.bytes);
}

Status
script_texts_each(Slice digest, ScriptTextVisit visit, void *arg)
{
	Snapshot s;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	KV_TRY(shards_check_directory());
	kvstore_begin_read(&s, 0);
	st = walk_texts(&s, digest, &(TextWalk){ false, visit, arg });
	kvstore_end_read();
	return st;
}
