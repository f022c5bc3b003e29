/*
 * cut.h - the bounds of the shards' ranges, in all Redis databases.
 *
 * A *cut* is a short byte string at which one shard's range of keys ends and the next begins. Shards divide the keys
 * of all 16 Redis databases, so a cut has to name a database, and all cuts should still compare as plain bytes.
 *
 * A cut in database 0 is at most CUT_MAX bytes of a sort key: a key, preceded by its hash slot if keys are placed by
 * hash (common/shard_map.h). A cut in another database is CUT_MAX bytes 0xff, the database's number, and at most
 * CUT_MAX bytes of a key. So it sorts after database 0, as the stored keys do, and its length tells the two forms
 * apart. The second form needs shards by key order. Without such
 * cuts, the databases 1 to 15 lie in the last range.
 *
 * A raw key lacks this prefix, so never compare it with such a cut: compare cut_in() of the key.
 */
#ifndef COMMON_CUT_H
#define COMMON_CUT_H

#include <string.h>

#include "common/bytes.h"

/* The bound of a shard's range contains at most this many bytes of a key. */
#define CUT_MAX 64
#define CUT_DATABASES 16
/* The offset of the key in a cut of the databases 1 to 15. */
#define CUT_KEY_AT (CUT_MAX + 1)
#define CUT_BYTES_MAX (CUT_KEY_AT + CUT_MAX)

typedef struct Cut {
	/* An empty cut lies before all keys if it starts a range, and after all keys if it ends one. */
	uint8_t len;
	uint8_t bytes[CUT_BYTES_MAX];
} Cut;

typedef ARRAY_OF(Cut) CutArray;

static inline Slice
cut_slice(const Cut *c)
{
	return slice_of(c->bytes, c->len);
}

/* Returns the Redis database of a range's bound. Here and below, `bound` is the bytes of a Cut. */
static inline int
bound_database(Slice bound)
{
	return bound.len >= CUT_KEY_AT ? bound.data[CUT_MAX] : 0;
}

/* Returns the key in a range's bound, without the prefix that names the database. */
static inline Slice
bound_key(Slice bound)
{
	return bound.len >= CUT_KEY_AT ? slice_of(bound.data + CUT_KEY_AT, bound.len - CUT_KEY_AT) : bound;
}

static inline int
cut_database(const Cut *c)
{
	return bound_database(cut_slice(c));
}

static inline Slice
cut_key(const Cut *c)
{
	return bound_key(cut_slice(c));
}

/* Returns the last possible range bound at or before this key of `database`. It is in the same range as the key. */
static inline Cut
cut_in(int database, Slice key)
{
	size_t at = database != 0 ? CUT_KEY_AT : 0, len = key.len < CUT_MAX ? key.len : CUT_MAX;
	Cut c = { .len = (uint8_t) (at + len) };

	if (database != 0) {
		memset(c.bytes, UINT8_MAX, CUT_MAX);
		c.bytes[CUT_MAX] = (uint8_t) database;
	}
	if (len > 0)
		memcpy(c.bytes + at, key.data, len);
	return c;
}

/* Returns the end of a range that has the last key of this database, and no key of the next one. */
static inline Cut
cut_after_database(int database)
{
	return cut_in((database + 1) % CUT_DATABASES, slice_of(NULL, 0));
}

/* Copies `bound` into a Cut. Returns false if the bytes are not a valid cut. */
static inline bool
cut_from_bytes(Slice bound, Cut *out)
{
	*out = cut_in(bound_database(bound) % CUT_DATABASES, bound_key(bound));
	return slice_eq(cut_slice(out), bound);
}

/* Lowers the end of a range to `bound`, if that is earlier. For both, empty means after all keys. */
static inline void
cut_lower_end(Cut *end, Slice bound)
{
	if (bound.len == 0 || bound.len > CUT_BYTES_MAX ||
		(end->len > 0 && slice_cmp(cut_slice(end), bound) <= 0))
		return;
	*end = (Cut) { .len = (uint8_t) bound.len };
	memcpy(end->bytes, bound.data, bound.len);
}

#endif
