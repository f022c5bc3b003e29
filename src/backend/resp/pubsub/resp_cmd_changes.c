/*
 * resp_cmd_changes.c - KVD CHANGES: a node of another shard asks for this shard's events (resp_remote.h).
 *
 * A node sees only its own shard's log, so it polls the others for its subscribers. This is the answering end. It reads
 * the log through a *watch*, for the keys and channels of the request's *scope*, and waits a while if nothing is new.
 *
 * The request has the cursor, and within a large change also the number of events that have come. So it can be
 * repeated, also at a new leader. Expiries come from a shared journal (resp_expiries.h), so a new watch scans no keys.
 *
 * While that journal scans, the watch runs *ahead* of it, and leaves out the *late* events: the expiries for a cache,
 * and all events of keys for subscribers, to whom their order matters. The asker keeps a second cursor, `behind`, from
 * which those events follow after the scan. A gateway's caches of single keys need no journal (resp_deadlines.h).
 */
#include <stdlib.h>

#include "backend/watch.h"
#include "common/config.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_deadlines.h"
#include "resp_expiries.h"
#include "resp_remote.h"
#include "resp_subscribe.h"
#include "storage/access.h"
#include "storage/history.h"
#include "storage/shard.h"
#include "storage/wait.h"

#define WAIT_MAX_MS 5000
/* With WANTS_PARTS, an answer ends inside a change once it has this many bytes. */
#define PART_BYTES ((size_t) 512 << 10)

/* The words of the request. Those from WORD_CHANNELS on are optional. */
enum {
	WORD_SCOPE = 2,
	WORD_CURSOR,
	WORD_TIMEOUT,
	WORD_CHANNELS,
	WORD_SKIP,
	WORD_BEHIND,
	WORD_QUESTION,
	WORDS
};

typedef struct RespChanges {
	Watch *watch;
	/* Where the expiries come from, unless the watch reports them or none are wanted. */
	ExpiryReader expiries;
	Scope scope;
	/* The channels that a gateway has named. */
	ScopeChannels channels;
	/* The asker has all changes below `cursor`, and the first `skip` events of the next one. */
	uint64_t cursor, skip;
	/* Unless this is 0, the asker lacks the late events from this cursor on, and `skip` refers to it. */
	uint64_t behind;
	/* True if the watch runs ahead of the journal. */
	bool is_ahead;
	/* The log time at which the asker wants an answer, or 0. */
	uint64_t due;
	/* The events that a new watch still has to skip. */
	uint64_t skip_left;
	/* The revision of the last event, and the number of its change's events so far, whether they were sent or not. */
	uint64_t revision, events_of_change;
	/* Until when the present request waits for an event. */
	uint64_t until_ns;
	/* True if the last answer said that this shard still has keys. */
	bool had_keys;
	Buf answer;
} RespChanges;

static void
close_watch(RespChanges *c)
{
	watch_close(c->watch);
	c->watch = NULL;
	expiries_leave(&c->expiries);
	if (c->due != 0)
		wait_set_time(0);
}

void
resp_changes_end(RespClient *k)
{
	if (k->changes == NULL)
		return;
	close_watch(k->changes);
	buf_free(&k->changes->answer);
	free(k->changes);
	k->changes = NULL;
}

static bool
has_keys(void)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	for (uint32_t i = 0; o != NULL && i < o->n; i++)
		if (o->range[i].state == RANGE_OWNED || o->range[i].state == RANGE_LEAVING)
			return true;
	return o == NULL;
}

/* A FeedRangeVisit that adds a range of the scope to the watch. */
static Status
add_range(void *arg, const FeedRange *range)
{
	const RespChanges *c = arg;
	FeedRange r = *range;

	r.filter = r.space != CHANNEL_SHARD && r.space != CHANNEL_PLAIN ? get_u64(c->scope.filter) : 0;
	return watch_add(c->watch, &r);
}

static bool
may_run_ahead(const RespChanges *c)
{
	return (c->scope.wants & WANTS_NO_WAIT) != 0 && c->skip == 0 && expiries_are_scanned(&c->expiries);
}

static uint64_t
resolve_cursor(uint64_t cursor)
{
	if (cursor == CHANGES_FROM_START)
		return watch_floor();
	return cursor == CHANGES_FROM_NOW ? shard_version(kvstore_applied()) : cursor;
}

