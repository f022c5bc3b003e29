/*
 * extract_iter.c - an iterator over the tables that reads extracts in place of the tables that they stand for.
 *
 * An *extract* is a copy of the live entries of a range in which most keys are dead (extract.c). The extracts divide
 * the keys into *zones*: zone 2i + 1 is extract i, and the even zones are the gaps around them. In a gap the iterator
 * reads all tables. In an extract it reads only that, and the tables that are newer. Any process runs it, under a pin.
 */
#include <stdlib.h>

#include "lsm_internal.h"

typedef struct ZoneIter {
	Iter base;
	const Version *version;
	TableIterOptions opt;
	const RangeView *view;
	uint32_t zone;
	/* The iterator that reads this zone. It also has keys of other zones. */
	Iter *source;
} ZoneIter;

static uint32_t
zone_of(const Version *v, Slice key)
{
	uint32_t i = version_find(v->extracts, v->nextracts, key);

	return 2 * i + (i < v->nextracts && table_covers(v->extracts[i], key));
}

const Table *
extract_over(const Version *v, Slice key)
{
	uint32_t zone = zone_of(v, key);

	return zone % 2 != 0 ? v->extracts[zone / 2] : NULL;
}

bool
lsm_extracts_serve(const Version *v, Slice start, const Slice *end, uint64_t snapshot, uint64_t log_time)
{
	uint32_t i;

	if (v->nextracts == 0 || snapshot < v->extracts_at || log_time < v->extracts_time)
		return false;
	i = version_find(v->extracts, v->nextracts, start);
	return i < v->nextracts && (end == NULL || slice_cmp(v->extracts[i]->smallest, *end) < 0);
}

/* ---- the sources of a zone */

typedef struct Sources {
	const ZoneIter *it;
	uint64_t since;
	ARRAY_OF(Iter *) list;
	bool has_failed;
} Sources;

static void
add_source(Sources *s, const Table *t)
{
	Iter *source = table_iter_through(t, s->it->opt, s->it->view);

	if (source != NULL && buf_append(&s->list.buf, (const void *) &source, sizeof(Iter *)) == ST_OK)
		return;
	iter_close(source);
	s->has_failed = true;
}

static void
add_if_newer(const Table *t, void *arg)
{
	Sources *s = arg;

	if (t->info.version_max >= s->since)
		add_source(s, t);
}

static Iter *
open_extract(const ZoneIter *it, const Table *extract)
{
	Sources s = { .it = it, .since = extract_position(extract) };
	Iter *merged = NULL;

	add_source(&s, extract);
	version_visit(it->version, extract->smallest, extract->largest, add_if_newer, &s);
	if (!s.has_failed)
		merged = iter_merge(s.list.items, (int) ARRAY_COUNT(s.list));
	for (size_t i = 0; s.has_failed && i < ARRAY_COUNT(s.list); i++)
		iter_close(s.list.items[i]);
	buf_free(&s.list.buf);
	return merged;
}

/* Opens the source of a zone, which is not positioned yet. Returns false if the iterator has failed. */
static bool
enter(ZoneIter *it, uint32_t zone)
{
	if (it->source != NULL && it->zone == zone)
		return true;
	iter_close(it->source);
	it->zone = zone;
	it->source = zone % 2 != 0 ? open_extract(it, it->version->extracts[zone / 2])
							   : lsm_iter_through(it->version, it->opt, it->view);
	it->base.valid = false;
	it->base.status = it->source != NULL ? ST_OK : ST_OUT_OF_MEMORY;
	return it->source != NULL;
}

/* ---- moving */

/* A position between two keys. Version 0 is after all versions of a key, and UINT64_MAX is before them. */
typedef struct Border {
	Slice key;
	uint64_t version;
} Border;

/* Returns the border between this zone and the next one. */
static Border
border_after(const Version *v, uint32_t zone)
{
	const Table *t = v->extracts[zone / 2];

	return zone % 2 != 0 ? (Border){ t->largest, 0 } : (Border){ t->smallest, UINT64_MAX };
}

static bool
is_before(const Entry *e, Border b)
{
	int order = key_cmp(e->key, b.key);

	return order < 0 || (order == 0 && b.version == 0);
}

static void
show_source(ZoneIter *it)
{
	it->base.valid = it->source->valid;
	it->base.status = it->source->status;
	if (it->base.valid)
		entry_copy_fresh(&it->base.entry, &it->source->entry);
}

/* Shows the source's entry. If the source has left its zone, the iterator continues in the next one. */
static void
settle_forward(ZoneIter *it)
{
	while (it->source->status == ST_OK && it->zone < 2 * it->version->nextracts) {
		Border end = border_after(it->version, it->zone);

		if (it->source->valid && is_before(&it->source->entry, end))
			break;
		if (!enter(it, it->zone + 1))
			return;
		iter_seek(it->source, end.key, end.version);
	}
	show_source(it);
}

static void
settle_back(ZoneIter *it)
{
	while (it->source->status == ST_OK && it->zone > 0) {
		Border start = border_after(it->version, it->zone - 1);

		if (it->source->valid && !is_before(&it->source->entry, start))
			break;
		if (!enter(it, it->zone - 1))
			return;
		iter_seek_before(it->source, start.key, start.version);
	}
	show_source(it);
}

static void
zone_seek_first(Iter *base)
{
	ZoneIter *it = (ZoneIter *) base;

	if (!enter(it, 0))
		return;
	iter_seek_first(it->source);
	settle_forward(it);
}

static void
zone_seek_last(Iter *base)
{
	ZoneIter *it = (ZoneIter *) base;

	if (!enter(it, 2 * it->version->nextracts))
		return;
	iter_seek_last(it->source);
	settle_back(it);
}

static void
zone_seek(Iter *base, Slice key, uint64_t version)
{
	ZoneIter *it = (ZoneIter *) base;

	if (!enter(it, zone_of(it->version, key)))
		return;
	iter_seek(it->source, key, version);
	settle_forward(it);
}

static void
zone_seek_before(Iter *base, Slice key, uint64_t version)
{
	ZoneIter *it = (ZoneIter *) base;

	if (!enter(it, zone_of(it->version, key)))
		return;
	iter_seek_before(it->source, key, version);
	settle_back(it);
}

static void
zone_next(Iter *base)
{
	ZoneIter *it = (ZoneIter *) base;

	iter_next(it->source);
	settle_forward(it);
}

static void
zone_prev(Iter *base)
{
	ZoneIter *it = (ZoneIter *) base;

	iter_prev(it->source);
	settle_back(it);
}

static void
zone_close(Iter *base)
{
	iter_close(((ZoneIter *) base)->source);
	free(base);
}

static const IterOps zone_ops = {
	.seek_first = zone_seek_first,
	.seek_last = zone_seek_last,
	.seek = zone_seek,
	.seek_before = zone_seek_before,
	.next = zone_next,
	.prev = zone_prev,
	.close = zone_close,
};

Iter *
lsm_iter_extracts(const Version *v, TableIterOptions opt, const RangeView *view)
{
	ZoneIter *it = malloc(sizeof *it);

	if (it == NULL) {
		(void) status_fail(ST_OUT_OF_MEMORY, "no memory for an iterator over the tables");
		return NULL;
	}
	*it = (ZoneIter){ .base.ops = &zone_ops, .version = v, .opt = opt, .view = view };
	return &it->base;
}
