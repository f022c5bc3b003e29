/*
 * resp_elements.c - scans, random elements and walks over hashes, sets and sorted sets.
 */
#include "resp_elements.h"

#include "common/integer.h"
#include "common/key_table.h"
#include "resp_answer.h"
#include "resp_argument.h"
#include "resp_match.h"
#include "resp_options.h"
#include "resp_word.h"
#include "types/fields.h"

#define WALK_STEP 16                  /* elements between two calls of parts_forget(); each may take 32 MiB */
#define PAGE_BYTES ((size_t) 4 << 20) /* a page of a scan ends after so many bytes, whatever its COUNT */

Status
resp_put_member(void *client, const Element *e)
{
	return resp_element(client, e->member);
}

Status
resp_put_list_element(void *client, uint64_t index, Slice element)
{
	(void) index;
	return resp_element(client, element);
}

Status
resp_walk_elements(Collection *c, RespEachSlot each, ElementVisit visit, void *arg)
{
	uint64_t step = collection_is_inline(c) ? c->count : WALK_STEP;

	for (uint64_t first = 0; first < c->count; first += step) {
		KV_TRY(each(c, first, c->count - first < step ? c->count - first : step, visit, arg));
		parts_forget(c->parts);
	}
	return ST_OK;
}

Status
resp_answer_stored(RespClient *k, Collection *result, Cause cause)
{
	if (result->count > 0 || result->exists)
		KV_TRY(resp_save(result, result->count > 0 ? cause : CAUSE_DEL));
	return resp_int(k, (int64_t) result->count);
}

Status
resp_remove_fields(RespClient *k, const RespRequest *r, CollectionType type, Cause cause)
{
	Collection *c;
	uint64_t before;

	KV_TRY(resp_open_to_write(k, r->arg[1], type, &c));
	before = c->count;
	for (int i = 2; i < r->n && c->count > 0; i++) {
		KV_TRY(fields_remove(c, r->arg[i]));
		parts_forget(c->parts);
	}
	if (c->count < before)
		KV_TRY(resp_save(c, cause));
	return resp_int(k, (int64_t) (before - c->count));
}

/* ---- scans. The cursor is the number of slots that are left; 0 stands for all of them. */

typedef struct Page {
	RespClient *k;
	const RespElements *of;
	Slice pattern;
	int64_t steps; /* that are left for the pattern */
	size_t strings;
} Page;

static Status
put_if_it_matches(void *arg, const Element *e)
{
	Page *page = arg;
	bool matches;

	KV_TRY(resp_match_next(page->pattern, e->member, &page->steps, &matches));
	if (!matches)
		return ST_OK;
	KV_TRY(resp_element(page->k, e->member));
	page->strings += page->of->put_scanned != NULL ? 2 : 1;
	return page->of->put_scanned != NULL ? page->of->put_scanned(page->k, e) : ST_OK;
}

/* Redis answers with all of a small collection, and some programs never ask for a second page of one. */
static Status
fill_page(Page *page, Collection *c, uint64_t looks, uint64_t *left)
{
	size_t full = page->k->client.out.len + PAGE_BYTES;

	if (collection_is_inline(c)) {
		*left = 0;
		return resp_walk_elements(c, page->of->each, put_if_it_matches, page);
	}
	if (*left == 0 || *left > c->count)
		*left = c->count;
	if (c->count <= type_limits.inline_elements)
		looks = c->count;
	for (; looks > 0 && *left > 0 && page->k->client.out.len < full; looks--) {
		KV_TRY(page->of->each(c, --*left, 1, put_if_it_matches, page));
		parts_forget(c->parts);
	}
	return ST_OK;
}

Status
resp_scan_elements(RespClient *k, const RespRequest *r, const RespElements *of)
{
	Page page = { .k = k, .of = of, .steps = RESP_MATCH_STEPS };
	RespScanOptions o = { 0 };
	char text[INTEGER_TEXT_MAX];
	size_t at, head;
	uint64_t left;
	Collection *c;

	KV_TRY(resp_scan_cursor(r->arg[2], &left));
	KV_TRY(resp_open(k, r->arg[1], of->type, &c));
	if (c->exists) /* Redis does not look at the options for an absent key */
		KV_TRY(resp_scan_options(r->arg + 3, r->n - 3, false, &o));
	page.pattern = o.pattern;
	at = k->client.out.len;
	KV_TRY(fill_page(&page, c, (uint64_t) o.count, &left));
	head = k->client.out.len;
	KV_TRY(resp_array(k, 2));
	KV_TRY(resp_bulk(k, slice_of(text, integer_format_u64(left, text))));
	KV_TRY(resp_array(k, page.strings));
	resp_put_first(k, at, head);
	return ST_OK;
}

