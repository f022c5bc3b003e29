/*
 * value_pick.c - chooses the value files whose dead values are collected, and the tables to rewrite for that. Pure.
 *
 * The need is that of the whole disk (gc_need()), and not that of one file. A file goes only when all of its live
 * values have been copied, and each table that refers to it has been rewritten. So files are collected in small batches
 * that share their tables: the keys are then written once for all, and little room is needed before some returns.
 */
#include <stdlib.h>

#include "common/integer.h"
#include "common/kv_assert.h"
#include "value_choice.h"

/* A store of at most this many times table_size is small. Under writes, only its half dead files are collected. */
#define SMALL_STORE_TABLES 16
/* Collection is due when the dead bytes exceed these fractions of the store: one fifth, and so on. */
#define MUCH_DEAD_PART 5
#define AT_REST_PART 16
#define AT_REST_SMALL_PART 3
#define SHORT_PART 64
#define TIGHT_PART 256
/* Room is short when the dead bytes are this many times what is left for writes. */
#define SHORT_TIMES 2
/* While an absent member needs that room, too, they may be only this fraction of it. */
#define SHORT_WANTED_PART 2
/* A batch copies this many times table_size, or twice its keys if they are larger, but at most a 16th of the store. */
#define BATCH_TABLES 8
#define BATCH_STORE_PART 16
/* This many files are tried as the first one of a batch, before the choice is given up. */
#define ATTEMPTS 8

typedef struct NeedRule {
	/* A file is collected only if more than one in dead_part of its bytes is dead. */
	uint64_t dead_part;
	/* A batch may rewrite this many bytes of tables for each byte that it frees. */
	uint64_t keys_per_gain;
	/* The result of gc_priority() for this need. */
	uint64_t priority;
} NeedRule;

static const NeedRule rules[] = {
	[GC_HALF_DEAD] = { .dead_part = 2, .keys_per_gain = 1, .priority = 0 },
	[GC_AT_REST] = { .dead_part = 4, .keys_per_gain = 4, .priority = 0 },
	[GC_MUCH_DEAD] = { .dead_part = 8, .keys_per_gain = 16, .priority = 2 },
	[GC_SHORT] = { .dead_part = 8, .keys_per_gain = 64, .priority = 4 },
	[GC_REQUESTED] = { .dead_part = 32, .keys_per_gain = UINT64_MAX, .priority = 1 },
	/* Only other compactions find out what is dead. Without their share, ever fuller files would be copied. */
	[GC_TIGHT] = { .dead_part = 8, .keys_per_gain = UINT64_MAX, .priority = 4 },
	[GC_LAST_RESORT] = { .dead_part = 32, .keys_per_gain = UINT64_MAX, .priority = 0 },
};

uint64_t
gc_collectable_below(const Version *v, const LsmSpace *space)
{
	return space_has_use_for_copies(space, version_store_bytes(v)) ? UINT64_MAX : space->released_below;
}

GcNeed
gc_need(const PickConfig *c, const Version *v, const LsmSpace *space, GcNeed previous)
{
	uint64_t store = version_store_bytes(v), dead = v->dead_bytes;
	uint64_t allowed = space->is_wanted ? space->spare / SHORT_WANTED_PART : space->spare * SHORT_TIMES;
	bool is_small = store <= SMALL_STORE_TABLES * c->table_size;

	if (dead == 0 || gc_collectable_below(v, space) == 0)
		return GC_NONE;
	if (space->is_requested)
		return dead > store / SHORT_PART ? GC_REQUESTED : GC_NONE;
	if (space->is_tight && dead > store / TIGHT_PART)
		return space->is_last_resort ? GC_LAST_RESORT : GC_TIGHT;
	if (space->is_known && dead > allowed && dead > store / SHORT_PART)
		return GC_SHORT;
	if (!is_small && dead > store / MUCH_DEAD_PART)
		return GC_MUCH_DEAD;
	/* Steady overwrites leave less than a third dead, so a small store begins this only after a deletion. */
	if (space->is_at_rest &&
		dead > store / (is_small && previous != GC_AT_REST ? AT_REST_SMALL_PART : AT_REST_PART))
		return GC_AT_REST;
	return is_small || space->is_at_rest ? GC_HALF_DEAD : GC_NONE;
}

