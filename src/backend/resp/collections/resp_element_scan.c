/*
 * resp_element_scan.c - HSCAN, SSCAN and ZSCAN (resp_elements.h).
 *
 * A scan goes in one of two orders. *By slots*, the cursor itself is the position, so any node can continue. But each
 * value costs a point read. *By names*, a page is one scan of the store, and the cursor names a position that only this
 * node knows (resp_cursor.h). A set's slots are all that its scan reads, and a sorted set has none. A hash goes by
 * names until its position is lost.
 */
#include "backend/identity.h"
#include "backend/work.h"
#include "common/integer.h"
#include "ipc/shortcut.h"
#include "resp_answer.h"
#include "resp_cursor.h"
#include "resp_elements.h"
#include "syntax/resp_argument.h"
#include "syntax/resp_match.h"
#include "syntax/resp_options.h"
#include "types/fields.h"

/* A page ends after this many bytes, whatever its COUNT. */
#define PAGE_BYTES ((size_t) 4 << 20)
/* A sorted set of up to this many members is read through its order if it comes whole, which passes no deleted ones. */
#define BY_RANKS_MAX 1024

/* ---- cursors */

/*
 * The position of a scan, which goes from the last slot to the first, or by names. It is valid only within one
 * generation of the collection, so a scan that meets another generation begins again (rule K7). So does one whose name
 * is not known here. Its pages then grow, so that it ends even if that happens all the time.
 */
typedef struct Cursor {
	/* The number of slots that are still to be scanned, or the number of a name from resp_cursor_put(). */
	uint64_t left;
	uint64_t restarts;
	/* The cursor's number has the 53-bit form instead of the 31-bit one. */
	bool wide;
	bool by_names;
} Cursor;

/*
 * Programs read cursors into an int, so a cursor normally has 31 bits: the restarts, and the sum of `left` and the
 * generation modulo SHORT_MODULUS. In another generation, that sum almost always gives a slot that does not exist.
 * For the other cases, the node notes the generation of each such cursor (resp_cursor.h).
 */
#define SHORT_BITS 28
#define SHORT_MODULUS ((UINT64_C(1) << SHORT_BITS) - 1)
#define SHORT_LEFT_MAX (UINT64_C(1) << 20)
/*
 * A short cursor with up to twice the element count plus this many slots left is taken as valid for a collection that
 * has shrunk.
 */
#define SHRUNK_SLOTS 1024
/*
 * A scan of more than SHORT_LEFT_MAX slots has wide cursors.
 * They have 53 bits, since some clients read them as floating point. From the top: a 1, the restarts, the width of
 * `left`, as much of the generation as has room, and `left`.
 */
#define CURSOR_WIDE_BIT (UINT64_C(1) << 52)
#define RESTARTS_SHIFT 49
#define RESTARTS_MAX 7
#define WIDTH_SHIFT 47
#define WIDTH_MAX 3
/* Each restart of a scan multiplies the slots of a page by 2 to the power of this. */
#define LOOKS_GROWTH_BITS 3
#define BYTES_GROWTH_BITS_MAX 3

static uint64_t
left_mask(uint64_t width)
{
	return (UINT64_C(1) << (16 + 8 * width)) - 1;
}

static uint64_t
short_tag(const Collection *c)
{
	return shortcut_hook.alike_cursors ? 0 : c->parts->generation % SHORT_MODULUS;
}

static Slice
generation_of(const Collection *c)
{
	return slice_of(&c->parts->generation, sizeof c->parts->generation);
}

static uint64_t
cursor_number(const Collection *c, Cursor at)
{
	uint64_t width = 0, tag = c->parts->generation & ((UINT64_C(1) << WIDTH_SHIFT) - 1);

	if (at.left == 0)
		return 0;
	if (at.by_names || (!at.wide && at.left <= SHORT_LEFT_MAX))
		return at.restarts << SHORT_BITS | (1 + (short_tag(c) + at.left) % SHORT_MODULUS);
	while (width < WIDTH_MAX && at.left > left_mask(width))
		width++;
	return CURSOR_WIDE_BIT | at.restarts << RESTARTS_SHIFT | width << WIDTH_SHIFT |
		   (tag & ~left_mask(width)) | at.left;
}

