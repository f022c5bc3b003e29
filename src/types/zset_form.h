/*
 * zset_form.h - the two forms of a sorted set. Private to zset*.c; types/zset.h has the contracts.
 *
 * A small sorted set is *inline*: all of it is in the *body* of one stored value, which each change rewrites. A large
 * one has separate entries, its *parts*, with a *row* for each member. Both forms implement ZsetFormOps, so that zset.c
 * can treat them alike.
 */
#ifndef TYPES_ZSET_FORM_H
#define TYPES_ZSET_FORM_H

#include "common/coding.h"
#include "types/zset.h"

#define SCORE_SIZE 8

/* Encodes a score as it is stored in a head or a row: the bits of the double, little-endian. */
static inline Slice
score_encode(double score, uint8_t room[SCORE_SIZE])
{
	uint64_t bits;

	/* Adding 0.0 turns -0 into 0. */
	score += 0.0;
	memcpy(&bits, &score, sizeof bits);
	put_u64(room, bits);
	return slice_of(room, SCORE_SIZE);
}

static inline double
score_of_bits(uint64_t bits)
{
	double score;

	memcpy(&score, &bits, sizeof score);
	return score;
}

static inline int
score_compare(double a, double b)
{
	return (a > b) - (a < b);
}

typedef struct ZsetFormOps {
	Status (*score)(Collection *c, Slice member, double *score);
	Status (*count_before)(Collection *c, const ZsetBound *bound, uint64_t *n);
	Status (*walk)(Collection *c, uint64_t first, uint64_t n, bool reverse, ElementVisit visit, void *arg);
	Status (*insert)(Collection *c, ZsetEntry e);
	Status (*rescore)(Collection *c, ZsetEntry old, double score);
	Status (*remove)(Collection *c, Slice member);
	Status (*remove_ranks)(Collection *c, uint64_t first, uint64_t n);
	Status (*fill)(Collection *c, const ZsetEntry *entries, size_t n);
	Status (*verify)(Collection *c, uint64_t *parts);
} ZsetFormOps;

extern const ZsetFormOps zset_inline_form, zset_parts_form;

/* The bytes that a member takes in the body of an inline sorted set. */
static inline size_t
zset_inline_size(Slice member)
{
	return SCORE_SIZE + varint_len(member.len) + member.len;
}
/* Decodes all elements of an inline sorted set into an array from parts_alloc(). The members point into the body. */
KV_CHECK Status zset_inline_entries(Collection *c, ZsetEntry **entries);

#endif