/* Begins the answer with a new watch at the request's cursor. */
static Status
open_watch(RespChanges *c, bool may_share_expiries)
{
	unsigned wants = c->scope.wants;
	bool reports_expiry = (wants & WANTS_EXPIRY) != 0 && c->scope.keys.used;
	WatchOptions o = { .shards = WATCH_OWN, .permissions = WATCH_UNCHECKED, .future = true };

	c->cursor = resolve_cursor(c->cursor);
	o.cursor = c->behind != 0 ? c->behind : c->cursor;
	close_watch(c);
	c->answer.len = CHANGES_HEAD;
	c->skip_left = c->skip;
	c->revision = 0;
	if (reports_expiry && may_share_expiries && history_begun())
		reports_expiry = !expiries_join(&c->expiries, &c->scope.keys, o.cursor);
	c->is_ahead = may_run_ahead(c);
	if (c->is_ahead) {
		c->behind = o.cursor;
		o.cursor = c->cursor;
	}
	o.flags = FEED_KEYS_ONLY | (reports_expiry ? 0U : FEED_NO_EXPIRY) |
			  ((wants & WANTS_NEW) != 0 ? FEED_PREVIOUS : 0U) |
			  ((wants & WANTS_EACH_DELETION) != 0 ? FEED_EXPAND : FEED_NEVER_EXPAND);
	KV_TRY(watch_open(&o, &c->watch));
	KV_TRY(scope_each_channel(&c->channels, add_range, c));
	return scope_each_range(&c->scope, add_range, c);
}

/* Returns true if the event is left for later, or if it was sent while the watch ran ahead. */
static bool
is_left_out(const RespChanges *c, const Event *e)
{
	bool is_late = (c->scope.wants & WANTS_INVALIDATIONS) != 0
					   ? e->kind == EVENT_EXPIRE
					   : e->space != CHANNEL_PLAIN && e->space != CHANNEL_SHARD;

	return c->is_ahead ? is_late : c->behind != 0 && !is_late && e->revision < c->cursor;
}

/* A gateway makes the notifications from the event, and knows no grants. So the event says which ones they forbid. */
static Status
withhold_notifications(const RespChanges *c, Event *e)
{
	Buf channel = { 0 };
	Status st;

	if (!permissions_have_channels() || (c->scope.wants & WANTS_INVALIDATIONS) != 0 ||
		e->kind == EVENT_RANGE || e->space == CHANNEL_PLAIN || e->space == CHANNEL_SHARD)
		return ST_OK;
	st = resp_keyspace_withhold(e, &channel, permissions_notification);
	buf_free(&channel);
	return st;
}

/* An EventVisit that adds an event to the answer, if the asker wants it and may read its key. */
static Status
put_event(void *arg, const Event *e)
{
	RespChanges *c = arg;
	Event sent = *e;
	bool is_silent = e->kind == EVENT_RANGE ||
					 (e->kind == EVENT_DELETE && e->reason == REASON_DELETED && e->cause == CAUSE_SILENT);

	if (c->revision != 0 && e->revision != c->revision)
		c->skip_left = 0;
	c->events_of_change = e->revision == c->revision ? c->events_of_change + 1 : 1;
	c->revision = e->revision;
	if (c->skip_left > 0) {
		c->skip_left--;
		return ST_OK;
	}
	if (is_left_out(c, e) || (is_silent && (c->scope.wants & WANTS_INVALIDATIONS) == 0) ||
		(e->kind != EVENT_RANGE && !resp_may_read_event(e)))
		return ST_OK;
	if (c->answer.len > CHANGES_BYTES_MAX)
		return ST_SNAPSHOT_GONE;
	KV_TRY(withhold_notifications(c, &sent));
	return scope_put_event(&c->answer, &sent, c->scope.wants);
}

/* An EventVisit for the journal of expiries, which may cover more keys than the scope, and may begin earlier. */
static Status
put_expiry(void *arg, const Event *e)
{
	const RespChanges *c = arg;

	return scope_has(&c->scope, e) && e->revision >= (c->behind != 0 ? c->behind : c->cursor)
			   ? put_event(arg, e)
			   : ST_OK;
}

/* An EventVisit for the watch. The keys that expire at a write precede that write's events. */
static Status
put_in_order(void *arg, const Event *e)
{
	RespChanges *c = arg;

	if (!c->is_ahead)
		KV_TRY(expiries_read(&c->expiries, e->revision, true, put_expiry, c));
	return put_event(c, e);
}

