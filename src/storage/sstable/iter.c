/*
 * iter.c - iterator over one table: a cursor in each index level and one in the data block.
 *
 * Any process, under an epoch pin; memory private to the iterator. Blocks it got from the cache stay by
 * the pin, others lie in buffers of the cursors and stay until that cursor moves to another block.
 *
 * Invariant: while valid, path[i] names path[i + 1] (path[0] the root), the last one names the data block.
 * Data blocks follow each other in the file: an index that leads back is damage, so every walk ends.
 */
#include <stdlib.h>

#include "common/kv_assert.h"
#include "sstable_internal.h"

/* Entries after which the next block's frame is asked for, once its place is known, and how much of the block. */
#define AHEAD_ENTRIES 4
#define AHEAD_BYTES 768
/* Of an index block: the heads of its items, which are searched. */
#define INDEX_AHEAD_BYTES 1536

typedef struct IndexCursor {
	BlockHandle at;
	IndexView view;
	uint32_t i;
	Buf own;
} IndexCursor;

typedef struct TableIter {
	Iter base;
	const TableInfo *t;
	BlockFile file;
	bool fill_cache, past_cache, skips_damage;
	BlockHandle data_at;    /* the block that `data` moves in */
	DataCursor data;
	Buf own;                /* data block unpacked from the window */
	CacheProbe ahead;       /* for the block that is needed next; file 0: none */
	uint32_t ahead_in;      /* entries until its frame is asked for; 0: not to be */
	ReadWindow window;      /* data blocks that are not in the cache */
	uint32_t height;
	uint32_t above;         /* so many of `path` lead to the block that was opened last */
	IndexCursor path[];     /* [0] root .. [height - 1] */
} TableIter;

static void
fail(TableIter *it, Status st)
{
	it->base.valid = false;
	it->base.status = st;
}

/* Begin to look for the block that item i of this index block names, if there is such an item. */
static void
probe_child(TableIter *it, const IndexCursor *c, uint32_t i)
{
	BlockHandle h;

	it->ahead.file = 0;
	if (!it->past_cache && i < c->view.n && index_child(&c->view, i, &h))
		cache_probe_begin(&it->ahead, it->t->number, h.offset);
}

/*
 * Memory looks for the next block while this one is walked through: a fifth of a walk would be waiting for it. Walks
 * back do without.
 */
static void
look_ahead(TableIter *it)
{
	const IndexCursor *leaf = &it->path[it->height - 1];

	probe_child(it, leaf, leaf->i + 1);
	it->ahead_in = it->ahead.file != 0 ? AHEAD_ENTRIES : 0;
}

/* Load the start of a block, which is searched next: a search would wait for one line after the other. */
static void
fetch_start(Slice block)
{
	for (size_t at = 0; at < block.len && at < AHEAD_BYTES; at += 64)
		__builtin_prefetch(block.data + at);
}

static bool
find_cached(TableIter *it, uint64_t offset, Slice *out)
{
	if (it->ahead.file == it->t->number && it->ahead.offset == offset)
		return cache_probe_get(&it->ahead, CACHE_SCAN, out);
	if (!cache_lookup(it->t->number, offset, CACHE_SCAN, out))
		return false;
	fetch_start(*out);
	return true;
}

/* A data block: from the cache, else from the file with what comes after it. */
static Status
load_data(TableIter *it, BlockHandle h, Slice *out)
{
	bool cacheable = h.size <= CACHE_BLOCK_MAX && !it->past_cache;

	if (cacheable && find_cached(it, h.offset, out)) {
		window_hit(&it->window);
		return block_size_fits(*out, h) ? ST_OK
		                                : table_damaged(it->t, h.offset, "its size differs from the index");
	}
	KV_TRY(window_load(&it->window, &it->file, h, &it->own, out));
	if (cacheable && it->fill_cache)
		(void) cache_insert(it->t->number, h.offset, *out, CACHE_SCAN, out);
	return ST_OK;
}

