/*
 * value_sort.c - chooses the value files whose values a compaction copies. Pure.
 *
 * The file of a flush has values from all over the key range. If they stayed there, each table would come to refer to
 * each file. So a compaction that would spread a file over too many tables copies its part of that file instead, in the
 * order of the keys. The *width* of a file is the number of tables that would refer to it, if all of them had as
 * little of it as the outputs of this compaction.
 */
#include <stdlib.h>

#include "common/integer.h"
#include "value_choice.h"

/*
 * A value file of the output's own level may be this many times wider before it is sorted. Otherwise its edges would be
 * copied over and over.
 */
#define SETTLED_TIMES 4
/*
 * Value files of the output's own level are not sorted while more than 1/SETTLED_DEAD_PART of the store is dead,
 * because that would add dead bytes.
 */
#define SETTLED_DEAD_PART 4
/* Value files below 1/SMALL_PART of a flush are merged, such as those of flushes that met few large values. */
#define SMALL_PART 64

uint32_t value_file_tables = VALUE_FILE_TABLES;

/* What the inputs of a compaction have of one file. */
typedef struct Use {
	uint64_t file_id, bytes;
	/* The number of outputs that will refer to the file, as an estimate. */
	uint64_t tables;
	bool is_from_above;
} Use;

typedef ARRAY_OF(Use) UseArray;

static int
use_order(const void *a, const void *b)
{
	return u64_order(&((const Use *) a)->file_id, &((const Use *) b)->file_id);
}

static uint64_t
count_outputs(const PickConfig *c, const Version *v, const Pick *p)
{
	uint64_t load = 0;

	for (uint32_t level = 0; level < LSM_LEVELS; level++)
		for (uint32_t i = 0; i < p->n[level]; i++)
			load += table_load(v->tables[level][p->first[level] + i]);
	return p->out_level == 0 ? 1 : load / c->table_size + 1;
}

/* Appends one Use for each file of each input. A table of an earlier release may be cut into many. */
static Status
list_uses(const PickConfig *c, const Version *v, const Pick *p, uint64_t outputs, UseArray *uses)
{
	for (uint32_t level = 0; level < LSM_LEVELS; level++) {
		for (uint32_t i = 0; i < p->n[level]; i++) {
			const Table *t = v->tables[level][p->first[level] + i];
			uint64_t pieces = level < p->out_level ? outputs : max_u64(table_load(t) / c->table_size, 1);

			for (uint32_t k = 0; k < t->info.value_files; k++) {
				const ValueShare *s = &t->values[k];
				Use use = { s->file_id, s->bytes, min_u64(pieces, s->values), level < p->out_level };

				KV_TRY(buf_append(&uses->buf, &use, sizeof use));
			}
		}
	}
	if (uses->buf.len > 0)
		qsort(uses->buf.data, ARRAY_COUNT(*uses), sizeof(Use), use_order);
	return ST_OK;
}

static bool
is_in_batch(const Pick *p, uint64_t file_id)
{
	return p->collected != NULL && bsearch(&file_id, p->collected->items, ARRAY_COUNT(*p->collected),
										   sizeof file_id, u64_order) != NULL;
}

static bool
is_too_wide(const ValueFileInfo *file, const Use *use)
{
	double width = (double) file->value_bytes * (double) use->tables / (double) use->bytes;

	return width > (double) value_file_tables * (use->is_from_above ? 1 : SETTLED_TIMES);
}

/*
 * Returns true if this compaction may sort value files that are settled. Work that is to free space sorts nothing,
 * because sorting takes space until the last part of a file is copied.
 */
static bool
may_sort_settled_files(const Version *v, const Pick *p, const LsmSpace *space)
{
	uint64_t store = version_store_bytes(v);
	bool merges = false;

	for (uint32_t level = 0; level < p->out_level; level++)
		merges = merges || p->n[level] > 0;
	return (merges || space->is_requested) && space_has_use_for_copies(space, store) &&
		   v->dead_bytes <= store / SETTLED_DEAD_PART;
}

static ValueFate
fate_of(const PickConfig *c, const Pick *p, const ValueFile *file, const Use *use, bool sorts_settled)
{
	if (file->is_damaged)
		return VALUES_STAY;
	if (is_in_batch(p, use->file_id))
		return VALUES_COLLECTED;
	/* A step that copied parts of other files would leave new dead bytes, and collection might never end. */
	if (p->collected != NULL)
		return is_too_wide(&file->info, use) ? VALUES_SCATTERED : VALUES_STAY;
	if (file->info.bytes < min_u64(c->flush_bytes, VALUE_FILE_BYTES) / SMALL_PART)
		return VALUES_SORTED;
	if (!is_too_wide(&file->info, use))
		return VALUES_STAY;
	return use->is_from_above || sorts_settled ? VALUES_SORTED : VALUES_SCATTERED;
}

Status
value_fates(const PickConfig *c, const Version *v, const Pick *p, const LsmSpace *space, Buf *out)
{
	uint64_t outputs = count_outputs(c, v, p);
	bool sorts_settled = may_sort_settled_files(v, p, space);
	UseArray list = { 0 };
	Status st = list_uses(c, v, p, outputs, &list);
	const Use *uses = list.items;

	for (size_t i = 0, n = ARRAY_COUNT(list); i < n && st == ST_OK;) {
		Use sum = { .file_id = uses[i].file_id };
		FileFate fate = { .file_id = sum.file_id };

		for (; i < n && uses[i].file_id == sum.file_id; i++) {
			sum.bytes += uses[i].bytes;
			sum.tables = min_u64(sum.tables + uses[i].tables, outputs);
			sum.is_from_above = sum.is_from_above || uses[i].is_from_above;
		}
		fate.fate = fate_of(c, p, version_values_find(v, sum.file_id)->file, &sum, sorts_settled);
		if (fate.fate != VALUES_STAY)
			st = buf_append(out, &fate, sizeof fate);
	}
	buf_free(&list.buf);
	return st;
}

uint64_t
value_sort_room(const LsmSpace *space)
{
	return space->is_known ? space->spare / 2 : UINT64_MAX;
}
