/*
 * zset_order.h - the order of a sorted set in parts. Private to zset_parts.c and zset_order.c.
 *
 * A large sorted set is stored as many entries, its *parts*. A *table* finds a member's score, and this B+tree finds
 * members by score or rank. The *edges* are a few first and last items. They lie in the *body* of the value under the
 * set's key, so that a queue seldom writes a page of the tree.
 *
 * The body is the root of a tree, and then perhaps the two edges. An item has no value, and counts as 1 for ranks (its
 * *weight*). Its key is the score, encoded so that its bytes sort as the numbers do, and the member's *short name*.
 * That is the member itself, or above 64 bytes its first 32 bytes and its SHA-256, so keys stay small. A digest does
 * not sort as its member does. So where the score and the first bytes are equal, a comparison reads the member from the
 * table.
 */
#ifndef TYPES_ZSET_ORDER_H
#define TYPES_ZSET_ORDER_H

#include <math.h>

#include "types/tree.h"
#include "zset_form.h"

#define KEY_MAX (SCORE_SIZE + SHORT_NAME_MAX)
#define SIGN_BIT (UINT64_C(1) << 63)

static inline TreeItem
item_of(ZsetEntry e, uint8_t room[KEY_MAX])
{
	uint64_t bits = get_u64(score_encode(e.score, room).data);

	part_number((bits & SIGN_BIT) != 0 ? ~bits : bits | SIGN_BIT, room);
	return (TreeItem) { .key = slice_of(room, SCORE_SIZE + short_name(e.member, room + SCORE_SIZE).len),
						.weight = 1 };
}

static inline Status
split_key(Slice key, double *score, Slice *name)
{
	uint64_t bits = key.len > SCORE_SIZE ? part_number_of(key.data) : 0;

	*score = score_of_bits((bits & SIGN_BIT) != 0 ? bits ^ SIGN_BIT : ~bits);
	*name = key;
	if (key.len <= SCORE_SIZE || isnan(*score))
		return parts_damaged("the order");
	*name = slice_of(key.data + SCORE_SIZE, key.len - SCORE_SIZE);
	return ST_OK;
}

enum { FRONT, MIDDLE, BACK, TREES };

typedef struct Order {
	Collection *c;
	Tree tree[TREES];
	/* A cursor that is used for each of the three trees. */
	TreeCursor cursor;
	/* The boundary that is being sought. */
	ZsetBound bound;
	/* The tree key of bound.at, if an entry is sought by both score and member. Otherwise it is empty. */
	Slice key;
} Order;

/* Opens the trees that order a sorted set with parts. Call order_close() even if this fails. */
KV_CHECK Status order_open(Order *o, Collection *c);
/* Frees the trees, and returns `st` unchanged. */
KV_CHECK Status order_close(Order *o, Status st);
/* Encodes the roots of the trees into the collection's body. The functions that change the order call it themselves. */
KV_CHECK Status order_save(Order *o);

typedef Status (*KeyVisit)(void *arg, Slice key);
KV_CHECK Status order_walk(Order *o, uint64_t first, uint64_t n, bool reverse, KeyVisit visit, void *arg);
KV_CHECK Status order_count_before(Order *o, const ZsetBound *bound, uint64_t *n);

KV_CHECK Status order_insert(Order *o, ZsetEntry e);
/* These two remove an entry, and move it to another score. They return CORRUPT if the order does not have it. */
KV_CHECK Status order_remove(Order *o, ZsetEntry e);
KV_CHECK Status order_move(Order *o, ZsetEntry old, double score);
KV_CHECK Status order_remove_ranks(Order *o, uint64_t first, uint64_t n);

#endif
