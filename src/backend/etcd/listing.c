/*
 * listing.c - the keys of a RangeRequest (listing.h).
 *
 * etcd's Range returns the keys of a range, filtered, sorted and limited. The scan pauses now and then, because the
 * other requests of the connection share its process.
 *
 * A response counts the whole range, whatever its limit. That would make paging quadratic, so the backend remembers how
 * many keys were left after its last few pages.
 */
#include "listing.h"

#include <stdlib.h>

#include "common/config.h"
#include "common/kv_assert.h"
#include "common/sha256.h"
#include "ipc/nodestate.h"
#include "storage/kvstore.h"

/* A scan checks whether it should pause after every this many entries. */
#define ENTRIES_PER_LOOK 64
#define PAGES_REMEMBERED 8
/* A sorted listing drops the entries beyond its limit once it holds at least this many, and twice the limit. */
#define RANKED_SPARE 256

/* One walk over a part of the range. */
typedef struct Walk {
	Call *call;
	Listing *listing;
	PbWriter *writer;
	bool with_values;
	/* No further keys have to be read. */
	bool finished;
	bool pauses;
} Walk;

Status
listing_check(Call *call, const RangeRequest *q)
{
	if (q->key.len == 0)
		return etcd_fail(call, ETCD_EMPTY_KEY);
	if ((uint64_t) q->sort_order > SORT_DESCEND || (uint64_t) q->sort_target > SORT_BY_VALUE)
		return etcd_fail(call, ETCD_INVALID_SORT);
	return q->serializable ? nodestate_check_refilled() : ST_OK;
}

static bool
is_within(uint64_t number, int64_t min, int64_t max)
{
	return (min == 0 || (int64_t) number >= min) && (max == 0 || (int64_t) number <= max);
}

static bool
passes_filters(const RangeRequest *q, const Entry *e)
{
	return is_within(entry_revision(e), q->min_mod_revision, q->max_mod_revision) &&
		   is_within(entry_created(e), q->min_create_revision, q->max_create_revision);
}

static bool
is_ranked(const RangeRequest *q)
{
	return q->sort_target != SORT_BY_KEY && !q->count_only && q->range_end.len > 0;
}

static bool
is_reverse(const RangeRequest *q)
{
	return q->sort_target == SORT_BY_KEY && q->sort_order == SORT_DESCEND;
}

static bool
is_full(const Listing *l)
{
	return l->asked.limit > 0 && l->taken >= (uint64_t) l->asked.limit;
}

static bool
needs_values(const Listing *l)
{
	if (is_ranked(&l->asked))
		return !l->asked.keys_only || l->asked.sort_target == SORT_BY_VALUE;
	return !l->asked.count_only && !l->asked.keys_only && !is_full(l);
}

static size_t
bytes_max(void)
{
	return (size_t) config.command_memory < CALL_REPLY_MAX ? (size_t) config.command_memory : CALL_REPLY_MAX;
}

/* Fail the call if its reply is too large. `ranked` is the bytes of the entries that still wait to be sorted. */
static Status
check_size(const Walk *walk, size_t ranked)
{
	size_t bytes = walk->writer->out->len + ranked;

	if (bytes <= bytes_max())
		return call_hold(walk->call, bytes);
	if (walk->call->written == 0)
		return etcd_fail(walk->call, ETCD_ANSWER_TOO_LARGE);
	return call_fail(walk->call, CALL_RESOURCE_EXHAUSTED,
					 "kvd: the call is done, but its answer would be larger than 1 GiB or command_memory");
}

/* ---- sorting by version, revision or value */

typedef struct Ranked {
	/* The version or revision by which the entry is sorted. It is 0 in a sort by value. */
	uint64_t number;
	/* The entry's position in the order of keys, which decides ties. */
	uint64_t serial;
	int direction;
	size_t encoded;
	/* The encoded field for the reply, of `encoded` bytes. In a sort by value, the value follows. */
	Buf bytes;
} Ranked;

static Slice
sort_value(const Ranked *r)
{
	return slice_of(r->bytes.data + r->encoded, r->bytes.len - r->encoded);
}

