/*
 * flush.c - a memtable becomes tables of level 0, and value files; which versions flush and compaction keep.
 *
 * New writes collect in a *memtable* in memory. It has to be written to sorted files, the *tables*, before its memory
 * and its log can be reused. Large values go into separate *value files*, so that compaction need not copy them. An old
 * version of a key is kept only if some snapshot may still see it.
 *
 * Compaction worker only. A large value is written once, however many versions of its key have it. One that the tables
 * have already stays in its file.
 */
#include "common/arena.h"
#include "common/kv_assert.h"
#include "ipc/epoch.h"
#include "ipc/scaled_bound.h"
#include "lsm_internal.h"
#include "port/fs.h"

/*
 * A flushed table ends at the next key once it refers to this many value files. Keys that only got a new TTL may refer
 * to any value file, but a table may refer to at most VALUE_SHARES_MAX. The difference is room for the versions of its
 * last key.
 */
#define FLUSH_SHARES_MAX scaled_bound(VALUE_SHARES_MAX - 1024)

static bool
hidden_from_all(KeepRule *r, const Entry *e)
{
	if (!cover_holds(&r->cover, e->key)) {
		r->cover = COVER_ALL;
		range_set_cover(r->ranges, e->key, r->oldest, &r->cover);
	}
	return e->version < r->cover.version;
}

Status
keep_rule(KeepRule *r, const Entry *e, Keep *out, bool *new_key)
{
	*new_key = !r->started || !slice_eq(slice_buf(&r->key), e->key);
	if (*new_key) {
		KV_TRY(buf_set(&r->key, e->key));
		r->started = true;
		r->covered = false;
	}
	*out = e->version >= r->oldest ? KEEP : r->covered ? DROP : KEEP_NEWEST_BELOW;
	if (*out == KEEP_NEWEST_BELOW)
		r->covered = true;
	if (r->ranges != NULL && *out != DROP && hidden_from_all(r, e)) {
		r->hidden++;
		*out = DROP;
	}
	return ST_OK;
}

/* Where an entry's value comes from. */
typedef struct Source {
	/* The value in the memtable, or NULL if it is not there or is too short to be shared. */
	const void *bytes;
	uint64_t version; /* The version that has the value in the tables, or 0. */
	bool written;     /* True if this flush has put the value into a value file. */
} Source;

typedef struct Flush {
	Edit *edit;
	KeepRule rule;
	ValueWriter values;
	TableBuilder *builder; /* The table that is being written, or NULL if none is open. */
	KeyClass last_class;   /* The class of the keys in that table. */
	uint64_t bytes;
	/* The source of the value of this key's version that was written last. */
	Source last;
	Buf older; /* What the tables have for an ENTRY_SAME_VALUE. */
} Flush;

static Status
finish_flush_table(Flush *f)
{
	TableBuilder *b = f->builder;
	uint64_t bytes;

	if (b == NULL)
		return ST_OK;
	f->builder = NULL;
	KV_TRY(writer_finish(b, f->edit, 0, &bytes));
	f->bytes += bytes;
	return ST_OK;
}

static Source
source_of(const Entry *e)
{
	if (e->kind == ENTRY_SAME_VALUE)
		return (Source){ .version = same_value_version(e->value) };
	return (Source){ .bytes = e->value.len > SAME_VALUE_SIZE ? e->value.data : NULL };
}

/*
 * Replaces e's value by what the table is to store, which may be a reference into a value file. A value that several
 * versions share goes into a value file, whatever blob_threshold is by now.
 */
static Status
store_value(Flush *f, Entry *e)
{
	Source s = source_of(e);
	bool repeats =
		(s.bytes != NULL || s.version != 0) && s.bytes == f->last.bytes && s.version == f->last.version;

	if (repeats && f->last.written) {
		value_writer_again(&f->values, e);
		return ST_OK;
	}
	if (e->kind == ENTRY_SAME_VALUE) {
		bool pin = !epoch_pinned(); /* Blocks come through the cache, so this lookup needs a pin. */
		Status st;

		if (pin)
			epoch_enter();
		st = lsm_follow_value(lsm_writer.current, e, &f->older);
		if (pin)
			epoch_leave();
		KV_TRY(st);
	}
	s.written = e->kind == ENTRY_PUT && (repeats || lsm_keeps_apart(e->value.len));
	f->last = s;
	return s.written ? value_writer_put(&f->values, e) : ST_OK;
}

static bool
table_ends_before(const Flush *f, Slice key)
{
	uint32_t shares;

	(void) table_builder_shares(f->builder, &shares);
	return f->last_class != key_class(key) || shares >= FLUSH_SHARES_MAX;
}

static Status
flush_entries(Flush *f, Iter *src)
{
	for (iter_seek_first(src); src->valid; iter_next(src)) {
		Entry e = src->entry;
		Keep keep;
		bool new_key;

		KV_TRY(keep_rule(&f->rule, &e, &keep, &new_key));
		if (new_key)
			f->last = (Source){ 0 };
		if (new_key && f->builder != NULL && table_ends_before(f, e.key))
			KV_TRY(finish_flush_table(f));
		if (keep == DROP)
			continue;
		f->last_class = key_class(e.key);
		if (f->builder == NULL)
			KV_TRY(writer_builder(0, 0, &f->builder));
		KV_TRY(store_value(f, &e));
		KV_TRY(table_builder_add(f->builder, &e));
	}
	KV_TRY(src->status);
	return value_writer_finish(&f->values);
}

