/*
 * changes_expiry.c - makes the events for watched keys whose TTL runs out.
 *
 * Nothing is logged when a key expires, yet all replicas must report that at the same position (rule F3). So each
 * *feed*, the state of one watcher, derives these events from the deadlines.
 *
 * A key expires at the first log record whose time stamp reaches its deadline. The feed keeps the next deadlines in a
 * min-heap, which a scan (*walk*) of the watched keys fills, and later writes add to. A key may have been overwritten
 * since, so each due deadline is checked against the store. To bound memory, a full heap drops its later half, and the
 * scan is repeated when the first dropped deadline comes.
 */
#include <stdlib.h>

#include "changes_internal.h"

/* The bytes that a deadline costs besides its key: the struct, its pointer in the heap and the allocator's header. */
#define DEADLINE_OVERHEAD 48

struct Deadline {
	uint64_t at;
	size_t len;
	uint8_t key[];
};

static Slice
key_of(const Deadline *d)
{
	return slice_of(d->key, d->len);
}

static int
order(uint64_t a, Slice a_key, uint64_t b, Slice b_key)
{
	if (a != b)
		return a < b ? -1 : 1;
	return slice_cmp(a_key, b_key);
}

static int
order_of(const Deadline *a, const Deadline *b)
{
	return order(a->at, key_of(a), b->at, key_of(b));
}

static int
order_to_position(uint64_t deadline, Slice key, const ExpiryPosition *m)
{
	return order(deadline, key, m->deadline, slice_buf(&m->key));
}

static Status
set_position(ExpiryPosition *m, const Deadline *d)
{
	m->deadline = d->at;
	return buf_set(&m->key, key_of(d));
}

void
expiry_set_done(Expiry *x, uint64_t time)
{
	x->done.deadline = time + 1;
	buf_clear(&x->done.key);
}

/* ---- the heap */

static Deadline **
heap_of(const Expiry *x, size_t *n)
{
	*n = ARRAY_COUNT(x->heap);
	return x->heap.items;
}

/* Returns the earliest deadline, or NULL if the heap is empty. */
static const Deadline *
first(const Expiry *x)
{
	size_t n;
	Deadline **heap = heap_of(x, &n);

	return n > 0 ? heap[0] : NULL;
}

static void
keep_first(Expiry *x, size_t keep)
{
	size_t n;
	Deadline **heap = heap_of(x, &n);

	for (size_t i = keep; i < n; i++) {
		x->bytes -= DEADLINE_OVERHEAD + heap[i]->len;
		free(heap[i]);
	}
	x->heap.buf.len = keep * sizeof(Deadline *);
}

static void
pop(Expiry *x)
{
	size_t n, i = 0;
	Deadline **heap = heap_of(x, &n), *top = heap[0], *moving = heap[--n];

	for (size_t child = 1; child < n; i = child, child = 2 * i + 1) {
		if (child + 1 < n && order_of(heap[child + 1], heap[child]) < 0)
			child++;
		if (order_of(moving, heap[child]) <= 0)
			break;
		heap[i] = heap[child];
	}
	heap[i] = moving;
	heap[n] = top;
	keep_first(x, n);
}

static int
sort_order(const void *a, const void *b)
{
	return order_of(*(Deadline *const *) a, *(Deadline *const *) b);
}

/* Sorts the heap and drops its later half. A sorted array is a heap, too. */
static Status
drop_later_half(Expiry *x)
{
	size_t n;
	Deadline **heap = heap_of(x, &n);

	if (n < 2)
		return ST_OK;
	qsort(heap, n, sizeof(Deadline *), sort_order);
	KV_TRY(set_position(&x->horizon, heap[n / 2]));
	keep_first(x, n / 2);
	return ST_OK;
}

