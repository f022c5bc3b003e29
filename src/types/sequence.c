/*
 * sequence.c - the elements of a list or a stream, inline or as runs of numbered parts (types/sequence.h). Pure.
 *
 * A short sequence is *inline*, in the value under its key. In a long one, each element is a separate entry, a *part*,
 * under a number that never changes. So an insertion moves no other element. A *run* is neighbours with consecutive
 * numbers, and a tree of runs leads from an index to a number. Numbers begin at 2^63, so both ends can grow.
 */
#include "types/sequence.h"

#include <stdlib.h>

#include "common/kv_assert.h"
#include "common/integer.h"

#define FIRST_NUMBER (UINT64_C(1) << 63)

typedef struct Run {
	uint64_t first, count;
} Run;

typedef ARRAY_OF(Run) RunArray;

static bool
is_inline(const Sequence *s)
{
	return collection_is_inline(s->collection);
}

static void
forget_last(Sequence *s)
{
	s->last.index = s->last.at = s->last.count = 0;
}

/* ---- the body */

static Status
open_inline(Sequence *s, Reader *body)
{
	Slice all = read_bytes(body, reader_left(body));
	Reader r = reader_of(all.data, all.len);
	uint64_t n = 0;

	for (; reader_ok(&r) && reader_left(&r) > 0; n++)
		(void) read_bytes(&r, read_varint(&r));
	if (!reader_ok(&r) || n != s->collection->count)
		return parts_damaged("the head");
	return buf_set(&s->bytes, all);
}

Status
sequence_open(Sequence *s, Collection *c, Reader *body)
{
	*s = (Sequence){ .collection = c, .low = FIRST_NUMBER, .high = FIRST_NUMBER };
	s->cursor = tree_cursor(&s->runs);
	if (is_inline(s)) {
		tree_init(&s->runs, c->parts);
		return open_inline(s, body);
	}
	s->low = read_u64(body);
	s->high = read_u64(body);
	KV_TRY(tree_open(&s->runs, c->parts, body));
	if (!reader_ok(body) || s->low > s->high || tree_weight(&s->runs) != c->count ||
		c->count > s->high - s->low)
		return parts_damaged("the head");
	return ST_OK;
}

Status
sequence_put(const Sequence *s, Buf *body)
{
	uint8_t edges[16];

	if (is_inline(s))
		return buf_append_slice(body, slice_buf(&s->bytes));
	put_u64(edges, s->low);
	put_u64(edges + 8, s->high);
	KV_TRY(buf_append(body, edges, sizeof edges));
	return tree_put_root(&s->runs, body);
}

void
sequence_close(Sequence *s)
{
	buf_free(&s->bytes);
	tree_cursor_free(&s->cursor);
	tree_free(&s->runs);
}

/* ---- inline */

/* Decodes the inline element at this offset, and returns the offset of the next one. */
static size_t
inline_element(const Sequence *s, size_t at, Slice *element)
{
	Reader r = reader_of(s->bytes.data + at, s->bytes.len - at);

	*element = read_bytes(&r, read_varint(&r));
	return s->bytes.len - reader_left(&r);
}

static size_t
inline_offset(Sequence *s, uint64_t index)
{
	Slice element;

	if (index == s->collection->count)
		return s->bytes.len;
	if (index < s->last.index)
		forget_last(s);
	for (; s->last.index < index; s->last.index++)
		s->last.at = inline_element(s, s->last.at, &element);
	return s->last.at;
}

/* Replace n elements by one, or by none for NULL. */
static Status
inline_replace(Sequence *s, uint64_t first, uint64_t n, const Slice *element)
{
	size_t from = inline_offset(s, first), to = inline_offset(s, first + n);
	size_t len = element != NULL ? varint_len(element->len) + element->len : 0;

	KV_TRY(buf_reserve(&s->bytes, len + 1));
	memmove(s->bytes.data + from + len, s->bytes.data + to, s->bytes.len - to);
	s->bytes.len = s->bytes.len - (to - from) + len;
	if (element != NULL) {
		uint8_t *p = put_varint(s->bytes.data + from, element->len);

		if (element->len > 0)
			memcpy(p, element->data, element->len);
	}
	s->collection->count = s->collection->count - n + (element != NULL);
	forget_last(s);
	return ST_OK;
}

/* ---- runs */

static TreeItem
item_of(Run run, uint8_t room[8])
{
	put_u64(room, run.first);
	return (TreeItem){ .value = slice_of(room, 8), .weight = run.count };
}