/*
 * Writes the entries to tables. As a rule there is one table for each class of keys, however large the memtable. No key
 * is in two of them.
 */
static Status
flush_tables(Iter *src, const RangeSet *ranges, Edit *e, uint64_t *bytes)
{
	Flush f = { .edit = e, .rule = { .oldest = e->oldest, .ranges = ranges }, .values = { .edit = e } };
	Status st = flush_entries(&f, src);

	buf_free(&f.rule.key);
	buf_free(&f.older);
	figure_add(&lsm_shared->range_entries, f.rule.hidden);
	if (st != ST_OK) {
		value_writer_abandon(&f.values);
		if (f.builder != NULL)
			table_builder_abandon(f.builder);
		return st;
	}
	KV_TRY(finish_flush_table(&f));
	if (f.bytes == 0)
		return ST_OK;
	*bytes = f.bytes + f.values.bytes;
	return fs_sync_dir(LSM_TABLES_DIR);
}

static void
count_flush(uint64_t bytes)
{
	figure_add(&lsm_shared->flushes, 1);
	figure_add(&lsm_shared->flush_bytes, bytes);
	figure_add(&lsm_shared->level_in[0], bytes);
	figure_add(&lsm_shared->level_written[0], bytes);
}

uint64_t
ranges_applied_by(uint64_t oldest, uint64_t flushed)
{
	return oldest < flushed ? oldest : flushed;
}

Status
lsm_flush(Iter *src, const LsmState *state, uint64_t oldest, Version **out)
{
	return lsm_flush_ranges(src, NULL, 0, state, oldest, out);
}

Status
lsm_flush_ranges(Iter *src, const RangeDelete *list, uint32_t n, const LsmState *state, uint64_t oldest,
				 Version **out)
{
	Edit e = { .has_state = true,
			   .state = *state,
			   .oldest = oldest,
			   .ranges_applied = ranges_applied_by(oldest, state->flushed) };
	RangeSet *own = NULL;
	uint64_t bytes = 0;
	Status st;

	KV_ASSERT(lsm_writer.current != NULL && state->flushed >= lsm_writer.current->flushed);
	/* Older range deletions hide nothing in src. */
	st = range_set_make(list, n, oldest, &own);
	if (st == ST_OK && n > 0)
		st = buf_append(&e.range_adds, list, n * sizeof *list);
	if (st == ST_OK)
		st = flush_tables(src, own, &e, &bytes);
	range_set_drop(own);
	if (st == ST_OK)
		st = writer_install(&e);
	if (st != ST_OK)
		writer_abandon(&e);
	edit_free(&e);
	KV_TRY(st);
	count_flush(bytes);
	*out = lsm_writer.current;
	return ST_OK;
}

/* ---- several memtables in one edit */

static struct {
	Edit edit;
	Arena keys; /* The keys of the edit's range deletions. */
} aside;

static Status
set_aside(const Edit *e, const RangeDelete *list, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++) {
		RangeDelete r = list[i];
		uint8_t *keys = arena_alloc(&aside.keys, r.start.len + r.end.len);

		if (keys == NULL)
			return status_fail(ST_OUT_OF_MEMORY, "out of memory writing a memtable out");
		r.start.data = memcpy(keys, r.start.data, r.start.len);
		r.end.data = memcpy(keys + r.start.len, r.end.data, r.end.len);
		KV_TRY(buf_append(&aside.edit.range_adds, &r, sizeof r));
	}
	KV_TRY(buf_append_slice(&aside.edit.adds, slice_buf(&e->adds)));
	return buf_append_slice(&aside.edit.values, slice_buf(&e->values));
}

static void
forget_aside(void)
{
	edit_free(&aside.edit);
	arena_free(&aside.keys);
}

static Status
install_aside(const LsmState *state, uint64_t oldest)
{
	aside.edit.has_state = true;
	aside.edit.state = *state;
	aside.edit.oldest = oldest;
	KV_TRY(writer_install(&aside.edit));
	forget_aside();
	return ST_OK;
}

Status
lsm_flush_aside(Iter *src, const RangeDelete *list, uint32_t n, const LsmState *state, uint64_t oldest,
				Version **out)
{
	Edit e = { .oldest = oldest, .ranges_applied = ranges_applied_by(oldest, lsm_writer.current->flushed) };
	const Edit before = aside.edit;
	uint64_t bytes = 0;
	Status st = flush_tables(src, NULL, &e, &bytes);

	if (st == ST_OK)
		st = set_aside(&e, list, n);
	if (st == ST_OK && state != NULL)
		st = install_aside(state, oldest);
	if (st != ST_OK) {
		aside.edit.adds.len = before.adds.len;
		aside.edit.values.len = before.values.len;
		aside.edit.range_adds.len = before.range_adds.len;
		writer_abandon(&e);
	}
	edit_free(&e);
	KV_TRY(st);
	count_flush(bytes);
	*out = lsm_writer.current;
	return ST_OK;
}

void
lsm_drop_aside(void)
{
	writer_abandon(&aside.edit);
	forget_aside();
}
