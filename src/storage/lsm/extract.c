/*
 * extract.c - copies the live entries of a range in which most keys are dead, so that scans need not pass the others.
 *
 * History keeps deleted and expired keys in the tables, and a scan of the present would step over all of them. An
 * *extract* is a table with only what is live in such a range, as of the tables' end and a log time. Scans read it in
 * place of the older tables (extract_iter.c), which stay as they are for all other reads.
 *
 * An extract is only a cache. The manifest does not name it, so a start removes its file. It refers to the value files
 * of the tables that it stands for, and so it goes as soon as one of these tables goes. Compaction worker only.
 */
#include "common/integer.h"
#include "common/kv_assert.h"
#include "ipc/shheap.h"
#include "lsm_internal.h"

/* A range gets an extract if that has at most 1 / LIVE_PART of its entries, and saves GAIN_MIN more. */
#define LIVE_PART 4
#define GAIN_MIN 1024
/* A range ends where so much of its gain is lost again. Fewer live keys are copied, which saves a file. */
#define LOSS_MAX 16384
/* A scan passes any number of further versions of a key with one seek, so they add nothing to the gain. */
#define VERSIONS_COUNTED 8
/* The number of entries that are read between two calls of opt->between. That takes some milliseconds. */
#define BETWEEN_ENTRIES 16384

/* ---- the extracts of a Version */

typedef struct SourceCheck {
	const Edit *edit;
	uint64_t position;
	bool is_deleted;
} SourceCheck;

static void
check_source(const Table *t, void *arg)
{
	SourceCheck *c = arg;
	size_t n;
	const EditDelete *deletes = edit_deletes(c->edit, &n);

	for (size_t i = 0; i < n && t->info.version_min < c->position; i++)
		c->is_deleted |= deletes[i].number == t->info.number;
}

static bool
survives(const Version *base, const Edit *e, const Table *extract)
{
	SourceCheck c = { .edit = e, .position = extract_position(extract) };

	if (e->drops_extracts || (e->extract != NULL && tables_share_keys(e->extract, extract)))
		return false;
	if (e->deletes.len > 0)
		version_visit(base, extract->smallest, extract->largest, check_source, &c);
	return !c.is_deleted;
}

void
version_extracts_fill(Version *v, const Version *base, const Edit *e)
{
	for (uint32_t i = 0; i < base->nextracts; i++)
		if (survives(base, e, base->extracts[i]))
			v->extracts[v->nextracts++] = base->extracts[i];
	v->extracts_at = base->extracts_at;
	v->extracts_time = max_u64(base->extracts_time, e->extract_time);
	if (e->extract != NULL) {
		uint32_t at = version_find(v->extracts, v->nextracts, e->extract->smallest);

		for (uint32_t i = v->nextracts++; i > at; i--)
			v->extracts[i] = v->extracts[i - 1];
		v->extracts[at] = e->extract;
		v->extracts_at = extract_position(e->extract);
	}
	for (uint32_t i = 0; i < v->nextracts; i++) {
		v->extract_bytes += v->extracts[i]->info.bytes;
		v->numbers[v->nnumbers++] = v->extracts[i]->info.number;
		atomic_fetch_add_explicit(&v->extracts[i]->refs, 1, memory_order_relaxed);
	}
}

Status
lsm_drop_extracts(Version **out)
{
	KV_TRY(writer_install_extracts(&(Edit){ .drops_extracts = true }));
	*out = lsm_writer.current;
	return ST_OK;
}

/* ---- reading the keys of a range */

typedef struct KeyReader {
	const LsmCompactOptions *opt;
	Iter *it;
	/* Its `key` is the key that was read last. */
	KeepRule rule;
	uint64_t entries;
} KeyReader;

/* Takes in the key at which the iterator stands, and tells whether its newest version is live. */
static Status
begin_key(KeyReader *r, bool *is_live)
{
	const Entry *e = &r->it->entry;
	bool is_new;
	Keep keep;

	KV_TRY(keep_rule(&r->rule, e, &keep, &is_new));
	*is_live =
		keep != DROP && e->kind != ENTRY_DELETE && (e->expire_ms == 0 || e->expire_ms > r->opt->now_ms);
	return ST_OK;
}

/* Moves the iterator to the next key, and counts the versions that it has passed. */
static Status
pass_key(KeyReader *r, uint64_t *versions)
{
	const LsmCompactOptions *opt = r->opt;

	*versions = 0;
	do {
		++*versions;
		if (++r->entries % BETWEEN_ENTRIES == 0 && opt->between != NULL && opt->between(opt->between_arg))
			return status_fail(ST_BUSY, "copying the live keys of a range was given up for more urgent work");
		iter_next(r->it);
	} while (r->it->valid && slice_eq(r->it->entry.key, slice_buf(&r->rule.key)));
	return r->it->status;
}

static Status
seek_key(KeyReader *r, Slice key)
{
	r->rule.started = false;
	iter_seek(r->it, key, UINT64_MAX);
	return r->it->status;
}

/* ---- choosing a range */

typedef struct SparseRange {
	Buf first, last;
	/* The entries of [first, last], less LIVE_PART for each live key. */
	int64_t gain;
} SparseRange;

/* Finds the first range in [from, end) that is worth an extract. Its gain is below GAIN_MIN if there is none. */
static Status
find_sparse_range(KeyReader *r, Slice from, Slice end, SparseRange *range)
{
	int64_t gain = 0;

	KV_TRY(seek_key(r, from));
	while (r->it->valid && slice_cmp(r->it->entry.key, end) < 0) {
		uint64_t versions;
		bool is_live;

		KV_TRY(begin_key(r, &is_live));
		KV_TRY(pass_key(r, &versions));
		if (gain == 0)
			KV_TRY(buf_set(&range->first, slice_buf(&r->rule.key)));
		gain += (int64_t) min_u64(versions, VERSIONS_COUNTED) - (is_live ? LIVE_PART : 0);
		if (gain > range->gain) {
			range->gain = gain;
			KV_TRY(buf_set(&range->last, slice_buf(&r->rule.key)));
		}
		if (gain > 0 && gain > range->gain - LOSS_MAX)
			continue;
		if (range->gain >= GAIN_MIN)
			break;
		gain = range->gain = 0;
	}
	return ST_OK;
}