/* Begins the answer again if the journal has begun or ended a scan, or was closed. */
static Status
follow_journal(RespChanges *c)
{
	if (c->is_ahead == may_run_ahead(c))
		return ST_OK;
	return open_watch(c, true);
}

/* Adds a page of events to the answer. The client parks while the journal of expiries is behind the log. */
static Status
read_page(RespClient *k, RespChanges *c, FeedPage *page)
{
	uint64_t position = 0;

	op_end_read(&k->client);
	if (c->watch == NULL)
		KV_TRY(open_watch(c, k->client.pooled));
	KV_TRY(follow_journal(c));
	/* A wider journal may have replaced this one. If that cannot serve either, the watch has to find the deadlines. */
	for (bool may_share = true;
		 c->expiries.journal != NULL && !c->is_ahead && !expiries_advance(&c->expiries, &position);
		 may_share = false)
		KV_TRY(open_watch(c, may_share));
	if (c->expiries.journal == NULL || c->is_ahead)
		watch_catch_up(c->watch);
	else if (position != 0)
		watch_catch_up_to(c->watch, position);
	else
		return watch_park(&k->client, c->watch, 0);
	KV_TRY(watch_read(&k->client, c->watch, put_in_order, c, page));
	return c->is_ahead ? ST_OK : expiries_read(&c->expiries, page->cursor, false, put_expiry, c);
}

/*
 * Returns true if a gateway's clients may cache keys whose events are now left out, because the users have changed
 * since the cursor. A node notices that in its own copy of the users.
 */
static bool
may_cache_unreadable_keys(const RespClient *k, const RespChanges *c)
{
	return k->client.link.of_gateway && (c->scope.wants & WANTS_INVALIDATIONS) != 0 &&
		   c->cursor > CHANGES_FROM_START && access_number() >= c->cursor && !permissions_on_all(PERM_READ);
}

/* An EventVisit that adds the deadline of a key which the asker has named, if it may read that key. */
static Status
put_deadline(void *arg, const Event *e)
{
	RespChanges *c = arg;

	return permissions_name(e->key, PERM_READ, "this") == ST_OK
			   ? scope_put_event(&c->answer, e, c->scope.wants)
			   : ST_OK;
}

static Status
put_deadlines(RespChanges *c, Slice word)
{
	DeadlineQuestion q;
	Status st = deadline_question_read(word, &q);

	if (st == ST_OK && ARRAY_COUNT(q.names) > 0)
		st = changes_each_deadline(resolve_cursor(q.since), &q.names, put_deadline, c);
	buf_free(&q.names.buf);
	return st;
}

/* Appends a number to the answer and sets its flag, unless the number is 0. */
static Status
put_number(RespChanges *c, uint8_t flag, uint64_t n)
{
	uint8_t bytes[sizeof n];

	if (n == 0)
		return ST_OK;
	c->answer.data[CHANGES_HEAD - 1] |= flag;
	put_u64(bytes, n);
	return buf_append(&c->answer, bytes, sizeof bytes);
}

/* Moves the asker's cursors over the page. */
static void
pass_page(RespChanges *c, const FeedPage *page, bool is_partial)
{
	bool catches_up = c->behind != 0 && !c->is_ahead;

	/* A leader that has not reached the change yet leaves the asker where it was. */
	c->skip = is_partial                                             ? c->events_of_change
			  : page->cursor == (catches_up ? c->behind : c->cursor) ? c->skip
																	 : 0;
	c->skip_left = c->skip != 0 ? c->skip_left : 0;
	if (catches_up)
		c->behind = page->cursor < c->cursor ? page->cursor : 0;
	if (!catches_up || c->behind == 0)
		c->cursor = page->cursor;
}

