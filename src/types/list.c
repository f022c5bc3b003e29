/*
 * list.c - the operations behind Redis' list commands (types/list.h). Pure.
 *
 * Lists and streams both find elements by index, so they share one stored structure, the *sequence* (types/sequence.h).
 * Each function here opens it from the *body* of the list's *head*, the value under the list's key. After a change it
 * writes that body back. The sequence decides whether the elements lie there, or in separate entries.
 */
#include "types/list.h"

#include "common/kv_assert.h"
#include "types/sequence.h"

/* Opens the sequence of a list's elements. Call sequence_close() even if this fails. */
static Status
open_list(Sequence *s, Collection *c)
{
	Reader body = reader_of(c->body.data, c->body.len);

	KV_TRY(sequence_open(s, c, &body));
	return reader_left(&body) == 0 ? ST_OK : parts_damaged("the head");
}

/* Closes the sequence after changes that have ended with `st`. If that is OK, writes the list's body first. */
static Status
store_and_close(Sequence *s, Collection *c, Status st)
{
	if (st == ST_OK) {
		buf_clear(&c->body);
		st = sequence_put(s, &c->body);
	}
	sequence_close(s);
	return st;
}

Status
list_push(Collection *c, ListEnd end, const Slice *elements, size_t n)
{
	Sequence s;
	Status st = open_list(&s, c);

	for (size_t i = 0; i < n && st == ST_OK; i++)
		st = sequence_insert(&s, end == LIST_LEFT ? 0 : c->count, elements[i]);
	return store_and_close(&s, c, st);
}

Status
list_insert(Collection *c, uint64_t index, Slice element)
{
	Sequence s;
	Status st = open_list(&s, c);

	return store_and_close(&s, c, st == ST_OK ? sequence_insert(&s, index, element) : st);
}

Status
list_set(Collection *c, uint64_t index, Slice element)
{
	Sequence s;
	Status st = open_list(&s, c);

	KV_DEBUG_ASSERT(index < c->count);
	return store_and_close(&s, c, st == ST_OK ? sequence_set(&s, index, element) : st);
}

Status
list_trim(Collection *c, uint64_t left, uint64_t right)
{
	Sequence s;
	Status st = open_list(&s, c);

	KV_DEBUG_ASSERT(left + right <= c->count);
	if (st == ST_OK && right > 0)
		st = sequence_remove(&s, c->count - right, right);
	if (st == ST_OK && left > 0)
		st = sequence_remove(&s, 0, left);
	return store_and_close(&s, c, st);
}

/* An inline list can only be read forwards. So the elements are noted first, and then visited backwards. */
static Status
walk_inline_from_right(Sequence *s, uint64_t first, uint64_t n, ListVisit visit, void *arg)
{
	ARRAY_OF(Slice) elements = { 0 };
	Status st = buf_reserve(&elements.buf, n * sizeof(Slice));

	for (uint64_t i = 0; i < n && st == ST_OK; i++)
		st = sequence_get(s, first + i, &elements.items[i]);
	for (uint64_t i = n; i > 0 && st == ST_OK; i--)
		st = visit(arg, first + i - 1, elements.items[i - 1]);
	buf_free(&elements.buf);
	return st;
}

static Status
walk(Sequence *s, ListEnd from, uint64_t skip, uint64_t n, ListVisit visit, void *arg)
{
	uint64_t count = s->collection->count;

	if (from == LIST_RIGHT && n > 1 && collection_is_inline(s->collection))
		return walk_inline_from_right(s, count - skip - n, n, visit, arg);
	for (uint64_t i = skip; i < skip + n; i++) {
		uint64_t index = from == LIST_LEFT ? i : count - 1 - i;
		Slice element;

		KV_TRY(sequence_get_first_of(s, index, from == LIST_LEFT ? skip + n - i : 1, &element));
		KV_TRY(visit(arg, index, element));
	}
	return ST_OK;
}

