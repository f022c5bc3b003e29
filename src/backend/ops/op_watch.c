/*
 * op_watch.c - a watch: the feed of storage/changes.h with permissions, waiting and the node's state
 * (backend/watch.h).
 *
 * A *watch* tells a client the changes of its ranges, in any protocol. The *feed* reads them from the log in pages, so
 * writers do nothing for it. An idle watch registers its ranges as *interests* with the *notifier*, a process that
 * wakes it when a record matches.
 *
 * Permissions are checked after the end of the page's log is fixed. So no change that follows a revocation in the log
 * is delivered (rule F4).
 */
#include "backend/watch.h"

#include <stdlib.h>

#include "backend/seen_bounds.h"
#include "backend/shards.h"
#include "backend/sleep.h"
#include "backend/watchers.h"
#include "common/kv_assert.h"
#include "common/proto.h"
#include "ipc/procslot.h"
#include "common/hash.h"
#include "op_wait.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "storage/history.h"
#include "storage/kvstore.h"
#include "storage/message.h"

#define BARRIER_MS 1000
/* A watch that follows its keys to this shard waits this long for them, or it would bounce between the two shards. */
#define ARRIVAL_MS 500
#define ARRIVAL_NAP_US 1000
#define BOUND_BYTES 64

/*
 * A span of keys that the client may read. Each bound has a byte for the keyspace, and then the first bytes of a key.
 */
typedef struct ReadableSpan {
	uint8_t bound[2][1 + BOUND_BYTES];
	/* The lengths of the two bounds, without the keyspace byte. If len[1] is 0, the span has no upper bound. */
	uint8_t len[2];
	/* The value of shard_is_hashed() when the span was made. */
	bool hashed;
	/* The span comes from a grant for channels, and says nothing about keys. */
	bool of_channels;
} ReadableSpan;

struct Watch {
	Feed *feed;
	unsigned flags;
	WatchPermissions permissions;
	/* The number and the expiry of the permissions by which all ranges were last checked. */
	uint64_t permissions_number, permissions_until_ms;
	/* The user whose permissions were last checked. */
	char user[USER_NAME_MAX + 1];
	/* With WATCH_ALLOWED_ONLY: a hash of the parts of the ranges that may be read, to notice when they change. */
	uint64_t readable;
	/* At least one page was read. */
	bool begun;
	/* Set by watch_catch_up(): pages also read the applied log that the notifier has not matched yet. */
	bool catches_up;
	/* The log position up to which the next page reads (watch_catch_up_to()), or 0 for all that is applied. */
	Lsn until;
	/* The notifier does not know the watch's deadlines, so the watch must not skip any log. */
	bool suspended;
	/* The log time of the next expiry of a watched key, or 0 if there is none. */
	uint64_t due;
	/* The next watch in Client.watches.timed. Valid while `due` is not 0. */
	Watch *next_timed;
	/* The watch has not checked yet that its cursor is not in the future. */
	bool may_be_future;
	/* Copies of FeedPage.more and FeedPage.fragment from the last page. */
	bool more, fragment;
	/* The spans that the client may read. The interests that are registered with the notifier are cut to these. */
	ARRAY_OF(ReadableSpan) spans;
	/* The value of shard_is_hashed() when `spans` was made. */
	bool hashed;

	/* The caller's visitor. Where events are filtered, `events` and `last_revision` tell what has reached it. */
	EventVisit visit;
	void *arg;
	uint32_t events;
	uint64_t last_revision;
	/* Scratch space for the bounds of a readable part of a range. */
	Buf from, to;
};

/* Sets the watch's next deadline, and has the client woken at the earliest deadline of all its watches. */
static void
set_due(Watch *w, uint64_t due)
{
	uint64_t earliest = 0;

	if (due == w->due)
		return;
	if (w->due == 0) {
		w->next_timed = my_client->watches.timed;
		my_client->watches.timed = w;
	}
	w->due = due;
	for (Watch **at = &my_client->watches.timed; *at != NULL;) {
		if ((*at)->due == 0) {
			*at = (*at)->next_timed;
			continue;
		}
		if (earliest == 0 || (*at)->due < earliest)
			earliest = (*at)->due;
		at = &(*at)->next_timed;
	}
	wait_set_time(earliest);
}