static Status
open_data(TableIter *it)
{
	IndexCursor *leaf = &it->path[it->height - 1];
	BlockHandle h;
	Slice block;

	it->above = it->height;
	if (!index_child(&leaf->view, leaf->i, &h))
		return table_damaged(it->t, leaf->at.offset, "malformed index");
	KV_TRY(block_child_check(it->t, leaf->at, h));
	KV_TRY(load_data(it, h, &block));
	if (!data_cursor_open(&it->data, block))
		return table_damaged(it->t, h.offset, "malformed entries");
	it->data_at = h;
	look_ahead(it);
	return ST_OK;
}

/* Load the index block that path[level - 1] names (level 0: the root). */
static Status
open_index(TableIter *it, uint32_t level, BlockUse use)
{
	IndexCursor *c = &it->path[level];
	BlockHandle h = { it->t->root_offset, it->t->root_size };
	Slice block;

	it->above = level;
	if (level > 0) {
		if (!index_child(&c[-1].view, c[-1].i, &h))
			return table_damaged(it->t, c[-1].at.offset, "malformed index");
		KV_TRY(block_child_check(it->t, c[-1].at, h));
	}
	c->at = h;
	KV_TRY(block_load(&it->file, h, it->past_cache ? BLOCK_PAST : use, &c->own, &block));
	fetch_start(block);
	return index_open(&c->view, block) ? ST_OK : table_damaged(it->t, h.offset, "malformed index");
}

/* From `level` down at the first or last item of each block, to the data block. */
static Status
descend_edge(TableIter *it, uint32_t level, bool last)
{
	for (; level < it->height; level++) {
		KV_TRY(open_index(it, level, BLOCK_KEEP)); /* a scan comes by each once: no reason for it to stay long */
		it->path[level].i = last ? it->path[level].view.n - 1 : 0;
	}
	return open_data(it);
}

/* Step to the neighbouring data block. *end: there is none. */
static Status
step_block(TableIter *it, bool back, bool *end)
{
	BlockHandle from = it->data_at;
	uint32_t level = it->above;

	*end = false;
	for (;;) {
		IndexCursor *c;

		if (level == 0) {
			*end = true;
			return ST_OK;
		}
		c = &it->path[--level];
		if (back ? c->i > 0 : c->i + 1 < c->view.n) {
			c->i = back ? c->i - 1 : c->i + 1;
			break;
		}
	}
	KV_TRY(descend_edge(it, level + 1, back));
	if (back ? it->data_at.offset >= from.offset : it->data_at.offset <= from.offset)
		return table_damaged(it->t, it->path[it->height - 1].at.offset, "index out of order");
	return ST_OK;
}

/* After a data cursor call: its result becomes the iterator's. */
static inline void
settle(TableIter *it, bool ok)
{
	if (!ok) {
		fail(it, it->data.out_of_memory ? status_fail(ST_OUT_OF_MEMORY, "no memory to read a table entry")
		                                : table_damaged(it->t, it->data_at.offset, "malformed entries"));
		return;
	}
	it->base.valid = data_cursor_valid(&it->data);
	entry_copy_fresh(&it->base.entry, &it->data.entry);
}

/* The data cursor ran off its block: go on in the next one or end. */
static void
cross(TableIter *it, bool back)
{
	bool end;
	Status st;

	if (it->base.valid || it->base.status != ST_OK)
		return;
	st = step_block(it, back, &end);
	if (st != ST_OK)
		fail(it, st);
	else if (!end)
		settle(it, back ? data_cursor_last(&it->data) : data_cursor_first(&it->data));
}

/* Upwards, past each block that is damaged, and past all that a damaged index block names. */
static void
skip_damage(TableIter *it)
{
	while (it->base.status == ST_CORRUPT && it->skips_damage) {
		it->base.status = ST_OK;
		cross(it, false);
	}
}

static void
seek_edge(Iter *base, bool last)
{
	TableIter *it = (TableIter *) base;
	Status st;

	base->status = ST_OK;
	base->valid = false;
	st = descend_edge(it, 0, last);
	if (st != ST_OK)
		fail(it, st);
	else
		settle(it, last ? data_cursor_last(&it->data) : data_cursor_first(&it->data));
}

static void
op_seek_first(Iter *base)
{
	seek_edge(base, false);
	skip_damage((TableIter *) base);
}

static void
op_seek_last(Iter *base)
{
	seek_edge(base, true);
}