/* ---- random elements */

typedef struct Draw {
	RespClient *k;
	const RespElements *of;
	bool with_values;
	Collection *c;
} Draw;

static Status
put_drawn(void *arg, const Element *e)
{
	const Draw *d = arg;

	if (d->with_values && d->k->version > 2)
		KV_TRY(resp_array(d->k, 2));
	KV_TRY(resp_element(d->k, e->member));
	return d->with_values ? d->of->put_drawn(d->k, e) : ST_OK;
}

static RespEachSlot
each_of(const Draw *d)
{
	return d->with_values ? d->of->each : d->of->each_member;
}

static Status
put_slot(Draw *d, uint64_t slot)
{
	parts_forget(d->c->parts);
	return each_of(d)(d->c, slot, 1, put_drawn, d);
}

/* Floyd's algorithm: each set of n slots has the same chance, and it takes n steps. */
static Status
put_distinct(Draw *d, uint64_t n, KeyTable *taken)
{
	for (uint64_t last = d->c->count - n; last < d->c->count; last++) {
		uint64_t slot = parts_random(d->c->parts, last + 1);

		if (key_table_find(taken, slice_of(&slot, sizeof slot)) != NULL)
			slot = last;
		if (key_table_entry(taken, slice_of(&slot, sizeof slot)) == NULL)
			return ST_OUT_OF_MEMORY;
		KV_TRY(put_slot(d, slot));
	}
	return ST_OK;
}

/* A negative count allows repeats. */
static Status
put_random(Draw *d, int64_t count)
{
	uint64_t all = d->c->count, n = (uint64_t) (count < 0 ? -count : count);
	KeyTable taken = { .entry_size = sizeof(Slice) };
	Status st = ST_OK;

	if (all == 0 || (count > 0 && n > all))
		n = all;
	KV_TRY(resp_expect_elements(d->k, d->with_values ? 2 * n : n));
	KV_TRY(resp_array(d->k, d->with_values && d->k->version == 2 ? 2 * n : n));
	if (count >= 0 && n == all)
		return resp_walk_elements(d->c, each_of(d), put_drawn, d);
	for (uint64_t i = 0; count < 0 && i < n; i++)
		KV_TRY(put_slot(d, parts_random(d->c->parts, all)));
	if (count > 0)
		st = put_distinct(d, n, &taken);
	key_table_free(&taken);
	return st;
}

static Status
random_options(const RespRequest *r, const char *with, int64_t *count)
{
	if (r->n > 3 && with == NULL)
		return resp_syntax_error();
	KV_TRY(resp_integer(r->arg[2], NULL, count));
	if (*count == INT64_MIN)
		return status_fail(ST_BAD_REQUEST, "value is out of range, value must between %lld and %lld",
						   -(long long) INT64_MAX, (long long) INT64_MAX);
	if (r->n > 4 || (r->n == 4 && !resp_is_word(r->arg[3], with)))
		return resp_syntax_error();
	if (r->n == 4 && (*count < -INT64_MAX / 2 || *count > INT64_MAX / 2))
		return status_fail(ST_BAD_REQUEST, "value is out of range");
	return ST_OK;
}

Status
resp_random_elements(RespClient *k, const RespRequest *r, const RespElements *of)
{
	Draw d = { .k = k, .of = of, .with_values = r->n == 4 };
	int64_t count = 0;

	if (r->n > 2)
		KV_TRY(random_options(r, of->with, &count));
	KV_TRY(resp_open(k, r->arg[1], of->type, &d.c));
	if (r->n > 2)
		return put_random(&d, count);
	return d.c->count > 0 ? put_slot(&d, parts_random(d.c->parts, d.c->count)) : resp_null(k);
}
