/*
 * slot_walk.c - prefetches the fields of a collection for a command that goes through them in order (slot_walk.h).
 *
 * A large hash, set or sorted set stores each field as an entry of its own, ordered by name. It also numbers its fields
 * by entries called *slots*, through which commands iterate (types/table.h). Neighbouring slots name fields that are
 * stored far apart, so each field would wait for the disk by itself. When a command reads slots in a row, this file has
 * the fields of the next ones read in parallel.
 */
#include "slot_walk.h"

#include "common/kv_assert.h"
#include "storage/kvstore.h"
#include "storage/prefetch.h"
#include "storage/part_keys.h"

/* The prefetch reaches this many times as far ahead as the command has come, so a short walk wastes little. */
#define AHEAD_FACTOR 4

typedef struct Ahead {
	Snapshot snapshot;
	Slice prefix;
	Buf key;
	Prefetch parts;
} Ahead;

static bool
add_part(Ahead *a, PartKind kind, Slice name)
{
	return part_key_make(a->prefix, kind, name, &a->key) == ST_OK &&
		   prefetch_add(&a->parts, slice_buf(&a->key), true);
}

/* Adds the parts of a slot's field to the prefetch. Returns false if there is no such slot, or the prefetch is full. */
static bool
add_slot(Ahead *a, const SlotWalk *w, uint64_t slot)
{
	uint8_t number[PART_NUMBER_SIZE];
	Entry name;

	if (part_key_make(a->prefix, PART_SLOT, part_number(slot, number), &a->key) != ST_OK ||
		kvstore_get(&a->snapshot, slice_buf(&a->key), &name) != ST_OK || name.value.len > SHORT_NAME_MAX)
		return false;
	return (!w->reads_fields || add_part(a, PART_FIELD, name.value)) &&
		   (!w->reads_values || add_part(a, PART_VALUE, name.value)) &&
		   (!w->reads_deadlines || add_part(a, PART_DEADLINE, name.value));
}

static void
read_ahead(SlotWalk *w, const Snapshot *s, Slice prefix, bool rises)
{
	Ahead a = { .snapshot = *s, .prefix = prefix };
	uint64_t n = 0;

	while (n < AHEAD_FACTOR * w->steps && add_slot(&a, w, rises ? w->slot + n : w->slot - n))
		n++;
	w->prefetched = w->steps + n;
	kvstore_prefetch(&a.parts, s->at);
	buf_free(&a.key);
}

void
slot_walk_record(SlotWalk *w, const Snapshot *s, Slice prefix, PartKind kind, Slice name)
{
	uint64_t before = w->slot;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	w->reads_fields |= kind == PART_FIELD;
	w->reads_values |= kind == PART_VALUE;
	w->reads_deadlines |= kind == PART_DEADLINE;
	if (kind != PART_SLOT)
		return;
	w->slot = part_number_of(name.data);
	if (w->slot != before + 1 && w->slot != before - 1)
		w->steps = w->prefetched = 0;
	else if (++w->steps >= w->prefetched && (w->reads_fields || w->reads_deadlines) && prefetch_is_due())
		read_ahead(w, s, prefix, w->slot > before);
}
