/*
 * slot_walk.h - notices that a command goes through the slots of a table (types/table.h), and reads ahead for it.
 *
 * A *table* stores the fields of a collection, such as a hash, and numbers them by entries called *slots*.
 *
 * Neighbouring slots name fields that lie anywhere in the collection, so each field would wait for the disk by itself.
 */
#ifndef BACKEND_SLOT_WALK_H
#define BACKEND_SLOT_WALK_H

#include "storage/kvstore.h"
#include "types/parts.h"

/* All zeros before the first read. */
typedef struct SlotWalk {
	uint64_t slot;       /* that was read last */
	uint64_t steps;      /* to a neighbouring slot, without a jump */
	uint64_t prefetched; /* the parts of all steps below this one were asked for */
	bool reads_fields, reads_values, reads_deadlines;
} SlotWalk;

/* Call it before each read of a part with this prefix. REQUIRES a read. Entries of earlier lookups become invalid. */
void slot_walk_note(SlotWalk *w, const Snapshot *s, Slice prefix, PartKind kind, Slice name);

#endif