/* Decode a cursor into *at. Returns false if it does not belong to this generation of the collection. */
static bool
decode_cursor(const Collection *c, uint64_t number, Cursor *at)
{
	at->wide = number >= CURSOR_WIDE_BIT;
	at->restarts = number >> (at->wide ? RESTARTS_SHIFT : SHORT_BITS) & RESTARTS_MAX;
	if (at->wide)
		at->left = number & left_mask(number >> WIDTH_SHIFT & WIDTH_MAX);
	else
		at->left = ((number & SHORT_MODULUS) + SHORT_MODULUS - 1 - short_tag(c)) % SHORT_MODULUS;
	at->by_names = !at->wide && at->left - RESP_CURSOR_ELEMENTS_LEAST < RESP_CURSOR_ELEMENTS_SPAN;
	return cursor_number(c, *at) == number &&
		   (at->by_names || at->wide || at->left <= 2 * c->count + SHRUNK_SLOTS);
}

static Cursor
restarted(const Collection *c, Cursor at)
{
	bool by_names = c->type == TYPE_ZSET;

	return (Cursor){ by_names ? 0 : c->count, min_u64(at.restarts + 1, RESTARTS_MAX), at.wide && !by_names,
					 by_names };
}

/*
 * Decodes a cursor that is not 0, or begins again. `note` is the number of its note. A stored position is the
 * generation and a name, and *after becomes that name.
 */
static Status
resume(const Collection *c, uint64_t number, uint64_t note, Cursor *at, Buf *after)
{
	Slice generation = generation_of(c);
	bool known = decode_cursor(c, number, at), has_note;

	if (at->by_names && c->type == TYPE_SET)
		known = false;
	if (known && at->by_names) {
		KV_TRY(resp_cursor_get(identity()->user, at->left, after, &known));
		known = known && slice_has_prefix(slice_buf(after), generation);
	} else if (known) {
		KV_TRY(resp_cursor_get(identity()->user, note, after, &has_note));
		known = !has_note || slice_eq(slice_buf(after), generation);
		buf_clear(after);
	}
	if (!known || (c->type == TYPE_ZSET && !at->by_names)) {
		buf_clear(after);
		*at = restarted(c, *at);
	} else if (at->by_names) {
		after->len -= generation.len;
		memmove(after->data, after->data + generation.len, after->len);
	} else if (at->left == 0 || at->left > c->count) {
		at->left = c->count;
	}
	return ST_OK;
}

static Status
store_name(const Collection *c, Slice name, Cursor *at)
{
	uint8_t position[RESP_CURSOR_KEY_MAX];

	if (name.len > sizeof position - sizeof c->parts->generation)
		return parts_damaged("the name of a field");
	memcpy(position, &c->parts->generation, sizeof c->parts->generation);
	if (name.len > 0)
		memcpy(position + sizeof c->parts->generation, name.data, name.len);
	at->left = resp_cursor_put(identity()->user, slice_of(position, sizeof c->parts->generation + name.len),
							   CURSOR_OF_ELEMENTS);
	return ST_OK;
}

/* ---- pages */

typedef struct Page {
	RespClient *k;
	Slice key;
	Collection *c;
	RespEachSlot each;
	RespVisitRow visit_row;
	/* This appends an element's value or score. It is NULL if the page has only members. */
	ElementVisit put_value;
	Slice pattern;
	RespMatchBudget budget;
	size_t strings;
	/* The page begins at this offset of the answer, and is full at that one. */
	size_t begin, full;
	bool has_count;
} Page;