static int
rank_order(const void *left, const void *right)
{
	const Ranked *a = left, *b = right;
	int order = (a->number > b->number) - (a->number < b->number);

	if (order == 0)
		order = slice_cmp(sort_value(a), sort_value(b));
	if (order == 0)
		return (a->serial > b->serial) - (a->serial < b->serial);
	return order > 0 ? a->direction : -a->direction;
}

static Ranked *
ranked_of(const Listing *l, size_t *n)
{
	*n = ARRAY_COUNT(l->ranked);
	return l->ranked.items;
}

static void
keep_first(Listing *l, size_t keep)
{
	size_t n;
	Ranked *all = ranked_of(l, &n);

	for (size_t i = keep; i < n; i++) {
		l->taken -= all[i].bytes.len;
		buf_free(&all[i].bytes);
	}
	l->ranked.buf.len = keep * sizeof(Ranked);
}

static void
sort_and_cut(Listing *l)
{
	size_t n;
	Ranked *all = ranked_of(l, &n);

	if (n > 1)
		qsort(all, n, sizeof *all, rank_order);
	if (l->asked.limit <= 0 || n <= (uint64_t) l->asked.limit)
		return;
	keep_first(l, (size_t) l->asked.limit);
	l->more = true;
}

static uint64_t
sort_number(int64_t target, const Entry *e)
{
	switch (target) {
	case SORT_BY_VERSION:
		return entry_counter(e);
	case SORT_BY_CREATE:
		return entry_created(e);
	case SORT_BY_MOD:
		return entry_revision(e);
	default:
		return 0;
	}
}

/* Keep an entry for a sort by version, revision or value. In such a listing, Listing.taken counts bytes, not keys. */
static Status
keep_for_sort(Walk *walk, const Entry *e)
{
	Listing *l = walk->listing;
	const RangeRequest *q = &l->asked;
	Ranked r = { .number = sort_number(q->sort_target, e),
				 .serial = l->count,
				 .direction = q->sort_order == SORT_DESCEND ? -1 : 1 };
	PbWriter w = { &r.bytes, ST_OK };
	size_t n;

	put_key_value(&w, l->field, e, !q->keys_only);
	r.encoded = r.bytes.len;
	if (q->sort_target == SORT_BY_VALUE && !e->typed)
		pb_put_encoded(&w, e->value);
	if (w.status == ST_OK)
		w.status = buf_append(&l->ranked.buf, &r, sizeof r);
	if (w.status != ST_OK) {
		buf_free(&r.bytes);
		return w.status;
	}
	l->taken += r.bytes.len;
	n = l->ranked.buf.len / sizeof r;
	if (q->limit > 0 && (walk->writer->out->len + l->taken > bytes_max() ||
						 (n >= RANKED_SPARE && n / 2 >= (uint64_t) q->limit)))
		sort_and_cut(l);
	return check_size(walk, l->taken);
}

static void
put_ranked(Listing *l, PbWriter *w)
{
	const Ranked *all;
	size_t n;

	sort_and_cut(l);
	all = ranked_of(l, &n);
	for (size_t i = 0; i < n; i++)
		pb_put_encoded(w, slice_of(all[i].bytes.data, all[i].encoded));
}

/* ---- the counts of earlier pages */

typedef struct Remainder {
	uint8_t id[SHA256_SIZE];
	uint64_t keys;
} Remainder;

static Remainder remainders[PAGES_REMEMBERED];
static unsigned next_remainder;

static bool
is_page(const Listing *l)
{
	const RangeRequest *q = &l->asked;

	return l->revision != 0 && q->limit > 0 && !q->count_only && !is_ranked(q) && !is_reverse(q) &&
		   (q->min_mod_revision | q->max_mod_revision | q->min_create_revision | q->max_create_revision) == 0;
}

/* Compute the hash that identifies a range by the listing's revision and end, and by this start. */
static void
range_id(const Listing *l, Slice start, uint8_t id[SHA256_SIZE])
{
	uint64_t numbers[2] = { l->revision, start.len };
	Sha256 h;

	sha256_begin(&h);
	sha256_add(&h, numbers, sizeof numbers);
	sha256_add(&h, start.data, start.len);
	sha256_add(&h, l->asked.range_end.data, l->asked.range_end.len);
	sha256_end(&h, id);
}

