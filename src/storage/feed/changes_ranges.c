/*
 * changes_ranges.c - the ranges and single keys of a feed.
 *
 * A *feed* turns the log into the events of one watcher (storage/changes.h). For each logged operation it asks this
 * file whether the key is watched. Clients may add and remove keys at any time.
 *
 * Single keys are found by their hash, so adding and removing one is cheap however many there are. Sorted lists are
 * made when they are needed, and kept until the set changes.
 */
#include <stdlib.h>

#include "changes_internal.h"
#include "common/hash.h"
#include "common/kv_assert.h"
#include "storage/message.h"

#define BUCKETS_MIN 8

struct Watched {
	Watched *chain, *older, *newer;
	FeedRange range;
	/* The range as clients' keys and as internal keys. If it spans several hash slots, `keys` is its whole keyspace. */
	Span names, keys;
	uint64_t serial, hash;
	uint32_t count;
	uint8_t bytes[];
};

static bool
has_slot(uint8_t space)
{
	return space <= KEYSPACE_LAST && shard_is_hashed();
}

Slice
changes_given_key(Slice internal)
{
	size_t before =
		has_slot(internal.data[0]) && internal.len > SHARD_SORT_KEY_PREFIX ? 1 + SHARD_SORT_KEY_PREFIX : 1;

	return slice_of(internal.data + before, internal.len - before);
}

/* ---- the set */

static FeedRange
normal_form(const FeedRange *r)
{
	FeedRange n = *r;

	if (n.space == 0)
		n.space = KEYSPACE_USER;
	n.unbounded &= !n.single;
	if (n.single || n.unbounded)
		n.end = slice_of(NULL, 0);
	return n;
}

static uint64_t
hash_of(const FeedRange *r)
{
	uint64_t seed = r->single ? r->space : hash64(r->end.data, r->end.len, r->space + r->filter);

	return hash64(r->start.data, r->start.len, seed);
}

/*
 * Returns the link that points to this watched range, or the end of its hash chain. REQUIRES that the set has buckets.
 */
static Watched **
find(const WatchedSet *set, const FeedRange *r)
{
	uint64_t hash = hash_of(r);
	Watched **at = &set->bucket[hash & (set->buckets - 1)];

	KV_DEBUG_ASSERT(set->buckets > 0);
	for (; *at != NULL; at = &(*at)->chain) {
		const FeedRange *o = &(*at)->range;

		if ((*at)->hash == hash && o->space == r->space && o->single == r->single &&
			o->unbounded == r->unbounded && o->filter == r->filter && slice_eq(o->start, r->start) &&
			slice_eq(o->end, r->end))
			break;
	}
	return at;
}

