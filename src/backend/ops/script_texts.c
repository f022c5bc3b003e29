/*
 * script_texts.c - counts the stored texts of scripts by a walk, because they expire without a trace. A backend.
 */
#include "backend/script_texts.h"

/* One walk from *from on, which moves. NOT_FOUND: all are counted. BUSY: go on in a new read. */
static Status
measure_some(Snapshot *s, Buf *from, ScriptTexts *sum)
{
	static const uint8_t end[] = { KEYSPACE_SYSTEM, SCRIPT_TEXTS_TAG + 1 };
	Status st = ST_OK;
	Scan *scan;
	Entry e;

	KV_TRY(kvstore_scan_open(s, slice_buf(from), slice_of(end, sizeof end), false, false, false, &scan));
	kvstore_scan_keys_only(scan);
	while (sum->count < SCRIPT_TEXTS_COUNTED_MAX && (st = kvstore_scan_next(scan, &e)) == ST_OK) {
		sum->count++;
		sum->bytes += e.value.len;
	}
	if (st == ST_BUSY && kvstore_scan_last(scan).len > 0 &&
		buf_set_next(from, kvstore_scan_last(scan)) != ST_OK)
		st = ST_OUT_OF_MEMORY;
	kvstore_scan_close(scan);
	return st;
}

Status
script_texts_measure(Snapshot *s, ScriptTexts *out)
{
	static const uint8_t first[] = { KEYSPACE_SYSTEM, SCRIPT_TEXTS_TAG };
	Buf from = { 0 };
	Status st;

	*out = (ScriptTexts){ 0 };
	KV_TRY(buf_append(&from, first, sizeof first));
	while ((st = measure_some(s, &from, out)) == ST_BUSY)
		kvstore_renew_read(s);
	buf_free(&from);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
script_texts_emit(StatsEmit emit, void *arg)
{
	ScriptTexts texts;
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = script_texts_measure(&s, &texts);
	kvstore_end_read();
	if (st != ST_OK) /* a node with a damaged table still has to tell its other metrics, which report that */
		return ST_OK;
	KV_TRY(emit(arg, "script.stored", texts.count));
	return emit(arg, "script.stored_bytes", texts.bytes);
}
