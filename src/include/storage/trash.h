/*
 * trash.h - tells which stored elements of a collection were trimmed, and only wait for garbage collection.
 *
 * A large trim does not delete its elements one by one. It writes an entry, a *trash part*, with the range of their
 * numbers, and storage/parts/sweeper.c deletes them later. These numbers are never used again (rule K4). Code that
 * measures live data has to leave such elements out.
 */
#ifndef STORAGE_TRASH_H
#define STORAGE_TRASH_H

#include "common/key_table.h"
#include "storage/part_keys.h"

typedef struct TrashRun {
	uint64_t first, count;
} TrashRun;

/* The trash of any number of generations. Begin with zeros, and end with trash_free(). */
typedef struct Trash {
	KeyTable generations;
} Trash;

/* False: it is no valid trash part. */
bool trash_decode(const PartKey *part, Slice value, TrashRun *out);
/* Within a read. NOT_FOUND: the snapshot has no valid trash part under this key. */
KV_CHECK Status trash_read(Snapshot *s, Slice key, TrashRun *out);
/* The range of the keys of a run's elements. */
KV_CHECK Status trash_bounds(Slice prefix, TrashRun run, Buf *start, Buf *end);

/* Adds the entry if it is a trash part. */
KV_CHECK Status trash_note(Trash *t, Slice key, Slice value);
/* Within a read: adds the readable trash parts of a generation, unless `t` has that generation already. */
KV_CHECK Status trash_load(Trash *t, Snapshot *s, Slice prefix);
/* Is it the key of a trash part, or of an element that one in `t` names? */
bool trash_has(const Trash *t, Slice key);
void trash_free(Trash *t);

#endif
