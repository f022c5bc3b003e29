/*
 * sequence.h - byte strings in a given order, found by their index: the elements of a list or a stream. Pure.
 *
 * A short sequence is *inline*, in the *body* of the value under its key. A long one has an entry, a *part*, for each
 * element, so that a change need not rewrite the others.
 *
 * Inline, the body has each element after its varint length. With parts, each element is a PART_ELEMENT with a number,
 * and the body has:
 *
 *   u64 low | u64 high | the root of a tree of runs
 *
 * A *run* is elements with consecutive numbers. The B+tree lists the runs in order, and so maps an index to a number. A
 * run's item there has no key, the first number as a u64, and the run's length as its *weight*, which inner pages sum
 * up. All numbers in use are in [low, high). A new element takes --low or high++, and one that is removed at such an
 * edge gives its number back. So a queue is one run, and no element is ever moved.
 *
 * Changes keep Collection.count up to date. The owner writes the body with sequence_put().
 */
#ifndef TYPES_SEQUENCE_H
#define TYPES_SEQUENCE_H

#include "types/collection.h"
#include "types/tree.h"

/*
 * The open elements of a list or a stream. The fields are private, and the struct must not be moved while it is open.
 */
typedef struct Sequence {
	Collection *collection;
	/* The encoded elements, while the sequence is inline. */
	Buf bytes;
	uint64_t low, high;
	Tree runs;
	TreeCursor cursor;
	/*
	 * Caches the last look-up. Inline, the element `index` begins at offset `at`. With parts, the `count` elements from
	 * `index` on have consecutive numbers from `at`.
	 */
	struct {
		uint64_t index, at, count;
	} last;
} Sequence;

/* Opens the sequence that comes next in `body`. An inline one takes all of the rest. Close it even if this fails. */
KV_CHECK Status sequence_open(Sequence *s, Collection *c, Reader *body);
KV_CHECK Status sequence_put(const Sequence *s, Buf *body);
void sequence_close(Sequence *s);

/* Reads an element. It lives until the next read or write of a part of this collection. REQUIRES index < count. */
KV_CHECK Status sequence_get(Sequence *s, uint64_t index, Slice *element);
/* Reads like sequence_get(), and announces that `wanted` elements will be read in rising order from this one on. */
KV_CHECK Status sequence_get_first_of(Sequence *s, uint64_t index, uint64_t wanted, Slice *element);
/* Inserts an element before this index, or at the end if index is the count. It must not come from sequence_get(). */
KV_CHECK Status sequence_insert(Sequence *s, uint64_t index, Slice element);
/* Replaces the element at this index. REQUIRES index < count. */
KV_CHECK Status sequence_set(Sequence *s, uint64_t index, Slice element);
/* Removes n elements from index `first` on, without reading them. REQUIRES first + n <= count. */
KV_CHECK Status sequence_remove(Sequence *s, uint64_t first, uint64_t n);
/* Moves the elements to parts. Changes do this by themselves when the limits of the inline form are passed. */
KV_CHECK Status sequence_use_parts(Sequence *s);
/* Reads and checks the whole sequence, and adds the number of its parts to *parts. Returns CORRUPT if it is damaged. */
KV_CHECK Status sequence_verify(Sequence *s, uint64_t *parts);

#endif
