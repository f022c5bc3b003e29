/*
 * changes_walk.c - the watched keys as of one snapshot, a page at a time: for initial keys, deadlines and expanded
 * range deletions.
 *
 * A *feed* makes a watcher's events from the log (storage/changes.h). But the log does not tell which keys exist when
 * the watch begins, when those expire, or which keys a range deletion has removed. For these, the feed scans (*walks*)
 * the store at a snapshot.
 *
 * Walks bypass the block cache and the hints by which scans skip stretches of deleted keys, since those hints describe
 * the present.
 */
#include "changes_internal.h"

static bool
table_has_deadlines(const Table *t, Slice start, Slice end)
{
	return t->info.expiring > 0 && slice_cmp(t->largest, start) >= 0 && slice_cmp(t->smallest, end) < 0;
}

static bool
may_have_deadlines(Slice start, Slice end)
{
	const Superversion *sv = read_superversion();

	if (memtable_has_deadlines(sv->active))
		return true;
	for (int i = 0; i < sv->nfrozen; i++)
		if (memtable_has_deadlines(sv->frozen[i]))
			return true;
	for (int level = 0; level < LSM_LEVELS; level++)
		for (uint32_t i = 0; i < sv->version->ntables[level]; i++)
			if (table_has_deadlines(sv->version->tables[level][i], start, end))
				return true;
	return false;
}

/* Seeks from an unwatched hashed key to where the next watched range begins, in the key's slot or in the next one. */
static Status
seek_in_slots(Feed *f, Scan *sc, Slice key, Buf *next)
{
	uint32_t slot = (uint32_t) key.data[1] << 8 | key.data[2];
	uint8_t prefix[1 + SHARD_SORT_KEY_PREFIX] = { key.data[0] };
	const Span *spans;
	size_t n, i;
	bool in_slot;

	KV_TRY(watched_spans(&f->watched, SPANS_RANGES, 0, &spans, &n));
	i = spans_find(spans, n, key.data[0], changes_given_key(key));
	in_slot = i < n && spans[i].start.data[0] == key.data[0];
	slot += !in_slot;
	prefix[1] = (uint8_t) (slot >> 8);
	prefix[2] = (uint8_t) slot;
	KV_TRY(buf_set(next, slice_of(prefix, sizeof prefix)));
	if (in_slot)
		KV_TRY(buf_append(next, spans[i].start.data + 1, spans[i].start.len - 1));
	return kvstore_scan_seek(sc, slice_buf(next));
}

static Status
visit_entry(Feed *f, const KeyWalk *w, Scan *sc, const Entry *e, Buf *next)
{
	bool watched = true;
	Status st;

	f->page->scanned++;
	if (shard_is_hashed())
		KV_TRY(watched_has(&f->watched, e->key, UINT64_MAX, &watched));
	if (!watched)
		return f->watched.singles == 0 ? seek_in_slots(f, sc, e->key, next) : ST_OK;
	st = w->visit(f, e);
	if (f->page_over)
		KV_TRY(buf_set(next, e->key));
	return st;
}

static Status
visit_entries(Feed *f, const KeyWalk *w, Scan *sc, Buf *next)
{
	Entry e;
	Status st;

	while ((st = kvstore_scan_next(sc, &e)) == ST_OK)
		KV_TRY(visit_entry(f, w, sc, &e, next));
	if (st != ST_BUSY)
		return st == ST_NOT_FOUND ? ST_OK : st;
	KV_TRY(buf_set_next(next, kvstore_scan_last(sc)));
	return changes_end_page(f);
}

/* Visits the live entries from *next up to `end`. */
static Status
walk_span(Feed *f, const KeyWalk *w, Slice end, Buf *next)
{
	Snapshot then = { .at = w->at, .log_time = w->time, .joins_chunks = true };
	Scan *sc;
	Status st;

	KV_TRY(changes_step(f));
	KV_TRY(kvstore_scan_open(&then, slice_buf(next), end, false, false, false, &sc));
	if (w->keys_only)
		kvstore_scan_keys_only(sc);
	st = visit_entries(f, w, sc, next);
	kvstore_scan_close(sc);
	return st;
}

Status
changes_walk(Feed *f, const KeyWalk *w, Buf *next)
{
	const Span *spans;
	size_t n;

	KV_TRY(watched_spans(&f->watched, w->spans, 0, &spans, &n));
	if (n > 0 && w->deadlines_only && !may_have_deadlines(spans[0].start, spans[n - 1].end))
		n = 0;
	if (slice_cmp(slice_buf(next), w->start) < 0)
		KV_TRY(buf_set(next, w->start));
	for (size_t i = spans_find(spans, n, next->data[0], slice_of(next->data + 1, next->len - 1));
		 i < n && slice_cmp(spans[i].start, w->end) < 0; i++) {
		if (slice_cmp(slice_buf(next), spans[i].start) < 0)
			KV_TRY(buf_set(next, spans[i].start));
		KV_TRY(walk_span(f, w, slice_cmp(spans[i].end, w->end) < 0 ? spans[i].end : w->end, next));
		KV_TRY(buf_set(next, spans[i].end));
	}
	buf_clear(next);
	return ST_OK;
}