/* A new extract replaces those that it overlaps, so it has to take in all their keys. */
static Status
widen_to_extracts(const Version *v, SparseRange *range)
{
	const Table *at_first = extract_over(v, slice_buf(&range->first));
	const Table *at_last = extract_over(v, slice_buf(&range->last));

	if (at_first != NULL)
		KV_TRY(buf_set(&range->first, at_first->smallest));
	return at_last != NULL ? buf_set(&range->last, at_last->largest) : ST_OK;
}

/* ---- writing */

/*
 * Adds the live entries of the range to b. An extract stands for all keys between its first and its last one. So these
 * two are always added, as tombstones if they are dead.
 */
static Status
copy_live(KeyReader *r, const SparseRange *range, TableBuilder *b)
{
	Slice first = slice_buf(&range->first), last = slice_buf(&range->last);

	KV_TRY(seek_key(r, first));
	while (r->it->valid && slice_cmp(r->it->entry.key, last) <= 0 && !value_gc_full(b)) {
		const Entry *e = &r->it->entry;
		uint64_t versions;
		bool is_live;

		KV_TRY(begin_key(r, &is_live));
		if (is_live)
			KV_TRY(table_builder_add(b, e));
		else if (slice_eq(e->key, first) || slice_eq(e->key, last))
			KV_TRY(
				table_builder_add(b, &(Entry){ .key = e->key, .version = e->version, .kind = ENTRY_DELETE }));
		if (r->opt->room != 0 && table_builder_bytes(b) > r->opt->room)
			return status_fail(ST_NO_SPACE, "there is no room for a copy of the live keys of a range");
		KV_TRY(pass_key(r, &versions));
	}
	return ST_OK;
}

static Status
write_extract(KeyReader *r, const SparseRange *range)
{
	Edit written = { .ranges_applied = r->rule.oldest };
	TableBuilder *b;
	uint64_t bytes;
	size_t n;
	Status st;

	KV_TRY(writer_builder(LSM_LEVELS - 1, 0, &b));
	st = copy_live(r, range, b);
	if (st == ST_OK)
		st = writer_finish(b, &written, LSM_LEVELS - 1, &bytes);
	else
		table_builder_abandon(b);
	if (st == ST_OK)
		st = writer_install_extracts(
			&(Edit){ .extract = edit_adds(&written, &n)->table, .extract_time = r->opt->now_ms });
	if (st == ST_OK)
		figure_add(&lsm_shared->extract_written, bytes);
	else
		writer_abandon(&written);
	edit_free(&written);
	return st;
}

static Status
extract_first_range(KeyReader *r, SparseRange *range, Buf *from, Slice end, Version **out)
{
	KV_TRY(find_sparse_range(r, slice_buf(from), end, range));
	if (range->gain < GAIN_MIN)
		return buf_set(from, end);
	KV_TRY(widen_to_extracts(lsm_writer.held, range));
	KV_TRY(buf_set_next(from, slice_buf(&range->last)));
	KV_TRY(write_extract(r, range));
	*out = lsm_writer.current;
	return ST_OK;
}

Status
lsm_extract(const LsmCompactOptions *opt, Buf *from, Slice end, Version **out)
{
	const Version *v = lsm_writer.current;
	KeyReader r = { .opt = opt, .rule = { .oldest = v->flushed, .ranges = v->ranges } };
	SparseRange range = { 0 };
	Status st;

	*out = NULL;
	KV_ASSERT(lsm_writer.held == NULL);
	if (shheap_used() > shheap_total() / 2)
		return status_fail(ST_NO_SPACE, "the rest of metadata_size is kept for tables");
	r.it = lsm_iter_extracts(v, (TableIterOptions){ .read_ahead = true }, NULL);
	if (r.it == NULL)
		return ST_OUT_OF_MEMORY;
	lsm_writer.held = v;
	st = extract_first_range(&r, &range, from, end, out);
	iter_close(r.it);
	lsm_writer.held = NULL;
	buf_free(&r.rule.key);
	buf_free(&range.first);
	buf_free(&range.last);
	return st;
}

/* ---- sections */

Status
lsm_next_section(const Version *v, Slice from, uint64_t now_ms, LsmSection *s)
{
	Slice bound = { 0 };
	bool is_after = false;

	s->dead = s->deepest_entries = 0;
	for (uint32_t level = 0; level < LSM_LEVELS; level++) {
		uint32_t i = level == 0 ? 0 : version_find(v->tables[level], v->ntables[level], from);
		uint32_t n = level == 0 || i == v->ntables[level] ? v->ntables[level] : i + 1;

		for (; i < n; i++) {
			const Table *t = v->tables[level][i];
			bool covers = table_covers(t, from);
			Slice key = covers ? t->largest : t->smallest;

			if (slice_cmp(key, from) >= 0 && (bound.len == 0 || slice_cmp(key, bound) < (int) !covers)) {
				bound = key;
				is_after = covers;
			}
			if (covers) {
				s->dead += t->info.tombstones + table_expired(t, now_ms).entries;
				s->deepest_entries = t->info.entries;
			}
		}
	}
	if (bound.len == 0)
		return ST_NOT_FOUND;
	return is_after ? buf_set_next(&s->end, bound) : buf_set(&s->end, bound);
}