/* Completes the answer in c->answer, or parks the client until there is an event. */
static Status
gather_events(RespClient *k, RespChanges *c, Slice question)
{
	/* This is checked before the page is read, which then has the last changes of keys that have left. */
	bool has = has_keys();
	FeedPage page = { 0 };
	bool is_partial, is_due;

	if (!replstate_may_lead())
		return replstate_not_leader();
	KV_TRY(read_page(k, c, &page));
	if (c->due != 0)
		wait_set_time(c->due);
	is_due = c->due != 0 && page.time >= c->due;
	is_partial =
		page.fragment && !c->is_ahead && (c->scope.wants & WANTS_PARTS) != 0 && c->answer.len >= PART_BYTES;
	if (!page.fragment && may_cache_unreadable_keys(k, c))
		KV_TRY(scope_put_event(&c->answer, &(Event){ .kind = EVENT_RANGE }, 0));
	if ((page.fragment && !is_partial) ||
		(c->answer.len == CHANGES_HEAD && !is_due && (has || !c->had_keys) && clock_mono_ns() < c->until_ns))
		return watch_park(&k->client, c->watch, c->until_ns);
	KV_TRY(put_deadlines(c, question));
	pass_page(c, &page, is_partial);
	c->had_keys = has || page.more;
	put_u64(c->answer.data, c->cursor);
	c->answer.data[CHANGES_HEAD - 1] =
		(uint8_t) ((page.more ? CHANGES_MORE : 0) | (c->had_keys ? 0 : CHANGES_NO_KEYS));
	KV_TRY(put_number(c, CHANGES_PARTIAL, c->skip));
	KV_TRY(put_number(c, CHANGES_BEHIND, c->behind));
	return put_number(c, CHANGES_TIME, (c->scope.wants & WANTS_DEADLINES) != 0 ? page.time : 0);
}

static Slice
optional_word(const RespRequest *r, int i)
{
	return r->n > i ? r->arg[i] : slice_str("");
}

/* Parses a number that is not negative. A word that is left out counts as 0. */
static bool
take_number(const RespRequest *r, int i, uint64_t *out)
{
	*out = 0;
	return r->n <= i || (integer_parse_u64(r->arg[i], out) && *out <= INT64_MAX);
}

/* The RespHandler that answers KVD CHANGES, and is called again after the client has parked. */
static Status
answer_changes(RespClient *k, const RespRequest *r)
{
	static const uint8_t lost[CHANGES_HEAD] = { [CHANGES_HEAD - 1] = CHANGES_LOST };
	Status st = gather_events(k, k->changes, optional_word(r, WORD_QUESTION));

	if (st == ST_PARKED)
		return ST_PARKED;
	if (st == ST_OK) {
		if (k->changes->due != 0)
			wait_set_time(0);
		st = resp_bulk(k, slice_buf(&k->changes->answer));
		buf_free(&k->changes->answer);
		return st;
	}
	resp_changes_end(k);
	return st == ST_SNAPSHOT_GONE ? resp_bulk(k, slice_of(lost, sizeof lost)) : resp_refuse(k, st);
}

static Status
cmd_changes(RespClient *k, const RespRequest *r)
{
	static const uint8_t head[CHANGES_HEAD];
	uint64_t cursor, wait_ms, skip, behind;
	ScopeChannels channels;
	Scope scope;

	if (!k->router.from_node || r->n > WORDS || !take_number(r, WORD_SKIP, &skip) ||
		!scope_read_channels(optional_word(r, WORD_CHANNELS), &channels) ||
		!scope_read(r->arg[WORD_SCOPE], &scope) || !take_number(r, WORD_CURSOR, &cursor) ||
		!take_number(r, WORD_TIMEOUT, &wait_ms) || wait_ms > WAIT_MAX_MS ||
		!take_number(r, WORD_BEHIND, &behind) || behind > cursor)
		return resp_error(k, "ERR only nodes send this command, with a scope, a cursor and a timeout");
	if (k->changes != NULL &&
		(k->changes->cursor != cursor || k->changes->skip != skip || k->changes->behind != behind ||
		 memcmp(&k->changes->scope, &scope, sizeof scope) != 0 ||
		 !scope_same_channels(&k->changes->channels, &channels)))
		resp_changes_end(k);
	if (k->changes == NULL) {
		k->changes = malloc(sizeof *k->changes);
		if (k->changes == NULL)
			return status_fail(ST_OUT_OF_MEMORY, "no memory for a subscription");
		*k->changes = (RespChanges){ .scope = scope,
									 .channels = channels,
									 .cursor = cursor,
									 .skip = skip,
									 .behind = behind,
									 .had_keys = true };
	}
	k->changes->due = deadline_question_due(optional_word(r, WORD_QUESTION));
	k->changes->until_ns = clock_mono_ns() + wait_ms * MS_NS;
	KV_TRY(buf_set(&k->changes->answer, slice_of(head, sizeof head)));
	return resp_continue_with(k, r, answer_changes);
}

const RespCommand resp_changes_commands[] = {
	{ "kvd|changes", cmd_changes, -5, RESP_ALONE | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH,
	  "cluster", "scope cursor timeout [channels [skip [behind [question]]]]",
	  "Returns this shard's events for the subscribers of another shard, or of a gateway." },
	{ 0 },
};
