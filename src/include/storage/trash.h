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

/* The trimmed elements of any number of collections, by generation. Zero it first, and free it with trash_free(). */
typedef struct Trash {
	KeyTable generations;
} Trash;

/* Decodes the run of trimmed elements that a trash part names. Returns false if this is no valid trash part. */
bool trash_decode(const PartKey *part, Slice value, TrashRun *out);
/*
 * Reads the run of trimmed elements that the trash part `key` names. Returns NOT_FOUND if the snapshot has no valid
 * trash part there. REQUIRES an open read.
 */
KV_CHECK Status trash_read(Snapshot *s, Slice key, TrashRun *out);
/* Sets [start, end) to the keys of a run of trimmed elements. `prefix` is the key prefix of their generation. */
KV_CHECK Status trash_bounds(Slice prefix, TrashRun run, Buf *start, Buf *end);

/* Adds the entry's run of trimmed elements to `t`, if the entry is a trash part. */
KV_CHECK Status trash_record(Trash *t, Slice key, Slice value);
/*
 * Adds the readable trash parts of the generation with this key prefix, unless `t` has that generation already.
 * REQUIRES an open read.
 */
KV_CHECK Status trash_load(Trash *t, Snapshot *s, Slice prefix);
/* Returns true if the key is that of a trash part, or of an element that `t` lists as trimmed. */
bool trash_has(const Trash *t, Slice key);
void trash_free(Trash *t);

#endif