static Status
make_room(WatchedSet *set)
{
	uint32_t buckets = set->buckets == 0 ? BUCKETS_MIN : 2 * set->buckets;
	Watched **bucket;

	if (set->count < set->buckets)
		return ST_OK;
	bucket = calloc(buckets, sizeof(Watched *));
	if (bucket == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for the ranges of a watch");
	for (Watched *w = set->newest; w != NULL; w = w->older) {
		w->chain = bucket[w->hash & (buckets - 1)];
		bucket[w->hash & (buckets - 1)] = w;
	}
	free(set->bucket);
	set->bucket = bucket;
	set->buckets = buckets;
	return ST_OK;
}

/*
 * Writes an internal key at *p, and advances *p. A zero byte follows the key, so the same bytes also give the next
 * possible key.
 */
static Slice
put_key(uint8_t **p, uint8_t space, Slice slot, Slice key)
{
	Slice whole = slice_of(*p, 1 + slot.len + key.len);

	**p = space;
	if (slot.len > 0)
		memcpy(*p + 1, slot.data, slot.len);
	if (key.len > 0)
		memcpy(*p + 1 + slot.len, key.data, key.len);
	(*p)[whole.len] = 0;
	*p += whole.len + 1;
	return whole;
}

static Span
put_span(uint8_t **p, const FeedRange *r, Slice slot)
{
	Span s = { .start = put_key(p, r->space, slot, r->start) };

	if (r->single)
		s.end = slice_of(s.start.data, s.start.len + 1);
	else if (r->unbounded)
		s.end = put_key(p, r->space + 1, slice_of(NULL, 0), slice_of(NULL, 0));
	else
		s.end = put_key(p, r->space, slot, r->end);
	return s;
}

static Span
put_hashed_span(uint8_t **p, const FeedRange *r)
{
	uint16_t slot = shard_slot(r->start);
	uint8_t prefix[SHARD_SORT_KEY_PREFIX];

	if (!r->single && !shard_range_slot(r->start, r->end, r->unbounded, &slot))
		return put_span(p, &(FeedRange){ .space = r->space, .unbounded = true }, slice_of(NULL, 0));
	prefix[0] = (uint8_t) (slot >> 8);
	prefix[1] = (uint8_t) slot;
	return put_span(p, r, slice_of(prefix, sizeof prefix));
}

static Watched *
watched_new(const FeedRange *r)
{
	size_t span_bytes = r->start.len + r->end.len + 2 * (2 + SHARD_SORT_KEY_PREFIX);
	Watched *w = malloc(sizeof *w + (has_slot(r->space) ? 2 : 1) * span_bytes);
	uint8_t *p;

	if (w == NULL)
		return NULL;
	*w = (Watched){ .range = *r, .hash = hash_of(r), .count = 1 };
	p = w->bytes;
	w->names = put_span(&p, r, slice_of(NULL, 0));
	w->keys = has_slot(r->space) ? put_hashed_span(&p, r) : w->names;
	w->range.start.data = w->names.start.data + 1;
	w->range.end.data = w->names.end.data + 1;
	return w;
}

static Status
check_range(const FeedRange *r)
{
	if (r->space > KEYSPACE_LAST && !is_channel_space(r->space))
		return status_fail(ST_BAD_REQUEST, "there is no keyspace %u", r->space);
	if (r->start.len > KV_KEY_MAX || r->end.len > KV_KEY_MAX)
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %d bytes", KV_KEY_MAX);
	if (r->single && r->start.len == 0 && r->space <= KEYSPACE_LAST)
		return status_fail(ST_BAD_REQUEST, "a watched key must not be empty");
	if (!r->single && !r->unbounded && slice_cmp(r->start, r->end) >= 0)
		return status_fail(ST_BAD_REQUEST, "the start of a watched range must be before its end");
	return ST_OK;
}

static void
forget_lists(WatchedSet *set, const Watched *changed)
{
	set->valid[SPANS_ALL] = set->valid[SPANS_UNWALKED] = false;
	if (changed->range.single)
		set->valid[SPANS_SINGLES] = false;
	else
		set->valid[SPANS_RANGES] = set->valid[SPANS_ACTIVE] = false;
}

static void
link_newest(WatchedSet *set, Watched *w)
{
	w->older = set->newest;
	if (w->older != NULL)
		w->older->newer = w;
	set->newest = w;
	w->serial = ++set->serial;
	set->count++;
	set->singles += w->range.single;
	set->without_index += w->range.space != KEYSPACE_USER;
	if (w->range.from > set->highest_from)
		set->highest_from = w->range.from;
	forget_lists(set, w);
}

Status
changes_add(Feed *f, const FeedRange *given, RangeVisit added, void *arg)
{
	WatchedSet *set = &f->watched;
	FeedRange r = normal_form(given);
	Watched **at;

	KV_TRY(check_range(&r));
	if (r.from != 0 && f->initial)
		return status_fail(ST_BAD_REQUEST,
						   "a watch with initial keys cannot have a range with its own cursor");
	KV_TRY(make_room(set));
	at = find(set, &r);
	if (*at != NULL) {
		(*at)->count++;
		if (r.from < (*at)->range.from) {
			(*at)->range.from = r.from;
			forget_lists(set, *at);
		}
		return ST_OK;
	}
	if (set->count == FEED_RANGES_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "a watch has at most %d ranges", FEED_RANGES_MAX);
	*at = watched_new(&r);
	if (*at == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for the ranges of a watch");
	link_newest(set, *at);
	return added == NULL ? ST_OK : added(arg, &(*at)->range, (*at)->keys.start, (*at)->keys.end);
}

Status
changes_remove(Feed *f, const FeedRange *given, RangeVisit removed, void *arg)
{
	WatchedSet *set = &f->watched;
	FeedRange r = normal_form(given);
	Watched **at, *w;
	Status st;

	if (set->count == 0)
		return ST_OK;
	at = find(set, &r);
	w = *at;
	if (w == NULL || --w->count > 0)
		return ST_OK;
	*at = w->chain;
	*(w->newer != NULL ? &w->newer->older : &set->newest) = w->older;
	if (w->older != NULL)
		w->older->newer = w->newer;
	set->count--;
	set->singles -= r.single;
	set->without_index -= r.space != KEYSPACE_USER;
	forget_lists(set, w);
	st = removed == NULL ? ST_OK : removed(arg, &w->range, w->keys.start, w->keys.end);
	free(w);
	return st;
}

Status
changes_each_range(const Feed *f, RangeVisit visit, void *arg)
{
	for (const Watched *w = f->watched.newest; w != NULL; w = w->older)
		KV_TRY(visit(arg, &w->range, w->keys.start, w->keys.end));
	return ST_OK;
}

uint32_t
changes_ranges(const Feed *f)
{
	return f->watched.count;
}

void
watched_free(WatchedSet *set)
{
	while (set->newest != NULL) {
		Watched *w = set->newest;

		set->newest = w->older;
		free(w);
	}
	free(set->bucket);
	for (int i = 0; i < SPAN_KINDS; i++)
		buf_free(&set->spans[i].buf);
}

/* ---- sorted lists */

static int
span_order(const void *a, const void *b)
{
	return slice_cmp(((const Span *) a)->start, ((const Span *) b)->start);
}

static void
sort_and_join(SpanArray *list)
{
	Span *s = list->items;
	size_t n = ARRAY_COUNT(*list), last = 0;

	if (n == 0)
		return;
	qsort(s, n, sizeof *s, span_order);
	for (size_t i = 1; i < n; i++) {
		if (slice_cmp(s[i].start, s[last].end) > 0)
			s[++last] = s[i];
		else if (slice_cmp(s[i].end, s[last].end) > 0)
			s[last].end = s[i].end;
	}
	list->buf.len = (last + 1) * sizeof *s;
}

static Status
make_list(WatchedSet *set, SpanKind kind, uint64_t revision)
{
	bool names = kind == SPANS_RANGES || kind == SPANS_ACTIVE;
	uint64_t after = kind == SPANS_UNWALKED ? set->walked_serial : 0;
	SpanArray *list = &set->spans[kind];

	buf_clear(&list->buf);
	if (kind == SPANS_ACTIVE) {
		set->active_from = revision;
		set->active_until = UINT64_MAX;
	}
	for (const Watched *w = set->newest; w != NULL && w->serial > after; w = w->older) {
		if (w->range.single ? names : kind == SPANS_SINGLES)
			continue;
		if (kind != SPANS_ACTIVE || w->range.from <= revision)
			KV_TRY(buf_append(&list->buf, names ? &w->names : &w->keys, sizeof(Span)));
		else if (w->range.from < set->active_until)
			set->active_until = w->range.from;
	}
	sort_and_join(list);
	set->valid[kind] = true;
	return ST_OK;
}

Status
watched_spans(WatchedSet *set, SpanKind kind, uint64_t revision, const Span **spans, size_t *n)
{
	if (kind == SPANS_ACTIVE && revision >= set->highest_from)
		kind = SPANS_RANGES;
	if (!set->valid[kind] || (kind == SPANS_ACTIVE && revision >= set->active_until))
		KV_TRY(make_list(set, kind, revision));
	KV_DEBUG_ASSERT(kind != SPANS_ACTIVE || revision >= set->active_from);
	*spans = set->spans[kind].items;
	*n = ARRAY_COUNT(set->spans[kind]);
	return ST_OK;
}

static int
compare(uint8_t space, Slice rest, Slice bound)
{
	if (space != bound.data[0])
		return space < bound.data[0] ? -1 : 1;
	return slice_cmp(rest, slice_of(bound.data + 1, bound.len - 1));
}

size_t
spans_find(const Span *spans, size_t n, uint8_t space, Slice rest)
{
	size_t low = 0;

	while (low < n) {
		size_t middle = low + (n - low) / 2;

		if (compare(space, rest, spans[middle].end) < 0)
			n = middle;
		else
			low = middle + 1;
	}
	return low;
}

Status
watched_by_range(WatchedSet *set, Slice key, uint64_t revision, bool *has)
{
	Slice given = changes_given_key(key);
	const Span *spans;
	size_t n, i;

	*has = false;
	if (set->count == set->singles)
		return ST_OK;
	KV_TRY(watched_spans(set, SPANS_ACTIVE, revision, &spans, &n));
	i = spans_find(spans, n, key.data[0], given);
	*has = i < n && compare(key.data[0], given, spans[i].start) >= 0;
	return ST_OK;
}

Status
watched_has(WatchedSet *set, Slice key, uint64_t revision, bool *has)
{
	const Watched *w;

	KV_TRY(watched_by_range(set, key, revision, has));
	if (*has || set->singles == 0)
		return ST_OK;
	w = *find(set, &(FeedRange){ .space = key.data[0], .start = changes_given_key(key), .single = true });
	*has = w != NULL && w->range.from <= revision;
	return ST_OK;
}

Status
watched_overlaps(WatchedSet *set, Slice start, Slice end, bool *overlaps)
{
	const Span *spans;
	size_t n, i;

	KV_TRY(watched_spans(set, SPANS_ALL, 0, &spans, &n));
	i = spans_find(spans, n, start.data[0], slice_of(start.data + 1, start.len - 1));
	*overlaps = i < n && slice_cmp(spans[i].start, end) < 0;
	return ST_OK;
}