/*
 * Counts the steps of pattern matching as work (RespMatchBudget.spent()). That may renew the read, which is safe
 * because the element is a copy.
 */
static Status
count_steps(void *client, size_t steps)
{
	return work_go_on(client, steps);
}

static Status
put_if_it_matches(void *arg, const Element *e)
{
	Page *page = arg;
	bool matches;

	KV_TRY(resp_match_next(page->pattern, e->member, &page->budget, &matches));
	if (!matches)
		return ST_OK;
	KV_TRY(resp_element(page->k, e->member));
	page->strings += page->put_value != NULL ? 2 : 1;
	return page->put_value != NULL ? page->put_value(page->k, e) : ST_OK;
}

/* An ElementVisit that returns OUT_OF_RANGE if the member or the value is longer than the uint64_t at `arg`. */
static Status
expect_short(void *arg, const Element *e)
{
	const uint64_t *longest = arg;

	return e->member.len <= *longest && e->value.len <= *longest ? ST_OK : ST_OUT_OF_RANGE;
}

static int64_t
longest_packed(CollectionType type)
{
	EncodingLimits limits = resp_encoding_limits();

	if (type == TYPE_HASH)
		return limits.hash_max_listpack_value;
	return type == TYPE_SET ? limits.set_max_listpack_value : limits.zset_max_listpack_value;
}

/*
 * Set *whole if the scan should return the entire collection in one page. Redis does that for a small collection, and
 * some programs never ask for a second page of one. Others expect their COUNT to apply if an element is long, because
 * Redis does not pack such a collection.
 */
static Status
comes_whole(const Page *page, Collection *c, uint64_t looks, bool *whole)
{
	FieldView view = c->view;
	Status st = ST_OK;
	uint64_t live, longest = (uint64_t) longest_packed(c->type);

	KV_TRY(fields_count_live(c, &live));
	if (page->has_count && looks < live && live <= type_limits.inline_elements)
		st = resp_walk_elements(c, collection_each, expect_short, &longest);
	/* Restore the view, because the walk above only serves to choose the size of the page. */
	c->view = view;
	*whole = looks > c->count || (live <= type_limits.inline_elements && st == ST_OK);
	return st == ST_OUT_OF_RANGE ? ST_OK : st;
}

static bool
is_full(const Page *page)
{
	return page->k->client.out.len >= page->full;
}

static void
empty_page(Page *page)
{
	page->k->client.out.len = page->begin;
	page->strings = 0;
}

static Status
fill_by_slots(Page *page, uint64_t looks, Cursor *at)
{
	op_collection_expect(page->c, min_u64(looks, at->left));
	for (; looks > 0 && at->left > 0 && !is_full(page); looks--) {
		KV_TRY(page->each(page->c, --at->left, 1, put_if_it_matches, page));
		parts_forget(page->c->parts);
	}
	return ST_OK;
}

static Status
put_row(void *arg, Slice name, Slice part)
{
	Page *page = arg;

	KV_TRY(page->visit_row(page->c, name, part, put_if_it_matches, page));
	if (page->c->parts->taken > 0)
		parts_forget(page->c->parts);
	return is_full(page) ? ST_OUT_OF_RANGE : ST_OK;
}