uint64_t
gc_priority(GcNeed need)
{
	return rules[need].priority;
}

uint64_t
lsm_collectable_bytes(const Version *v, uint64_t from_id)
{
	uint64_t sum = 0;

	if (v->dead_bytes <= version_store_bytes(v) / TIGHT_PART)
		return 0;
	for (const LiveValues *l = v->values; l < v->values + v->nvalues; l++)
		if (l->file->info.file_id >= from_id &&
			values_dead_bytes(l) > l->file->info.bytes / rules[GC_LAST_RESORT].dead_part)
			sum += values_dead_bytes(l);
	return sum;
}

/* ---- the batch */

typedef struct Candidate {
	const LiveValues *values;
	/* The bytes in this file that the tables of the batch's first file refer to. */
	uint64_t shared;
	/* The file has been in a batch that was not worth its cost. */
	bool is_rejected;
} Candidate;

typedef struct Choice {
	const PickConfig *config;
	const Version *version;
	const NeedRule *rule;
	uint64_t room, below_id;
	/* There is one for each value file of the Version, in the same order. */
	Candidate *candidates;
	/* The files that share a table with the first one, deadest first. */
	Candidate **neighbours;
	uint32_t nneighbours;
	/* The bytes of the tables that refer to the first file, and those of the largest of them. */
	uint64_t keys, largest_table;
} Choice;

static double
dead_share(const LiveValues *l)
{
	return (double) values_dead_bytes(l) / (double) l->file->info.bytes;
}

static uint64_t
live_bytes(const LiveValues *l)
{
	return l->file->info.bytes - values_dead_bytes(l);
}

static bool
is_collectable(const Choice *c, const LiveValues *l)
{
	return !l->file->is_damaged && l->file->info.file_id < c->below_id &&
		   values_dead_bytes(l) > l->file->info.bytes / c->rule->dead_part;
}

/*
 * Returns the deadest value file that fits into the room, or NULL. Tiny files count for less, because their tables cost
 * as much as those of others.
 */
static Candidate *
find_first_file(const Choice *c)
{
	Candidate *best = NULL;
	double best_score = 0;

	for (uint32_t i = 0; i < c->version->nvalues; i++) {
		const LiveValues *l = c->candidates[i].values;
		double score = (double) values_dead_bytes(l) /
					   ((double) l->file->info.bytes + (double) c->config->table_size / 8);

		if (!c->candidates[i].is_rejected && is_collectable(c, l) && live_bytes(l) < c->room &&
			score > best_score) {
			best = &c->candidates[i];
			best_score = score;
		}
	}
	return best;
}

static uint64_t
bytes_referred_to(const Table *t, uint64_t file_id)
{
	uint32_t at = value_share_find(t->values, t->info.value_files, file_id);

	return at < t->info.value_files && t->values[at].file_id == file_id ? t->values[at].bytes : 0;
}

static void
count_shared_bytes(Choice *c, const Table *t)
{
	c->keys += t->info.bytes;
	c->largest_table = max_u64(c->largest_table, t->info.bytes);
	for (uint32_t i = 0; i < t->info.value_files; i++) {
		Candidate *file =
			&c->candidates[version_values_find(c->version, t->values[i].file_id) - c->version->values];

		if (file->shared == 0)
			c->neighbours[c->nneighbours++] = file;
		file->shared += t->values[i].bytes;
	}
}

static int
deadest_first(const void *a, const void *b)
{
	const Candidate *x = *(Candidate *const *) a, *y = *(Candidate *const *) b;
	double difference = dead_share(x->values) - dead_share(y->values);

	if (difference != 0)
		return difference > 0 ? -1 : 1;
	return (x > y) - (x < y);
}

