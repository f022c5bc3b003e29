/*
 * trash.h - which elements the trash parts of a collection name. They are stored, but wait for the sweeper (rule K4).
 */
#ifndef STORAGE_TRASH_H
#define STORAGE_TRASH_H

#include "common/key_table.h"
#include "storage/twin.h"

typedef struct TrashRun {
	uint64_t first, count;
} TrashRun;

/* The trash of any number of generations. Begin with zeros, and end with trash_free(). */
typedef struct Trash {
	KeyTable generations;
} Trash;

/* False: it is no valid trash part. */
bool trash_decode(const TwinKey *part, Slice value, TrashRun *out);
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
