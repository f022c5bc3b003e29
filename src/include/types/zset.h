/*
 * zset.h - sorted sets: members with scores, in the order of score and then of member. Pure.
 *
 * Redis' commands name ranges by score, by member or by *rank*, the position in the order, from 0. They turn each into
 * ranks, and then read or remove by rank, so a few functions serve them all. A small set is *inline*, one stored value
 * that is searched linearly. A large one has separate entries, its *parts*, so that a change need not rewrite all of
 * it. There, a B+tree finds a rank in log n reads, and each further element costs the same at any size.
 *
 * A score is never NaN, and -0 is stored as 0.
 */
#ifndef TYPES_ZSET_H
#define TYPES_ZSET_H

#include "types/collection.h"

typedef struct ZsetEntry {
	Slice member;
	double score;
} ZsetEntry;

typedef ARRAY_OF(ZsetEntry) ZsetEntryArray;

/* Compares two entries by score and then by member. The result is negative, 0 or positive, as for strcmp(). */
int zset_compare(ZsetEntry a, ZsetEntry b);
void zset_sort(ZsetEntry *entries, size_t n);

/* ---- reading */

/* These two read a member's score and its rank. They return NOT_FOUND if it is not a member. */
KV_CHECK Status zset_score(Collection *c, Slice member, double *score);
KV_CHECK Status zset_rank(Collection *c, Slice member, uint64_t *rank);

/* A boundary in the order of a sorted set. One by member alone is meaningful only if all scores are equal. */
typedef struct ZsetBound {
	enum { ZSET_BY_SCORE, ZSET_BY_MEMBER, ZSET_BY_BOTH } by;
	ZsetEntry at;
	/* The boundary lies after the elements that equal `at`, and not before them. */
	bool after;
} ZsetBound;

/* Sets *n to the number of elements before a boundary. */
KV_CHECK Status zset_count_before(Collection *c, const ZsetBound *bound, uint64_t *n);

/* Visits the ranks first to first + n - 1, which have to exist; `reverse` begins with the last one. */
KV_CHECK Status zset_walk(Collection *c, uint64_t first, uint64_t n, bool reverse, ElementVisit visit,
						  void *arg);
/* Visits the member in a part of kind PART_FIELD that a scan has found. */
KV_CHECK Status zset_visit_row(Collection *c, Slice name, Slice part, ElementVisit visit, void *arg);

/* ---- changing. A member must not point into the body. */

/* Adds a member. REQUIRES that the set does not have it yet. */
KV_CHECK Status zset_insert(Collection *c, ZsetEntry e);
/* Changes a member's score. REQUIRES that `old` is a member with its present score. */
KV_CHECK Status zset_rescore(Collection *c, ZsetEntry old, double score);
/* Removes a member. Returns NOT_FOUND if the set does not have it. */
KV_CHECK Status zset_remove(Collection *c, Slice member);
/* Removes the ranks first to first + n - 1, which have to exist. It may call parts_forget(). */
KV_CHECK Status zset_remove_ranks(Collection *c, uint64_t first, uint64_t n);
/* Fills a new collection with distinct members in their order. Each part is written once. */
KV_CHECK Status zset_fill(Collection *c, const ZsetEntry *entries, size_t n);

#endif
