/*
 * value_choice.h - the pure decisions about value files: when they are collected, and when their values are sorted.
 *
 * README.md in this folder has the account of both, and the reasons for their numbers.
 */
#ifndef VALUE_CHOICE_H
#define VALUE_CHOICE_H

#include "lsm_internal.h"

/* ---- garbage collection: value_pick.c */

/* Why dead values are to be collected. A later reason accepts a smaller gain for each byte that it copies. */
typedef enum GcNeed {
	GC_NONE,
	GC_HALF_DEAD, /* Files that are more than half dead are cheap to collect. */
	GC_AT_REST,   /* Hardly anything is written, so the disk has the time. */
	GC_MUCH_DEAD, /* A fifth of a large store is dead. */
	GC_SHORT,     /* The dead bytes are a multiple of the room that is left for writes. */
	GC_REQUESTED, /* The operator has asked for a compaction. */
	GC_TIGHT,     /* Writes are refused, or soon will be. */
	/* Writes are refused or soon will be, and no other work is left that could free space. */
	GC_LAST_RESORT
} GcNeed;

/*
 * Returns how urgently dead values have to be collected. `previous` is the need of the batch that has just been
 * finished, or GC_NONE if the last choice found no batch.
 */
GcNeed gc_need(const PickConfig *c, const Version *v, const LsmSpace *space, GcNeed previous);
/* Returns how many bytes collection may write for each byte of other compactions, while those are due, too. */
uint64_t gc_priority(GcNeed need);

/* Value files whose live values are all copied before other files are begun. Zero-initialise it. */
typedef struct GcBatch {
	/* The ids of the files as uint64_t, in ascending order. This is empty if there is no batch. */
	Uint64Array files;
	/* Only tables that share keys with [first, last] can refer to these files. */
	Buf first, last;
} GcBatch;

/*
 * Returns the id below which value files may be collected. While a backup or a copy has links to files, collecting
 * those would only take space. The result is 0 if that leaves none.
 */
uint64_t gc_collectable_below(const Version *v, const LsmSpace *space);
/*
 * Chooses a batch of files with ids below `below_id` that needs at most `room` free bytes. The batch stays empty if
 * none is worth its cost.
 */
KV_CHECK Status gc_choose_batch(const PickConfig *c, const Version *v, GcNeed need, uint64_t room,
								uint64_t below_id, GcBatch *out);
/*
 * Returns the next tables to rewrite for the batch. There are none if the batch is done, or if the next table needs
 * more than `room`.
 */
Pick gc_next_step(const PickConfig *c, const Version *v, const GcBatch *batch, uint64_t room);
void gc_batch_free(GcBatch *batch);

/* ---- sorting: value_sort.c */

/* A file from a shallower level is sorted if it would be spread over more tables than this. Tests lower it. */
#define VALUE_FILE_TABLES 32
extern uint32_t value_file_tables;

/* What a compaction does with the values that it finds in one file. */
typedef enum ValueFate {
	/* The values stay in their file, and count for the size of their table. */
	VALUES_STAY,
	/* The values stay although too many tables refer to their file, so smaller tables would only lengthen the list. */
	VALUES_SCATTERED,
	/* The values are copied as long as there is room for sorting. After that they count as scattered. */
	VALUES_SORTED,
	/* The values are copied, because their file belongs to the batch that is being collected. */
	VALUES_COLLECTED
} ValueFate;

typedef struct FileFate {
	uint64_t file_id;
	ValueFate fate;
} FileFate;

/* Appends a FileFate for each file of the inputs whose fate is not VALUES_STAY, in the order of the files' ids. */
KV_CHECK Status value_fates(const PickConfig *c, const Version *v, const Pick *p, const LsmSpace *space,
							Buf *out);
/* Returns how many bytes of values one compaction may copy in order to sort them. */
uint64_t value_sort_room(const LsmSpace *space);

#endif