/* ---- the list of watchers */

typedef struct Listing {
	const Client *client;
	uint32_t ranges;
} Listing;

static Status
list_first_range(void *arg, const FeedRange *r, Slice first, Slice last)
{
	const Listing *l = arg;

	(void) first;
	(void) last;
	watchers_enter(l->client, l->ranges, r);
	/* NOT_FOUND ends the iteration, because only the first range is wanted. */
	return ST_NOT_FOUND;
}

static void
list_page(const Client *c, const Watch *w, const FeedPage *page)
{
	if (my_client->watches.listed == NULL || my_client->watches.listed == w)
		watchers_progress(page->cursor);
	if (my_client->watches.listed == NULL && changes_ranges(w->feed) > 0) {
		(void) !changes_each_range(w->feed, list_first_range, &(Listing){ c, changes_ranges(w->feed) });
		my_client->watches.listed = w;
	}
}

/* Removes the watch from the list of watchers, because its ranges change or it is closed. */
static void
unlist_watch(const Watch *w)
{
	if (my_client->watches.listed != w)
		return;
	watchers_leave();
	my_client->watches.listed = NULL;
}

/* ---- ranges */

static bool
span_overlaps(const ReadableSpan *s, const FeedRange *r)
{
	Slice start = slice_of(s->bound[0] + 1, s->len[0]), end = slice_of(s->bound[1] + 1, s->len[1]);

	if (s->of_channels && r->space != CHANNEL_PLAIN && r->space != CHANNEL_SHARD)
		return false;
	if (end.len > 0 && slice_cmp(r->start, end) >= 0)
		return false;
	return r->single ? slice_cmp(start, r->start) <= 0 : r->unbounded || slice_cmp(start, r->end) < 0;
}

/*
 * Visits the interests for a watched range, cut to the spans that the client may read. Hashed keys are not in the order
 * of their names, so a range of them cannot be cut.
 */
static void
each_interest(const Buf *spans, const FeedRange *r, Slice first, Slice last, void (*visit)(Interest))
{
	bool any = false;

	for (size_t at = 0; at < spans->len; at += sizeof(ReadableSpan)) {
		Interest interest = r->single ? interest_key(first) : interest_range(first, last);
		ReadableSpan s;
		bool cuts;

		memcpy(&s, spans->data + at, sizeof s);
		if (!span_overlaps(&s, r))
			continue;
		cuts = !r->single && (!s.hashed || r->space > KEYSPACE_LAST);
		s.bound[0][0] = s.bound[1][0] = r->space;
		if (cuts && slice_cmp(slice_of(s.bound[0], 1U + s.len[0]), first) > 0)
			interest.key = slice_of(s.bound[0], 1U + s.len[0]);
		if (cuts && s.len[1] > 0 && slice_cmp(slice_of(s.bound[1], 1U + s.len[1]), last) < 0)
			interest.end = slice_of(s.bound[1], 1U + s.len[1]);
		interest.filter = r->filter;
		visit(interest);
		any = true;
	}
	/* Register a key that no client writes, because a grant wakes only backends that have an interest. */
	if (!any)
		visit(interest_key(slice_of("", 1)));
}

static Status
add_interest(void *spans, const FeedRange *r, Slice first, Slice last)
{
	each_interest(spans, r, first, last, wait_add);
	return ST_OK;
}

static Status
remove_interest(void *spans, const FeedRange *r, Slice first, Slice last)
{
	each_interest(spans, r, first, last, wait_remove);
	return ST_OK;
}

static void
remember_permissions(Watch *w)
{
	w->permissions_number = my_client->permissions.number;
	w->permissions_until_ms = my_client->permissions.until_ms;
	memcpy(w->user, identity()->user, sizeof w->user);
}