Status
list_walk(Collection *c, ListEnd from, uint64_t skip, uint64_t n, ListVisit visit, void *arg)
{
	Sequence s;
	Status st = open_list(&s, c);

	KV_DEBUG_ASSERT(skip + n <= c->count);
	if (st == ST_OK)
		st = walk(&s, from, skip, n, visit, arg);
	sequence_close(&s);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* ---- searching */

typedef struct Finding {
	const ListSearch *search;
	/* How many matches were found so far, including those that are left out. */
	uint64_t matches;
	Buf *indexes;
} Finding;

/* A ListVisit that records the index of each match, and ends the walk when there are enough. */
static Status
record_match(void *arg, uint64_t index, Slice element)
{
	Finding *f = arg;

	if (!slice_eq(element, f->search->element) || ++f->matches <= f->search->skip)
		return ST_OK;
	KV_TRY(buf_append(f->indexes, &index, sizeof index));
	return f->matches - f->search->skip == f->search->matches ? ST_NOT_FOUND : ST_OK;
}

Status
list_find(Collection *c, const ListSearch *search, Buf *indexes)
{
	uint64_t n = search->length != 0 && search->length < c->count ? search->length : c->count;

	return list_walk(c, search->from, 0, n, record_match, &(Finding){ search, 0, indexes });
}

/* Returns the i-th highest of n indexes, which are in the order of a search from the end `from`. */
static uint64_t
highest(const uint64_t *index, size_t n, ListEnd from, size_t i)
{
	return index[from == LIST_RIGHT ? i : n - 1 - i];
}

/* Removes elements from the highest index down, so that the others stay valid. Neighbours are removed together. */
static Status
remove_indexes(Collection *c, const uint64_t *index, size_t n, ListEnd from)
{
	Sequence s;
	Status st = open_list(&s, c);

	for (size_t i = 0, together; i < n && st == ST_OK; i += together) {
		uint64_t last = highest(index, n, from, i);

		together = 1;
		while (i + together < n && highest(index, n, from, i + together) == last - together)
			together++;
		st = sequence_remove(&s, last + 1 - together, together);
	}
	return store_and_close(&s, c, st);
}

Status
list_remove_matches(Collection *c, const ListSearch *search, uint64_t *removed)
{
	ARRAY_OF(uint64_t) indexes = { 0 };
	Status st = list_find(c, search, &indexes.buf);

	*removed = ARRAY_COUNT(indexes);
	if (st == ST_OK && *removed > 0)
		st = remove_indexes(c, indexes.items, *removed, search->from);
	buf_free(&indexes.buf);
	return st;
}

/* ---- TypeOps */

static Status
each(Collection *c, uint64_t first, uint64_t n, ElementVisit visit, void *arg)
{
	Sequence s;
	Status st = open_list(&s, c);

	KV_DEBUG_ASSERT(first + n <= c->count);
	for (uint64_t i = first; i < first + n && st == ST_OK; i++) {
		Element e = { 0 };

		st = sequence_get_first_of(&s, i, first + n - i, &e.member);
		if (st == ST_OK)
			st = parts_copy(c->parts, e.member, &e.member);
		if (st == ST_OK)
			st = visit(arg, &e);
	}
	sequence_close(&s);
	return st;
}

static Status
add(Collection *c, const Element *e)
{
	uint8_t length[CODING_VARINT64_MAX];
	size_t head = (size_t) (put_varint(length, e->member.len) - length), bytes = head + e->member.len;

	if (!collection_is_inline(c) || c->was_loaded ||
		!collection_fits_inline(c, c->count + 1, c->body.len + bytes, bytes))
		return list_push(c, LIST_RIGHT, &e->member, 1);
	/* Opening the sequence for each element would check and copy the whole body each time. */
	c->count++;
	KV_TRY(buf_append(&c->body, length, head));
	return buf_append_slice(&c->body, e->member);
}

static Status
unpack(Collection *c)
{
	Sequence s;
	Status st = open_list(&s, c);

	return store_and_close(&s, c, st == ST_OK ? sequence_use_parts(&s) : st);
}

static Status
verify(Collection *c, uint64_t *parts)
{
	Sequence s;
	Status st = open_list(&s, c);

	if (st == ST_OK)
		st = sequence_verify(&s, parts);
	sequence_close(&s);
	return st;
}

/*
 * An ElementVisit that takes the element's rough size in a listpack from *room. Returns OUT_OF_RANGE if that is used
 * up.
 */
static Status
take_room(void *room, const Element *e)
{
	int64_t *left = room, len = (int64_t) e->member.len;

	*left -= len + (len < 64 ? 2 : 4);
	return *left >= 0 ? ST_OK : ST_OUT_OF_RANGE;
}

/*
 * Names the encoding that Redis would use. A list-max-listpack-size from 0 on counts elements, in at most 8 kB. The
 * sizes -1 to -5 stand for 4 kB to 64 kB.
 */
static Status
encoding(Collection *c, const EncodingLimits *limits, const char **name)
{
	enum { LISTPACK_FRAME = 7 };
	int64_t size = limits->list_max_listpack_size;
	int64_t room = (INT64_C(2048) << (size >= 0 ? 2 : size < -5 ? 5 : -size)) - LISTPACK_FRAME;
	Status st = ST_OUT_OF_RANGE;

	if (limits->packs_sets_and_lists && (size < 0 || c->count == 1 || c->count <= (uint64_t) size))
		st = collection_each(c, 0, c->count, take_room, &room);
	*name = st == ST_OK ? "listpack" : "quicklist";
	return st == ST_OUT_OF_RANGE ? ST_OK : st;
}

const TypeOps list_type_ops = {
	.each = each, .add = add, .verify = verify, .encoding = encoding, .unpack = unpack
};