static void
find_neighbours(Choice *c, const Candidate *first)
{
	const Version *v = c->version;

	while (c->nneighbours > 0)
		c->neighbours[--c->nneighbours]->shared = 0;
	c->keys = c->largest_table = 0;
	for (uint32_t level = 0; level < LSM_LEVELS; level++)
		for (uint32_t i = 0; i < v->ntables[level]; i++)
			if (bytes_referred_to(v->tables[level][i], first->values->file->info.file_id) > 0)
				count_shared_bytes(c, v->tables[level][i]);
	qsort(c->neighbours, c->nneighbours, sizeof(Candidate *), deadest_first);
}

/*
 * Returns true if a file is worth adding to the batch of `first`. A file that lies mostly in other tables would bring
 * them into the batch, which its own gain has to pay for.
 */
static bool
belongs_to_batch(const Choice *c, const Candidate *first, const Candidate *file)
{
	const LiveValues *l = file->values;
	double keys = (double) c->keys * (double) l->bytes / (double) file->shared;

	return is_collectable(c, l) && dead_share(l) >= dead_share(first->values) * 3 / 4 &&
		   keys <= 2 * (double) c->keys + (double) values_dead_bytes(l);
}

static Status
add_file(Candidate *file, GcBatch *batch, uint64_t *live, uint64_t *gain)
{
	/* Mark the file now. The mark matters only if this batch is rejected. */
	file->is_rejected = true;
	*live += live_bytes(file->values);
	*gain += values_dead_bytes(file->values);
	return buf_append(&batch->files.buf, &file->values->file->info.file_id, sizeof(uint64_t));
}

/* Fills the batch with `first` and its neighbours, and empties it again unless it fits and is worth its cost. */
static Status
try_batch(Choice *c, Candidate *first, GcBatch *batch)
{
	uint64_t most, live = 0, gain = 0;

	find_neighbours(c, first);
	most = max_u64(BATCH_TABLES * c->config->table_size, 2 * c->keys);
	most = min_u64(most, min_u64(version_store_bytes(c->version) / BATCH_STORE_PART, c->room / 2));
	KV_TRY(add_file(first, batch, &live, &gain));
	for (uint32_t i = 0; i < c->nneighbours; i++) {
		Candidate *file = c->neighbours[i];
		uint64_t with_file = live + live_bytes(file->values);

		if (file != first && with_file <= most && with_file + c->largest_table <= c->room &&
			belongs_to_batch(c, first, file))
			KV_TRY(add_file(file, batch, &live, &gain));
	}
	if (live + c->largest_table > c->room || gain < c->keys / c->rule->keys_per_gain)
		buf_clear(&batch->files.buf);
	return ST_OK;
}

/*
 * Returns the bytes that a table refers to in the batch's files. Damaged files are left out, because their values
 * cannot all be copied.
 */
static uint64_t
bytes_in_batch(const Version *v, const Table *t, const GcBatch *batch)
{
	const uint64_t *ids = batch->files.items;
	uint64_t sum = 0;

	for (size_t i = 0; i < ARRAY_COUNT(batch->files); i++) {
		uint64_t bytes = bytes_referred_to(t, ids[i]);
		const LiveValues *l = bytes > 0 ? version_values_find(v, ids[i]) : NULL;

		if (l != NULL && !l->file->is_damaged)
			sum += max_u64(values_disk_bytes(&l->file->info, bytes), 1);
	}
	return sum;
}

