/*
 * slot_walk.h - prefetches the fields of a collection for a command that goes through them in order.
 *
 * A large hash, set or sorted set is stored as many entries, its *parts*. Each field is one, and others, the *slots*,
 * number the fields so that commands can iterate (types/table.h). Neighbouring slots name fields that are stored far
 * apart, so each field would wait for the disk by itself. A SlotWalk notices that slots are read in a row, and has the
 * fields of the next ones read in parallel.
 */
#ifndef BACKEND_SLOT_WALK_H
#define BACKEND_SLOT_WALK_H

#include "storage/kvstore.h"
#include "types/parts.h"

/* Tracks whether a command reads the slots of a collection in order. It is zeroed before the first read. */
typedef struct SlotWalk {
	/* The slot that was read last. */
	uint64_t slot;
	/* How many reads in a row went to a neighbouring slot. */
	uint64_t steps;
	/* The parts for all steps below this one have been prefetched. */
	uint64_t prefetched;
	bool reads_fields, reads_values, reads_deadlines;
} SlotWalk;

/*
 * Records a read of a part, and may prefetch the next fields. Call it before each read of a part with this prefix.
 * Entries of earlier lookups become invalid. REQUIRES an open read.
 */
void slot_walk_record(SlotWalk *w, const Snapshot *s, Slice prefix, PartKind kind, Slice name);

#endif
