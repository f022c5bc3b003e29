/*
 * list.h - a list: the body of its head is one sequence (types/sequence.h). Pure.
 *
 * These are the operations behind Redis' list commands, such as LPUSH and LTRIM. The *head* is the value under the
 * list's key. A *sequence* keeps a few elements in the head, and many in separate entries, so that a push does not
 * rewrite a long list. Callers see only indexes, from 0 at the left end.
 */
#ifndef TYPES_LIST_H
#define TYPES_LIST_H

#include "types/collection.h"

typedef enum ListEnd { LIST_LEFT, LIST_RIGHT } ListEnd;

/* Push n elements, one after the other. */
KV_CHECK Status list_push(Collection *c, ListEnd end, const Slice *elements, size_t n);
/* Inserts an element before this index. An index equal to the count appends it. */
KV_CHECK Status list_insert(Collection *c, uint64_t index, Slice element);
/* Replaces the element at this index. REQUIRES index < count. */
KV_CHECK Status list_set(Collection *c, uint64_t index, Slice element);
/* Removes `left` elements at the left end and `right` at the right end. REQUIRES left + right <= count. */
KV_CHECK Status list_trim(Collection *c, uint64_t left, uint64_t right);

/*
 * A callback for each element of a walk. The element lives until the callback returns. NOT_FOUND ends the walk, which
 * then returns OK.
 */
typedef Status (*ListVisit)(void *arg, uint64_t index, Slice element);
/* Visits n elements, after skipping `skip` from this end, and keeps none in memory. REQUIRES skip + n <= count. */
KV_CHECK Status list_walk(Collection *c, ListEnd from, uint64_t skip, uint64_t n, ListVisit visit, void *arg);

typedef struct ListSearch {
	Slice element;
	ListEnd from;
	/* How many of the first matches are left out. */
	uint64_t skip;
	/* The search stops after this many matches that are not left out. 0 means no limit. */
	uint64_t matches;
	/* The search looks at this many elements at most. 0 means all. */
	uint64_t length;
} ListSearch;

/* Append the index of each match to `indexes`, as a uint64_t. */
KV_CHECK Status list_find(Collection *c, const ListSearch *search, Buf *indexes);
KV_CHECK Status list_remove_matches(Collection *c, const ListSearch *search, uint64_t *removed);

#endif