static uint64_t
recall_count(const Listing *l)
{
	uint8_t id[SHA256_SIZE];

	range_id(l, l->asked.key, id);
	for (size_t i = 0; i < PAGES_REMEMBERED; i++)
		if (memcmp(remainders[i].id, id, sizeof id) == 0)
			return remainders[i].keys;
	return 0;
}

/* Remember how many keys follow this page, for the request that begins at the next possible key after it. */
static Status
remember_count(Listing *l)
{
	Remainder *r = &remainders[next_remainder++ % PAGES_REMEMBERED];

	KV_TRY(buf_append(&l->page_end, "", 1));
	range_id(l, slice_buf(&l->page_end), r->id);
	r->keys = l->count - l->taken;
	return ST_OK;
}

/* ---- the walk */

static Status
add_to_reply(Walk *walk, const Entry *e)
{
	Listing *l = walk->listing;

	if (is_full(l)) {
		l->more = true;
		walk->finished = l->known != 0;
		return ST_OK;
	}
	put_key_value(walk->writer, l->field, e, !l->asked.keys_only);
	l->taken++;
	KV_TRY(check_size(walk, 0));
	if (is_full(l) && l->asked.range_end.len > 0)
		KV_TRY(buf_set(&l->page_end, op_key_given(e->key)));
	return walk->writer->status;
}

/* A ScanVisit that counts an entry and adds it to the result. If it stops the scan, this entry is already done. */
static Status
visit_entry(Client *c, void *arg, const Entry *e, bool *stop)
{
	Walk *walk = arg;
	Listing *l = walk->listing;

	(void) c;
	l->count++;
	if (!l->asked.count_only && passes_filters(&l->asked, e))
		KV_TRY(is_ranked(&l->asked) ? keep_for_sort(walk, e) : add_to_reply(walk, e));
	if (l->asked.range_end.len == 0)
		return ST_OK;
	walk->pauses = l->count % ENTRIES_PER_LOOK == 0 && call_should_pause(walk->call);
	*stop = walk->finished || walk->pauses || walk->with_values != needs_values(l);
	return *stop ? buf_set(&l->last, op_sort_key(e->key)) : ST_OK;
}

static Status
walk_range(Client *c, Walk *walk, KeyRange range)
{
	Listing *l = walk->listing;

	while (!walk->finished && !walk->pauses) {
		ScanEnd end;

		range.from = slice_buf(&l->last);
		range.after_from = range.skips_audit = l->last.len > 0;
		walk->with_values = needs_values(l);
		KV_TRY(op_scan(c, &range, is_reverse(&l->asked), !walk->with_values, visit_entry, walk, &end));
		walk->finished |= end == SCAN_DONE;
		walk->pauses |= end == SCAN_PAUSED;
		if (end == SCAN_PAUSED)
			KV_TRY(buf_set(&l->last, slice_buf(&c->key)));
	}
	return ST_OK;
}

Status
listing_continue(Call *call, Listing *l, PbWriter *w, bool *done)
{
	Keys keys = { l->asked.key, l->asked.range_end };
	Walk walk = { .call = call, .listing = l, .writer = w };

	KV_DEBUG_ASSERT(kvstore_is_reading());
	*done = true;
	if (keys_are_one(keys) || keys_are_none(keys))
		return keys_walk(call->client, keys, needs_values(l), visit_entry, &walk);
	if (l->last.len == 0 && is_page(l))
		l->known = recall_count(l);
	KV_TRY(walk_range(call->client, &walk, keys_range(keys)));
	*done = walk.finished;
	if (!*done)
		return ST_OK;
	if (is_ranked(&l->asked))
		put_ranked(l, w);
	if (l->known != 0)
		l->count = l->known;
	return l->more && is_page(l) ? remember_count(l) : ST_OK;
}

void
listing_put_count(const Listing *l, PbWriter *w)
{
	pb_put_number(w, RANGE_MORE, l->more);
	pb_put_number(w, RANGE_COUNT, l->count);
}

void
listing_free(Listing *l)
{
	keep_first(l, 0);
	buf_free(&l->ranked.buf);
	buf_free(&l->last);
	buf_free(&l->page_end);
	*l = (Listing){ 0 };
}