/* Decodes the run of elements at the cursor. Returns CORRUPT if it is invalid. */
static Status
take_run(const Sequence *s, Run *run)
{
	const TreeCursor *c = &s->cursor;

	*run = (Run){ 0 };
	if (c->valid && c->item.value.len == 8)
		*run = (Run){ get_u64(c->item.value.data), c->item.weight };
	if (run->count == 0 || run->first < s->low || run->first > s->high || run->count > s->high - run->first)
		return parts_damaged("a run of elements");
	return ST_OK;
}

/*
 * Moves the cursor to the run that has the element `index`. *before is how many elements of the run precede that one.
 */
static Status
seek_run(Sequence *s, uint64_t index, Run *run, uint64_t *before)
{
	KV_TRY(tree_seek_position(&s->cursor, index));
	KV_TRY(take_run(s, run));
	*before = index - s->cursor.position;
	return *before < run->count ? ST_OK : parts_damaged("a run of elements");
}

/* Put up to three runs in place of the cursor's. Empty ones are left out. */
static Status
replace_run(Sequence *s, const Run *runs, int n)
{
	uint8_t room[3][8];
	TreeItem items[3];
	int used = 0;

	for (int i = 0; i < n; i++)
		if (runs[i].count > 0)
			items[used++] = item_of(runs[i], room[i]);
	return used > 0 ? tree_replace(&s->cursor, items, used) : tree_remove(&s->cursor);
}

static Status
number_at(Sequence *s, uint64_t index, uint64_t *number)
{
	if (index < s->last.index || index - s->last.index >= s->last.count) {
		uint64_t before = 0;
		Run run;

		KV_TRY(seek_run(s, index, &run, &before));
		s->last.index = index - before;
		s->last.at = run.first;
		s->last.count = run.count;
	}
	*number = s->last.at + (index - s->last.index);
	return ST_OK;
}

static Status
put_element(Sequence *s, uint64_t number, Slice element)
{
	uint8_t name[PART_NUMBER_SIZE];

	return parts_put(s->collection->parts, PART_ELEMENT, part_number(number, name), element);
}

Status
sequence_use_parts(Sequence *s)
{
	const Run all = { s->high, s->collection->count };
	uint8_t room[8];

	if (!is_inline(s))
		return ST_OK;
	collection_use_parts(s->collection);
	for (size_t at = 0; at < s->bytes.len;) {
		Slice element;

		at = inline_element(s, at, &element);
		KV_TRY(put_element(s, s->high++, element));
	}
	buf_free(&s->bytes);
	forget_last(s);
	if (all.count == 0)
		return ST_OK;
	KV_TRY(tree_seek_end(&s->cursor));
	return tree_insert(&s->cursor, item_of(all, room));
}

/* Give the number --low to a new first element. REQUIRES another element. */
static Status
number_in_front(Sequence *s, uint64_t *number)
{
	uint8_t room[8];
	uint64_t before;
	Run run;

	KV_DEBUG_ASSERT(s->collection->count > 0);
	KV_TRY(seek_run(s, 0, &run, &before));
	*number = --s->low;
	if (run.first == *number + 1)
		return replace_run(s, &(Run){ *number, run.count + 1 }, 1);
	return tree_insert(&s->cursor, item_of((Run){ *number, 1 }, room));
}

/* Give the number high++ to a new element that follows the one at `index`. */
static Status
number_after(Sequence *s, uint64_t index, uint64_t *number)
{
	uint64_t before = 0, stay;
	Run run;

	KV_TRY(seek_run(s, index, &run, &before));
	stay = before + 1;
	*number = s->high++;
	if (run.first + stay == *number)
		return replace_run(s, &(Run){ run.first, run.count + 1 }, 1);
	return replace_run(
		s, (Run[]){ { run.first, stay }, { *number, 1 }, { run.first + stay, run.count - stay } }, 3);
}

/*
 * Fails if the sequence has no free element number at one of its ends. Either end would need 2Either end would need
 * 2^63 insertions to use up its numbers, so only damage leaves none63 insertions to use up its numbers, so only damage
 * leaves none.
 */
static Status
check_free_numbers(const Sequence *s)
{
	return s->low > 0 && s->high < UINT64_MAX ? ST_OK : parts_damaged("the head");
}

static Status
new_number(Sequence *s, uint64_t index, uint64_t *number)
{
	uint8_t room[8];

	KV_TRY(check_free_numbers(s));
	if (s->collection->count > 0)
		return index == 0 ? number_in_front(s, number) : number_after(s, index - 1, number);
	*number = s->high++;
	KV_TRY(tree_seek_end(&s->cursor));
	return tree_insert(&s->cursor, item_of((Run){ *number, 1 }, room));
}

/* Delete the parts of these elements, and give their numbers back if they are at an edge. */
static Status
drop_elements(Sequence *s, Run gone)
{
	bool reusable = false;

	KV_TRY(parts_drop_elements(s->collection->parts, gone.first, gone.count, &reusable));
	if (reusable && gone.first + gone.count == s->high)
		s->high = gone.first;
	else if (reusable && gone.first == s->low)
		s->low += gone.count;
	return ST_OK;
}