Status
watch_open(const WatchOptions *o, Watch **out)
{
	FeedOptions feed = { .flags = o->flags,
						 .cursor = o->cursor,
						 .pieces = o->pieces,
						 .npieces = o->npieces,
						 .page_bytes = o->page_bytes != 0 ? o->page_bytes : PROTO_PAGE_DEFAULT,
						 .page_ns = my_client->pooled ? CLIENT_BUDGET_NS : 0,
						 .deadline_bytes = (size_t) config.watch_memory,
						 .shards = (FeedShards) o->shards,
						 .needed = o->needed,
						 .disguise =
							 (FeedShards) o->shards == FEED_WHOLE ? seen_bounds_shrink : seen_bounds_lower };
	Watch *w;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	KV_TRY(permissions_login_valid());
	KV_TRY(shard_founded());
	KV_TRY(history_require());
	w = calloc(1, sizeof *w);
	if (w == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory opening a watch");
	st = changes_open(&feed, &w->feed);
	if (st != ST_OK) {
		free(w);
		return st;
	}
	w->flags = o->flags;
	w->permissions = o->permissions;
	w->may_be_future = !o->future;
	remember_permissions(w);
	*out = w;
	return ST_OK;
}

void
watch_close(Watch *w)
{
	if (w == NULL)
		return;
	unlist_watch(w);
	(void) !changes_each_range(w->feed, remove_interest, &w->spans.buf);
	buf_free(&w->spans.buf);
	set_due(w, 0);
	changes_close(w->feed);
	buf_free(&w->from);
	buf_free(&w->to);
	free(w);
}

/* ---- permissions */

/* Permissions are checked for a range's start even if it is empty, so a single key needs no end. */
static Status
may_read(Slice start, Slice end, bool unbounded)
{
	return permissions_range(&(KeyRange){ .start = start, .end = end, .unbounded = unbounded }, PERM_READ);
}

static Status
check_range(void *arg, const FeedRange *r, Slice first, Slice last)
{
	(void) arg;
	(void) first;
	(void) last;
	return r->single ? may_read(r->start, r->start, false) : may_read(r->start, r->end, r->unbounded);
}

static Status
audit_watch(Watch *w, const FeedRange *r, Status st)
{
	KeyRange range = { .start = r->start, .end = r->end, .unbounded = r->unbounded && !r->single };

	if (r->space > KEYSPACE_LAST)
		return st;
	if (r->single) {
		KV_TRY(buf_set_next(&w->to, r->start));
		range.end = slice_buf(&w->to);
	}
	range.space = r->space;
	audit_range("watch", &range, st);
	return st;
}

/* Is called for each span of keys that the client may read. An empty `end` means that there is no upper bound. */
typedef Status (*SpanVisit)(Watch *w, Slice start, Slice end, const void *arg);

/* Visit the spans of a range that the client may read. */
static Status
each_readable_span(Watch *w, Slice start, Slice end, bool unbounded, SpanVisit visit, const void *arg)
{
	bool last = false, found;

	KV_TRY(buf_set(&w->from, start));
	while (!last) {
		KV_TRY(permissions_next_span(&w->from, end, unbounded, &w->to, &last, &found));
		if (!found)
			break;
		KV_TRY(visit(w, slice_buf(&w->from), last ? slice_of(NULL, 0) : slice_buf(&w->to), arg));
		KV_TRY(buf_set(&w->from, slice_buf(&w->to)));
	}
	return ST_OK;
}

/* Adds a span to Watch.spans. A long start is cut, and a long end is left out, so the span can only grow. */
static Status
keep_span(Watch *w, Slice start, Slice end, const void *unused)
{
	ReadableSpan s = { .len = { (uint8_t) (start.len < BOUND_BYTES ? start.len : BOUND_BYTES),
								(uint8_t) (end.len <= BOUND_BYTES ? end.len : 0) },
					   .hashed = shard_is_hashed() };

	(void) unused;
	if (s.len[0] > 0)
		memcpy(s.bound[0] + 1, start.data, s.len[0]);
	if (s.len[1] > 0)
		memcpy(s.bound[1] + 1, end.data, s.len[1]);
	return buf_append(&w->spans.buf, &s, sizeof s);
}

/* A GrantVisit that adds the channels of a grant to Watch.spans, if the client may subscribe to them. */
static Status
keep_channels(void *watch, Slice prefix, unsigned granted)
{
	Watch *w = watch;
	bool unbounded;

	if ((granted & PERM_READ) == 0)
		return ST_OK;
	KV_TRY(slice_prefix_end(prefix, &w->to, &unbounded));
	KV_TRY(keep_span(w, prefix, unbounded ? slice_str("") : slice_buf(&w->to), NULL));
	ARRAY_END(w->spans)[-1].of_channels = true;
	return ST_OK;
}

/* Cuts the watch's interests to the keys that the client may read, so that other writes do not wake it (rule W7). */
static Status
narrow_interests(Watch *w)
{
	Slice none = slice_of(NULL, 0);
	Buf old = w->spans.buf;
	Status st;

	w->spans.buf = (Buf){ 0 };
	if (permissions_on_all(PERM_READ) || w->permissions == WATCH_ALL_OR_DENIED)
		st = keep_span(w, none, none, NULL);
	else
		st = each_readable_span(w, none, none, true, keep_span, NULL);
	if (st == ST_OK && w->permissions == WATCH_UNCHECKED)
		st = permissions_each_channel_grant(keep_channels, w);
	if (st != ST_OK) {
		buf_free(&w->spans.buf);
		w->spans.buf = old;
		return st;
	}
	if (changes_ranges(w->feed) > 0 && !slice_eq(slice_buf(&old), slice_buf(&w->spans.buf))) {
		(void) !changes_each_range(w->feed, add_interest, &w->spans.buf);
		(void) !changes_each_range(w->feed, remove_interest, &old);
		changes_find_deadlines(w->feed);
	}
	w->hashed = shard_is_hashed();
	buf_free(&old);
	return ST_OK;
}

Status
watch_add(Watch *w, const FeedRange *r)
{
	FeedRange range = *r;
	Slice none = slice_of(NULL, 0);
	Status st = w->permissions == WATCH_ALL_OR_DENIED ? check_range(NULL, r, none, none) : ST_OK;

	KV_TRY(audit_keys_on() ? audit_watch(w, r, st) : st);
	if (w->begun && range.from == 0)
		range.from = shard_version(kvstore_applied());
	if (changes_ranges(w->feed) == 0)
		KV_TRY(narrow_interests(w));
	unlist_watch(w);
	return changes_add(w->feed, &range, add_interest, &w->spans.buf);
}

void
watch_remove(Watch *w, const FeedRange *r)
{
	unlist_watch(w);
	(void) !changes_remove(w->feed, r, remove_interest, &w->spans.buf);
}

static Status
hash_span(Watch *w, Slice start, Slice end, const void *unused)
{
	(void) unused;
	w->readable = hash64(end.data, end.len, hash64(start.data, start.len, w->readable));
	return ST_OK;
}

static Status
hash_readable_parts(void *arg, const FeedRange *r, Slice first, Slice end)
{
	Watch *w = arg;

	(void) first;
	(void) end;
	if (r->single) {
		w->readable = hash_mix(w->readable + 1 + (may_read(r->start, r->start, false) == ST_OK));
		return ST_OK;
	}
	if (may_read(r->start, r->end, r->unbounded) == ST_OK) {
		w->readable = hash_mix(w->readable + 2);
		return ST_OK;
	}
	return each_readable_span(w, r->start, r->end, r->unbounded, hash_span, NULL);
}

/* Returns DENIED if the readable parts of the ranges have changed. The client's copy would be wrong without notice. */
static Status
check_readable_parts(Watch *w)
{
	uint64_t before = w->readable;

	w->readable = 0;
	KV_TRY(changes_each_range(w->feed, hash_readable_parts, w));
	if (w->begun && w->readable != before)
		return status_fail(
			ST_DENIED,
			"the permissions for the watched keys have changed: begin again with the initial keys");
	return ST_OK;
}

/*
 * Skips the log that the client has slept through, which a new grant must not deliver. The grant itself wakes the
 * client, so the skip ends there.
 */
static bool
skip_all(Lsn *position)
{
	(void) wait_skip(position);
	return false;
}

static Status
check_permissions(Watch *w)
{
	bool same, same_user = strcmp(w->user, identity()->user) == 0;

	KV_TRY(permissions_login_valid());
	same = same_user && my_client->permissions.number == w->permissions_number &&
		   my_client->permissions.until_ms == w->permissions_until_ms;
	if (w->permissions == WATCH_ALL_OR_DENIED && !same)
		KV_TRY(changes_each_range(w->feed, check_range, NULL));
	if (w->permissions == WATCH_ALLOWED_ONLY && (!same || !w->begun))
		KV_TRY(check_readable_parts(w));
	if (same && w->hashed == shard_is_hashed())
		return ST_OK;
	if (same_user && my_client->permissions.number != w->permissions_number &&
		w->permissions == WATCH_UNCHECKED && !w->suspended)
		changes_skip(w->feed, skip_all);
	KV_TRY(narrow_interests(w));
	remember_permissions(w);
	return ST_OK;
}

static Status
pass_on(Watch *w, Event e)
{
	e.first = w->events == 0 || e.revision != w->last_revision;
	w->last_revision = e.revision;
	w->events++;
	return w->visit(w->arg, &e);
}

static Status
pass_on_span(Watch *w, Slice start, Slice end, const void *event)
{
	Event part = *(const Event *) event;

	part.key = start;
	part.end = end;
	return pass_on(w, part);
}

static Status
pass_on_allowed(void *arg, const Event *e)
{
	Watch *w = arg;

	if (permissions_on_all(PERM_READ))
		return pass_on(w, *e);
	if (e->kind == EVENT_RANGE)
		return each_readable_span(w, e->key, e->end, e->end.len == 0, pass_on_span, e);
	return may_read(e->key, e->key, false) == ST_OK ? pass_on(w, *e) : ST_OK;
}

/* An EventVisit that drops the deletion of a range of which the client may read nothing. */
static Status
drop_foreign_range(void *arg, const Event *e)
{
	Watch *w = arg;
	bool last, concerns = true;

	if (e->kind == EVENT_RANGE) {
		KV_TRY(buf_set(&w->from, e->key));
		KV_TRY(permissions_next_span(&w->from, e->end, e->end.len == 0, &w->to, &last, &concerns));
	}
	return concerns ? w->visit(w->arg, e) : ST_OK;
}

/* ---- pages */

void
watch_catch_up(Watch *w)
{
	w->catches_up = true;
}

void
watch_catch_up_to(Watch *w, uint64_t position)
{
	w->until = position;
}

void
watch_suspend(Watch *w)
{
	w->suspended |= w->due != 0;
	set_due(w, 0);
}

/* Skips the log in which the notifier found no match. Returns true if applied log is left that it has not looked at. */
static bool
skip_and_read_rest(Lsn *position)
{
	(void) wait_skip(position);
	return *position < kvstore_applied();
}

static Status
read_feed(Watch *w, EventVisit visit, void *arg, FeedPage *page)
{
	bool (*skip)(Lsn *position) = w->catches_up || w->until != 0 ? skip_and_read_rest : wait_skip;
	Lsn until = w->until != 0 ? w->until : kvstore_applied();

	if (w->suspended)
		skip = NULL;
	KV_TRY(check_permissions(w));
	w->visit = visit;
	w->arg = arg;
	if (w->permissions == WATCH_UNCHECKED && !permissions_on_all(PERM_READ))
		return changes_read(w->feed, until, skip, drop_foreign_range, w, page);
	if (w->permissions != WATCH_ALLOWED_ONLY)
		return changes_read(w->feed, until, skip, visit, arg, page);
	w->events = 0;
	KV_TRY(changes_read(w->feed, until, skip, pass_on_allowed, w, page));
	page->events = w->events;
	page->fragment &= page->initial || w->last_revision == page->revision;
	return ST_OK;
}

static bool
is_coming(Status st, const FeedPage *page)
{
	return (st == ST_WRONG_SHARD || st == ST_CROSS_SHARD) && page->pieces->state == PIECE_COMING &&
		   page->pieces->version != 0;
}

static Status
read_here(Client *c, Watch *w, EventVisit visit, void *arg, FeedPage *page)
{
	Status st = read_feed(w, visit, arg, page);
	const FeedPiece *away;

	if (c->pooled && is_coming(st, page)) {
		Status paused = op_pause(c, ARRIVAL_MS);

		if (paused != ST_TIMEOUT)
			return paused;
	}
	for (int i = 0; !c->pooled && is_coming(st, page) && i < ARRIVAL_MS * 1000 / ARRIVAL_NAP_US; i++) {
		procslot_sleep(procslot_prepare_sleep(), ARRIVAL_NAP_US);
		st = read_feed(w, visit, arg, page);
	}
	if (st != ST_WRONG_SHARD)
		return st;
	/* A client that is sent back has to follow when this very move sends it here again. */
	away = page->pieces;
	return shard_refuse_range(&away->start, &away->end, away->shard,
							  away->move - (away->state == PIECE_COMING || away->state == PIECE_EARLIER));
}

/* Refuses a cursor from the future. Only a leader that has confirmed its term knows that no node has given it out. */
static Status
check_future(Client *c, Watch *w)
{
	uint64_t highest = changes_highest(w->feed);

	if (highest > shard_version(kvstore_applied())) {
		Status st = wal_generation_open(wal_generation()) ? op_await_barrier(c, BARRIER_MS) : ST_NOT_LEADER;

		/* If leadership cannot be confirmed, the cursor is accepted for now, and its page is empty. */
		if (st != ST_OK)
			return st == ST_PARKED ? ST_PARKED : ST_OK;
		if (highest > shard_version(kvstore_applied()))
			return status_fail(
				ST_BAD_REQUEST, "cursor %llu is from the future: this cluster has reached only version %llu",
				(unsigned long long) highest, (unsigned long long) shard_version(kvstore_applied()));
	}
	w->may_be_future = false;
	return ST_OK;
}

Status
watch_read(Client *c, Watch *w, EventVisit visit, void *arg, FeedPage *page)
{
	Status st;

	op_end_read(c);
	KV_TRY(client_check_leader());
	KV_TRY(shards_check_directory());
	st = read_here(c, w, visit, arg, page);
	if (st == ST_OK && w->may_be_future)
		st = check_future(c, w);
	count_watch_page(st == ST_OK ? page->events : 0, st == ST_OK ? page->scanned : 0, st == ST_SNAPSHOT_GONE);
	KV_TRY(st);
	page->news = page->events > 0 || page->initial || page->moved || (w->fragment && !page->fragment);
	list_page(c, w, page);
	w->begun = true;
	w->more = page->more;
	w->catches_up &= page->more;
	w->suspended &= page->more || w->until != 0;
	w->until = 0;
	w->fragment = page->fragment;
	if ((w->flags & FEED_NO_EXPIRY) == 0)
		set_due(w, changes_due(w->feed));
	if (page->events > 0 && !page->more)
		wait_pause();
	return ST_OK;
}

Status
watch_wait(Client *c, Watch *w, uint64_t deadline_ns, bool until_input, unsigned *woken)
{
	ClientSleep how = { .deadline_ns = w->more ? 0 : deadline_ns,
						.position = changes_awaited(w->feed),
						.until_input = until_input,
						.needs_leader = true };

	KV_TRY(client_sleep(c, &how, woken));
	if (w->more && clock_mono_ns() < deadline_ns)
		*woken = (*woken & ~(unsigned) WOKEN_DEADLINE) | WOKEN_CHANGE;
	return ST_OK;
}

Status
watch_park(Client *c, const Watch *w, uint64_t deadline_ns)
{
	return client_park(c, (Park){ .on = PARK_CHANGE,
								  .until_ns = w->more || deadline_ns == 0 ? 1 : deadline_ns,
								  .position = changes_awaited(w->feed) });
}

uint64_t
watch_floor(void)
{
	return shard_version(history_floor());
}