/* Search the index block of this level. *beyond: every entry is before (key, version). */
static Status
seek_index(TableIter *it, uint32_t level, Slice key, uint64_t version, bool *beyond)
{
	IndexCursor *c = &it->path[level];

	KV_TRY(open_index(it, level, BLOCK_STAY));
	if (!index_seek(&c->view, key, version, &c->i))
		return table_damaged(it->t, c->at.offset, "malformed index");
	*beyond = c->i == c->view.n;
	if (!*beyond)
		index_prefetch(&c->view, c->i);
	return *beyond && level > 0 ? table_damaged(it->t, c->at.offset, "index out of order") : ST_OK;
}

/* What a seek does with each block below the root, which is seldom far. */
enum { SEEK_ASK_CACHE, SEEK_FETCH, SEEK_SEARCH, SEEK_PARTS };

static bool
op_seek_step(Iter *base, Slice key, uint64_t version, uint32_t step)
{
	TableIter *it = (TableIter *) base;
	uint32_t level = (step + SEEK_SEARCH) / SEEK_PARTS, part = (step + SEEK_SEARCH) % SEEK_PARTS;
	bool beyond = false;
	Status st;

	if (part == SEEK_ASK_CACHE)
		probe_child(it, &it->path[level - 1], it->path[level - 1].i);
	if (part == SEEK_FETCH && it->ahead.file != 0)
		cache_probe_fetch(&it->ahead, 0, level < it->height ? INDEX_AHEAD_BYTES : AHEAD_BYTES);
	if (part != SEEK_SEARCH)
		return false;
	base->status = ST_OK;
	base->valid = false;
	st = level < it->height ? seek_index(it, level, key, version, &beyond) : open_data(it);
	if (st != ST_OK)
		fail(it, st);
	else if (level == it->height) {
		settle(it, data_cursor_seek(&it->data, key, version));
		cross(it, false);
	}
	skip_damage(it);
	return st != ST_OK || beyond || level == it->height;
}

static void
op_next(Iter *base)
{
	TableIter *it = (TableIter *) base;

	KV_DEBUG_ASSERT(base->valid);
	if (it->ahead_in > 0 && --it->ahead_in == 0)
		cache_probe_fetch(&it->ahead, 0, AHEAD_BYTES);
	settle(it, data_cursor_next(&it->data));
	if (!base->valid) {
		cross(it, false);
		skip_damage(it);
	}
}

static void
op_prev(Iter *base)
{
	TableIter *it = (TableIter *) base;

	KV_DEBUG_ASSERT(base->valid);
	settle(it, data_cursor_prev(&it->data));
	cross(it, true);
}

static void
op_seek_before(Iter *base, Slice key, uint64_t version)
{
	iter_seek_by_steps(base, key, version);
	if (base->valid)
		op_prev(base);
	else if (base->status == ST_OK)
		op_seek_last(base);
}

static void
op_close(Iter *base)
{
	TableIter *it = (TableIter *) base;

	for (uint32_t i = 0; i < it->height; i++)
		buf_free(&it->path[i].own);
	buf_free(&it->own);
	buf_free(&it->window.bytes);
	data_cursor_free(&it->data);
	free(it);
}

static const IterOps ops = {
	.seek_first = op_seek_first,
	.seek_last = op_seek_last,
	.seek = iter_seek_by_steps,
	.seek_before = op_seek_before,
	.next = op_next,
	.prev = op_prev,
	.close = op_close,
	.seek_step = op_seek_step,
};

Iter *
table_iter(const TableInfo *t, TableIterOptions opt)
{
	TableIter *it;

	if (t->index_height == 0 || t->index_height > TABLE_HEIGHT_MAX) {
		(void) table_damaged(t, t->root_offset, "impossible index height");
		return NULL;
	}
	it = calloc(1, sizeof(*it) + t->index_height * sizeof(IndexCursor));
	if (it == NULL) {
		(void) status_fail(ST_OUT_OF_MEMORY, "no memory to read a table");
		return NULL;
	}
	it->base.ops = &ops;
	it->t = t;
	it->file = table_blocks(t);
	it->height = t->index_height;
	it->window.always = opt.read_ahead;
	it->fill_cache = opt.fill_cache;
	it->past_cache = opt.past_cache || opt.read_ahead;
	it->skips_damage = opt.skips_damage;
	return &it->base;
}
