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
/* Put an element before this index; count: at the end. */
KV_CHECK Status list_insert(Collection *c, uint64_t index, Slice element);
/* REQUIRES index < count. */
KV_CHECK Status list_set(Collection *c, uint64_t index, Slice element);
/* Remove so many elements at each end. REQUIRES left + right <= count. */
KV_CHECK Status list_trim(Collection *c, uint64_t left, uint64_t right);

/* The element lives until the function returns. NOT_FOUND ends the walk, which is then OK. */
typedef Status (*ListVisit)(void *arg, uint64_t index, Slice element);
/* Visit n elements, after skipping some from this end. REQUIRES skip + n <= count. It keeps none in memory. */
KV_CHECK Status list_walk(Collection *c, ListEnd from, uint64_t skip, uint64_t n, ListVisit visit, void *arg);

typedef struct ListSearch {
	Slice element;
	ListEnd from;
	uint64_t skip;    /* so many matches are left out */
	uint64_t matches; /* stop after so many others; 0: no limit */
	uint64_t length;  /* look at so many elements; 0: at all */
} ListSearch;

/* Append the index of each match to `indexes`, as a uint64_t. */
KV_CHECK Status list_find(Collection *c, const ListSearch *search, Buf *indexes);
KV_CHECK Status list_remove_matches(Collection *c, const ListSearch *search, uint64_t *removed);

#endif