Status
expiry_add(Expiry *x, Slice key, uint64_t deadline)
{
	Deadline **heap, *d;
	size_t i;

	if (order_to_position(deadline, key, &x->done) <= 0 ||
		(x->horizon.deadline != 0 && order_to_position(deadline, key, &x->horizon) >= 0))
		return ST_OK;
	KV_TRY(buf_reserve(&x->heap.buf, sizeof(Deadline *)));
	d = malloc(sizeof *d + key.len);
	if (d == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for the deadlines of a watch");
	d->at = deadline;
	d->len = key.len;
	memcpy(d->key, key.data, key.len);
	heap = heap_of(x, &i);
	for (; i > 0 && order_of(d, heap[(i - 1) / 2]) < 0; i = (i - 1) / 2)
		heap[i] = heap[(i - 1) / 2];
	heap[i] = d;
	x->heap.buf.len += sizeof(Deadline *);
	x->bytes += DEADLINE_OVERHEAD + key.len;
	return x->bytes > x->bytes_max ? drop_later_half(x) : ST_OK;
}

uint64_t
expiry_next(const Expiry *x)
{
	return first(x) != NULL ? first(x)->at : x->horizon.deadline;
}

static void
empty_heap(Expiry *x)
{
	keep_first(x, 0);
	x->horizon.deadline = 0;
	x->walk_all = true;
	buf_clear(&x->walk_next);
}

void
expiry_restart(Expiry *x, uint64_t time)
{
	empty_heap(x);
	expiry_set_done(x, time);
}

void
changes_find_deadlines(Feed *f)
{
	empty_heap(&f->expiry);
}

void
expiry_free(Expiry *x)
{
	keep_first(x, 0);
	buf_free(&x->heap.buf);
	buf_free(&x->done.key);
	buf_free(&x->horizon.key);
	buf_free(&x->walk_next);
}

/* ---- filling it */

bool
expiry_needs_walk(const Feed *f)
{
	return (f->flags & FEED_NO_EXPIRY) == 0 &&
		   (f->expiry.walk_all || f->watched.walked_serial != f->watched.serial);
}

static Status
track_deadline(Feed *f, const Entry *e)
{
	if (f->page->scanned > FEED_SCAN_STEP)
		return changes_end_page(f);
	return e->expire_ms == 0 ? ST_OK : expiry_add(&f->expiry, e->key, e->expire_ms);
}

/*
 * Fills the heap with the watched keys' deadlines, as of the start of the current record. Ranges that are added
 * meanwhile get their own scan afterwards.
 */
static Status
fill(Feed *f)
{
	static const uint8_t user = KEYSPACE_USER;
	Expiry *x = &f->expiry;

	while (expiry_needs_walk(f)) {
		KeyWalk w = { .at = f->pass.record,
					  .time = x->done.deadline - 1,
					  .spans = x->walk_all ? SPANS_ALL : SPANS_UNWALKED,
					  .start = slice_of(&user, 1),
					  .end = range_space_end(KEYSPACE_LAST),
					  .keys_only = true,
					  .deadlines_only = true,
					  .visit = track_deadline };

		if (x->walk_next.len == 0)
			x->walk_serial = f->watched.serial;
		KV_TRY(changes_walk(f, &w, &x->walk_next));
		x->walk_all = false;
		f->watched.walked_serial = x->walk_serial;
		f->watched.valid[SPANS_UNWALKED] = false;
	}
	return ST_OK;
}

/* ---- using it */

/* Sets *holds to whether this is still the deadline of the key's newest entry before the current record. */
static Status
confirm(Feed *f, const Deadline *d, bool *holds)
{
	Snapshot then = { .at = f->pass.record };
	Entry e;
	Status st = kvstore_peek(&then, key_of(d), &e);

	*holds = st == ST_OK && e.expire_ms == d->at;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Returns the log time up to which the key's deadlines are already reported, here or by the shard that the key comes
 * from.
 */
static uint64_t
reported_until(const Feed *f, Slice key)
{
	const Piece *piece = piece_of(&f->pieces, key);

	return piece != NULL && piece->own == f->pass.record ? piece->own_time : f->pass.time_before;
}

static Status
report(Feed *f, const Deadline *d)
{
	Event e = { .kind = EVENT_EXPIRE,
				.entry = { .key = key_of(d), .version = f->pass.revision, .expire_ms = d->at } };
	bool wanted =
		order_to_position(d->at, key_of(d), &f->expiry.done) > 0 && d->at > reported_until(f, key_of(d));
	Entry previous;

	if (wanted)
		KV_TRY(changes_wanted(f, key_of(d), &wanted));
	if (wanted)
		KV_TRY(confirm(f, d, &wanted));
	if (!wanted)
		return ST_OK;
	if ((f->flags & FEED_PREVIOUS) == 0)
		return changes_deliver(f, &e, NULL);
	KV_TRY(changes_previous(f, key_of(d), f->pass.record, 0, &previous));
	return changes_deliver(f, &e, &previous);
}

Status
expiry_report(Feed *f)
{
	Expiry *x = &f->expiry;

	KV_TRY(fill(f));
	while (expiry_next(x) != 0 && expiry_next(x) <= f->pass.time) {
		const Deadline *d = first(x);

		KV_TRY(changes_step(f));
		if (d == NULL) {
			empty_heap(x);
			KV_TRY(fill(f));
			continue;
		}
		KV_TRY(report(f, d));
		KV_TRY(set_position(&x->done, d));
		pop(x);
	}
	expiry_set_done(x, f->pass.time);
	return ST_OK;
}

/* A deadline that is out of date would make the leader write a TIME record for nothing. */
Status
expiry_prepare(Feed *f)
{
	Expiry *x = &f->expiry;

	KV_TRY(fill(f));
	while (first(x) != NULL) {
		bool holds;

		KV_TRY(changes_step(f));
		KV_TRY(watched_has(&f->watched, key_of(first(x)), UINT64_MAX, &holds));
		if (holds)
			KV_TRY(confirm(f, first(x), &holds));
		if (holds)
			break;
		pop(x);
	}
	return ST_OK;
}