static Status
set_key_range(const Version *v, GcBatch *batch)
{
	Slice first = { 0 }, last = { 0 };

	for (uint32_t level = 0; level < LSM_LEVELS; level++) {
		for (uint32_t i = 0; i < v->ntables[level]; i++) {
			const Table *t = v->tables[level][i];

			if (bytes_in_batch(v, t, batch) == 0)
				continue;
			if (first.len == 0 || slice_cmp(t->smallest, first) < 0)
				first = t->smallest;
			if (last.len == 0 || slice_cmp(t->largest, last) > 0)
				last = t->largest;
		}
	}
	KV_ASSERT(first.len > 0);
	KV_TRY(buf_set(&batch->first, first));
	return buf_set(&batch->last, last);
}

static Status
choose(Choice *c, GcBatch *out)
{
	for (uint32_t i = 0; i < c->version->nvalues; i++)
		c->candidates[i].values = &c->version->values[i];
	for (int attempt = 0; attempt < ATTEMPTS && out->files.buf.len == 0; attempt++) {
		Candidate *first = find_first_file(c);

		if (first == NULL)
			break;
		KV_TRY(try_batch(c, first, out));
	}
	if (out->files.buf.len == 0)
		return ST_OK;
	qsort(out->files.buf.data, ARRAY_COUNT(out->files), sizeof(uint64_t), u64_order);
	return set_key_range(c->version, out);
}

Status
gc_choose_batch(const PickConfig *c, const Version *v, GcNeed need, uint64_t room, uint64_t below_id,
				GcBatch *out)
{
	Candidate *candidates = calloc(v->nvalues + 1, sizeof(Candidate));
	Candidate **neighbours = calloc(v->nvalues + 1, sizeof(Candidate *));
	Choice choice = {
		c, v, &rules[need], room, below_id, .candidates = candidates, .neighbours = neighbours
	};
	Status st;

	KV_ASSERT(need != GC_NONE && out->files.buf.len == 0);
	if (candidates != NULL && neighbours != NULL)
		st = choose(&choice, out);
	else
		st = status_fail(ST_OUT_OF_MEMORY, "no memory to choose among %u value files", (unsigned) v->nvalues);
	free(candidates);
	free(neighbours);
	if (st != ST_OK)
		buf_clear(&out->files.buf);
	return st;
}

void
gc_batch_free(GcBatch *batch)
{
	buf_free(&batch->files.buf);
	buf_free(&batch->first);
	buf_free(&batch->last);
}

/* ---- its steps */

/*
 * Picks the tables for one step of a collection, beginning with the table `first`. Neighbouring tables are rewritten
 * together, because each step makes a value file, which would otherwise be tiny.
 */
static Pick
step_from(const PickConfig *c, const Version *v, const GcBatch *batch, uint64_t room, uint32_t level,
		  uint32_t first)
{
	Pick p = { .out_level = level, .collected = &batch->files };
	uint32_t end = level == 0 ? first + 1 : v->ntables[level];
	uint64_t keys = 0, values = 0;

	p.first[level] = first;
	for (uint32_t i = first; i < end; i++) {
		const Table *t = v->tables[level][i];
		uint64_t bytes = bytes_in_batch(v, t, batch);

		keys += t->info.bytes;
		values += bytes;
		if (bytes == 0 || keys + min_u64(values, value_gc_copy_max) > room ||
			(i > first && (keys > BATCH_TABLES * c->table_size || values > value_gc_copy_max)))
			break;
		p.n[level]++;
	}
	p.any = p.n[level] > 0;
	return p;
}

Pick
gc_next_step(const PickConfig *c, const Version *v, const GcBatch *batch, uint64_t room)
{
	Slice first = slice_buf(&batch->first), last = slice_buf(&batch->last);

	for (uint32_t level = 0; level < LSM_LEVELS && batch->files.buf.len > 0; level++) {
		uint32_t i = level == 0 ? 0 : version_find(v->tables[level], v->ntables[level], first);

		for (; i < v->ntables[level] && (level == 0 || table_overlaps(v->tables[level][i], first, last)); i++)
			if (bytes_in_batch(v, v->tables[level][i], batch) > 0)
				return step_from(c, v, batch, room, level, i);
	}
	return (Pick){ .any = false };
}
