/*
 * row_walk.h - goes through the fields of a hash or a sorted set in the order in which they are stored.
 *
 * Neighbouring slots name fields that lie far apart, so a walk by slots costs a point read for each field, and a read
 * of the disk if the collection is not in memory. A walk by names is one scan. A *row* is the part of a field.
 */
#ifndef BACKEND_OPS_ROW_WALK_H
#define BACKEND_OPS_ROW_WALK_H

#include "backend/collection.h"

typedef struct RowWalk {
	Client *client;
	/* The key prefix of the collection's parts. */
	Slice prefix;
	/* The client's transaction has made these parts, so the store has none with this prefix. */
	bool is_new;
	RowVisit visit;
	void *arg;
} RowWalk;

/* Does the work of op_collection_each_row(). */
KV_CHECK Status row_walk(const RowWalk *w, Buf *after, uint64_t n);

#endif