static Status
fill_by_names(Page *page, uint64_t looks, Cursor *at, Buf *after)
{
	bool is_first = after->len == 0;
	Status st = op_collection_each_row(page->c, after, looks, put_row, page);

	/* Slots pass no deleted fields, so they are the better way through a hash that has many. */
	if (st == ST_BUSY && is_first && page->c->type == TYPE_HASH) {
		empty_page(page);
		*at = (Cursor){ .left = page->c->count };
		return fill_by_slots(page, looks, at);
	}
	at->left = 0;
	if (st == ST_OK || st == ST_BUSY)
		return store_name(page->c, slice_buf(after), at);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
put_unless_full(void *page, const Element *e)
{
	return is_full(page) ? ST_OUT_OF_RANGE : put_if_it_matches(page, e);
}

/* Fills a page, and advances *at. A scan by names continues after the name *after. */
static Status
fill_page(Page *page, uint64_t looks, Cursor *at, Buf *after)
{
	Collection *c = page->c;
	bool whole;

	page->full = page->begin + (PAGE_BYTES << min_u64(at->restarts, BYTES_GROWTH_BITS_MAX));
	KV_TRY(comes_whole(page, c, looks, &whole));
	if (whole && c->type == TYPE_ZSET && after->len == 0 && c->count <= BY_RANKS_MAX) {
		Status st = resp_walk_elements(c, page->each, put_unless_full, page);

		at->left = 0;
		if (st != ST_OUT_OF_RANGE)
			return st;
		empty_page(page);
	}
	/* A small hash keeps the order of arrival, as in Redis. */
	if (whole && c->type == TYPE_HASH && after->len == 0 && at->by_names)
		*at = (Cursor){ .left = c->count };
	/* A failover makes a scan by names begin again, and programs rely on the size of its pages. */
	looks = (whole ? c->count + 1 : looks)
			<< LOOKS_GROWTH_BITS * (at->restarts - (at->restarts > 0 && c->type != TYPE_SET));
	return at->by_names ? fill_by_names(page, looks, at, after) : fill_by_slots(page, looks, at);
}

static uint64_t
note_number(const Page *page, uint64_t cursor)
{
	return resp_cursor_note_number(identity()->user, page->k->database, page->key, cursor);
}

/* Fills the page that follows the cursor *number, and replaces that by the next one. */
static Status
fill_next_page(Page *page, uint64_t looks, uint64_t *number)
{
	Collection *c = page->c;
	/* A walk by names makes a transaction wait for the writes before it, which one by slots does not. */
	Cursor at = { .left = c->count,
				  .by_names = c->type == TYPE_ZSET || (c->type == TYPE_HASH && page->k->client.txn == NULL) };
	Buf after = { 0 };
	Status st;

	if (collection_is_inline(c)) {
		*number = 0;
		return resp_walk_elements(c, page->each, put_if_it_matches, page);
	}
	st = *number != 0 ? resume(c, *number, note_number(page, *number), &at, &after) : ST_OK;
	if (st == ST_OK)
		st = fill_page(page, looks, &at, &after);
	*number = cursor_number(c, at);
	if (st == ST_OK && *number != 0 && !at.by_names)
		resp_cursor_note(identity()->user, note_number(page, *number), generation_of(c));
	buf_free(&after);
	return st;
}

Status
resp_scan_elements(RespClient *k, const RespRequest *r, const RespElements *of)
{
	Page page = { .k = k, .key = r->arg[1], .budget = { RESP_MATCH_STEPS, count_steps, &k->client } };
	RespScanOptions o = { 0 };
	char text[INTEGER_TEXT_MAX];
	size_t head;
	uint64_t number;

	KV_TRY(resp_scan_cursor(r->arg[2], &number));
	KV_TRY(resp_open(k, r->arg[1], of->type, &page.c));
	/* Redis does not look at the options for an absent key. */
	if (page.c->exists)
		KV_TRY(resp_scan_options(r->arg + 3, r->n - 3, of->without, &o));
	page.each = o.only_names ? of->each_member : of->each;
	page.visit_row = o.only_names ? of->visit_name_in_row : of->visit_row;
	page.put_value = o.only_names ? NULL : of->put_scanned;
	page.pattern = o.pattern;
	page.has_count = o.has_count;
	page.begin = k->client.out.len;
	KV_TRY(fill_next_page(&page, (uint64_t) o.count, &number));
	head = k->client.out.len;
	KV_TRY(resp_array(k, 2));
	KV_TRY(resp_bulk(k, slice_of(text, integer_format_u64(number, text))));
	KV_TRY(resp_array(k, page.strings));
	resp_put_first(k, page.begin, head);
	return ST_OK;
}