/* Removes up to *n elements of one run from index `first` on, and subtracts their number from *n. */
static Status
remove_from_run(Sequence *s, uint64_t first, uint64_t *n)
{
	uint64_t before = 0, gone;
	Run run;

	KV_TRY(seek_run(s, first, &run, &before));
	gone = *n < run.count - before ? *n : run.count - before;
	KV_TRY(replace_run(
		s, (Run[]){ { run.first, before }, { run.first + before + gone, run.count - before - gone } }, 2));
	*n -= gone;
	s->collection->count -= gone;
	return drop_elements(s, (Run){ run.first + before, gone });
}

/* ---- both forms */

Status
sequence_get_first_of(Sequence *s, uint64_t index, uint64_t wanted, Slice *element)
{
	Parts *parts = s->collection->parts;
	uint8_t name[PART_NUMBER_SIZE];
	uint64_t number = 0;
	Status st;

	KV_ASSERT(index < s->collection->count);
	if (is_inline(s)) {
		(void) inline_element(s, inline_offset(s, index), element);
		return ST_OK;
	}
	KV_TRY(number_at(s, index, &number));
	parts->upcoming = min_u64(wanted, s->last.index + s->last.count - index);
	st = parts_borrow(parts, PART_ELEMENT, part_number(number, name), element);
	parts->upcoming = 0;
	return st;
}

Status
sequence_get(Sequence *s, uint64_t index, Slice *element)
{
	KV_DEBUG_ASSERT(index < s->collection->count);
	return sequence_get_first_of(s, index, 1, element);
}

Status
sequence_insert(Sequence *s, uint64_t index, Slice element)
{
	Collection *c = s->collection;
	size_t bytes = varint_len(element.len) + element.len;
	uint64_t number = 0;

	KV_ASSERT(index <= c->count);
	if (is_inline(s) && collection_fits_inline(c, c->count + 1, s->bytes.len + bytes, bytes))
		return inline_replace(s, index, 0, &element);
	KV_TRY(sequence_use_parts(s));
	forget_last(s);
	KV_TRY(new_number(s, index, &number));
	c->count++;
	return put_element(s, number, element);
}

Status
sequence_set(Sequence *s, uint64_t index, Slice element)
{
	uint64_t number = 0;

	KV_ASSERT(index < s->collection->count);
	if (is_inline(s)) {
		KV_TRY(inline_replace(s, index, 1, &element));
		return collection_fits_inline(s->collection, s->collection->count, s->bytes.len, element.len)
				   ? ST_OK
				   : sequence_use_parts(s);
	}
	KV_TRY(number_at(s, index, &number));
	return put_element(s, number, element);
}

Status
sequence_remove(Sequence *s, uint64_t first, uint64_t n)
{
	KV_ASSERT(first <= s->collection->count && n <= s->collection->count - first);
	if (is_inline(s))
		return inline_replace(s, first, n, NULL);
	forget_last(s);
	while (n > 0)
		KV_TRY(remove_from_run(s, first, &n));
	return ST_OK;
}

/* ---- checking */

static int
by_first(const void *a, const void *b)
{
	uint64_t x = ((const Run *) a)->first, y = ((const Run *) b)->first;

	return (x > y) - (x < y);
}

static Status
check_runs_apart(Sequence *s, RunArray *all)
{
	Run *runs, run;
	size_t n;

	KV_TRY(tree_seek_first(&s->cursor));
	while (s->cursor.valid) {
		KV_TRY(take_run(s, &run));
		KV_TRY(buf_append(&all->buf, &run, sizeof run));
		KV_TRY(tree_next(&s->cursor));
	}
	runs = all->items;
	n = all->buf.len / sizeof run;
	if (n > 1)
		qsort(runs, n, sizeof run, by_first);
	for (size_t i = 1; i < n; i++)
		if (runs[i].first < runs[i - 1].first + runs[i - 1].count)
			return status_fail(ST_CORRUPT, "two elements of this collection have the same number");
	return ST_OK;
}

Status
sequence_verify(Sequence *s, uint64_t *parts)
{
	RunArray runs = { 0 };
	Slice element;
	Status st;

	if (is_inline(s))
		return ST_OK;
	KV_TRY(check_free_numbers(s));
	KV_TRY(tree_check(&s->runs, parts));
	st = check_runs_apart(s, &runs);
	buf_free(&runs.buf);
	for (uint64_t i = 0; i < s->collection->count && st == ST_OK; i++)
		st = sequence_get(s, i, &element);
	*parts += s->collection->count;
	return st;
}
