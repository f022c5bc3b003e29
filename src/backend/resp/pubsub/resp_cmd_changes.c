/*
 * resp_cmd_changes.c - KVD CHANGES: a node of another shard asks for this shard's events (resp_remote.h).
 *
 * A node sees only its own shard's log, so it polls the others for its subscribers. This is the answering end. It reads
 * the log through a *watch*, for the keys and channels of the request's *scope*, and waits a while if nothing is new.
 *
 * The request has the cursor, and within a large change also the number of events that have come. So it can be
 * repeated, also at a new leader. Expiries come from a shared journal (resp_expiries.h), so a new watch scans no keys.
 */
#include <stdlib.h>

#include "backend/watch.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_expiries.h"
#include "resp_remote.h"
#include "storage/access.h"
#include "storage/history.h"
#include "storage/shard.h"

#define WAIT_MAX_MS 5000
/* With WANTS_PARTS, an answer ends inside a change once it has this many bytes. */
#define PART_BYTES ((size_t) 512 << 10)

typedef struct RespChanges {
	Watch *watch;
	/* Where the expiries come from, unless the watch reports them or none are wanted. */
	ExpiryReader expiries;
	Scope scope;
	/* The channels that a gateway has named. */
	ScopeChannels channels;
	/* The asker has all changes below `cursor`, and the first `skip` events of the next one. */
	uint64_t cursor, skip;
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

/* Begins the answer with a new watch at the request's cursor. */
static Status
open_watch(RespChanges *c, bool may_share_expiries)
{
	unsigned wants = c->scope.wants;
	bool reports_expiry = (wants & WANTS_EXPIRY) != 0 && c->scope.keys.used;
	WatchOptions o = {
		.cursor = c->cursor, .shards = WATCH_OWN, .permissions = WATCH_UNCHECKED, .future = true
	};

	if (c->cursor == CHANGES_FROM_START)
		o.cursor = watch_floor();
	else if (c->cursor == CHANGES_FROM_NOW)
		o.cursor = shard_version(kvstore_applied());
	close_watch(c);
	c->answer.len = CHANGES_HEAD;
	c->skip_left = c->skip;
	c->revision = 0;
	if (reports_expiry && may_share_expiries && history_begun())
		reports_expiry = !expiries_join(&c->expiries, &c->scope.keys, o.cursor);
	o.flags = FEED_KEYS_ONLY | (reports_expiry ? 0U : FEED_NO_EXPIRY) |
			  ((wants & WANTS_NEW) != 0 ? FEED_PREVIOUS : 0U) |
			  ((wants & WANTS_EACH_DELETION) != 0 ? FEED_EXPAND : FEED_NEVER_EXPAND);
	KV_TRY(watch_open(&o, &c->watch));
	KV_TRY(scope_each_channel(&c->channels, add_range, c));
	return scope_each_range(&c->scope, add_range, c);
}

/* An EventVisit that adds an event to the answer, if the asker wants it and may read its key. */
static Status
put_event(void *arg, const Event *e)
{
	RespChanges *c = arg;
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
	if ((is_silent && (c->scope.wants & WANTS_INVALIDATIONS) == 0) ||
		(e->kind != EVENT_RANGE && permissions_name(e->key, PERM_READ, "this") != ST_OK))
		return ST_OK;
	if (c->answer.len > CHANGES_BYTES_MAX)
		return ST_SNAPSHOT_GONE;
	return scope_put_event(&c->answer, e, (c->scope.wants & WANTS_VERSIONS) != 0);
}

/* An EventVisit for the journal of expiries, which may cover more keys than the scope, and may begin earlier. */
static Status
put_expiry(void *arg, const Event *e)
{
	const RespChanges *c = arg;

	return scope_has(&c->scope, e) && e->revision >= c->cursor ? put_event(arg, e) : ST_OK;
}

/* An EventVisit for the watch. The keys that expire at a write precede that write's events. */
static Status
put_in_order(void *arg, const Event *e)
{
	KV_TRY(expiries_read(&((RespChanges *) arg)->expiries, e->revision, true, put_expiry, arg));
	return put_event(arg, e);
}

/* Adds a page of events to the answer. The client parks while the journal of expiries is behind the log. */
static Status
read_page(RespClient *k, RespChanges *c, FeedPage *page)
{
	uint64_t position = 0;

	op_end_read(&k->client);
	if (c->watch == NULL)
		KV_TRY(open_watch(c, k->client.pooled));
	/* A wider journal may have replaced this one. If that cannot serve either, the watch has to find the deadlines. */
	for (bool may_share = true; c->expiries.journal != NULL && !expiries_advance(&c->expiries, &position);
		 may_share = false)
		KV_TRY(open_watch(c, may_share));
	if (c->expiries.journal == NULL)
		watch_catch_up(c->watch);
	else if (position != 0)
		watch_catch_up_to(c->watch, position);
	else
		return watch_park(&k->client, c->watch, 0);
	KV_TRY(watch_read(&k->client, c->watch, put_in_order, c, page));
	return expiries_read(&c->expiries, page->cursor, false, put_expiry, c);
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

/* Completes the answer in c->answer, or parks the client until there is an event. */
static Status
gather_events(RespClient *k, RespChanges *c)
{
	/* This is checked before the page is read, which then has the last changes of keys that have left. */
	bool has = has_keys();
	FeedPage page = { 0 };
	uint8_t skip[sizeof c->skip];
	bool is_partial;

	if (!replstate_may_lead())
		return replstate_not_leader();
	KV_TRY(read_page(k, c, &page));
	is_partial = page.fragment && (c->scope.wants & WANTS_PARTS) != 0 && c->answer.len >= PART_BYTES;
	if (!page.fragment && may_cache_unreadable_keys(k, c))
		KV_TRY(scope_put_event(&c->answer, &(Event){ .kind = EVENT_RANGE }, false));
	if ((page.fragment && !is_partial) ||
		(c->answer.len == CHANGES_HEAD && (has || !c->had_keys) && clock_mono_ns() < c->until_ns))
		return watch_park(&k->client, c->watch, c->until_ns);
	/* A leader that has not reached the change yet leaves the asker where it was. */
	c->skip = is_partial ? c->events_of_change : page.cursor == c->cursor ? c->skip : 0;
	c->skip_left = c->skip != 0 ? c->skip_left : 0;
	c->cursor = page.cursor;
	c->had_keys = has || page.more;
	put_u64(c->answer.data, page.cursor);
	c->answer.data[CHANGES_HEAD - 1] =
		(uint8_t) ((page.more ? CHANGES_MORE : 0) | (c->had_keys ? 0 : CHANGES_NO_KEYS) |
				   (c->skip != 0 ? CHANGES_PARTIAL : 0));
	put_u64(skip, c->skip);
	return c->skip != 0 ? buf_append(&c->answer, skip, sizeof skip) : ST_OK;
}

/* The RespHandler that answers KVD CHANGES, and is called again after the client has parked. */
static Status
answer_changes(RespClient *k, const RespRequest *unused)
{
	static const uint8_t lost[CHANGES_HEAD] = { [CHANGES_HEAD - 1] = CHANGES_LOST };
	Status st = gather_events(k, k->changes);

	(void) unused;
	if (st == ST_PARKED)
		return ST_PARKED;
	if (st == ST_OK) {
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
	int64_t cursor, wait_ms, skip = 0;
	ScopeChannels channels;
	Scope scope;

	if (!k->router.from_node || r->n > 7 || (r->n > 6 && (!integer_parse(r->arg[6], &skip) || skip < 0)) ||
		!scope_read_channels(r->n > 5 ? r->arg[5] : slice_str(""), &channels) ||
		!scope_read(r->arg[2], &scope) || !integer_parse(r->arg[3], &cursor) || cursor < 0 ||
		!integer_parse(r->arg[4], &wait_ms) || wait_ms < 0 || wait_ms > WAIT_MAX_MS)
		return resp_error(k, "ERR only nodes send this command, with a scope, a cursor and a timeout");
	if (k->changes != NULL &&
		(k->changes->cursor != (uint64_t) cursor || k->changes->skip != (uint64_t) skip ||
		 memcmp(&k->changes->scope, &scope, sizeof scope) != 0 ||
		 !scope_same_channels(&k->changes->channels, &channels)))
		resp_changes_end(k);
	if (k->changes == NULL) {
		k->changes = malloc(sizeof *k->changes);
		if (k->changes == NULL)
			return status_fail(ST_OUT_OF_MEMORY, "no memory for a subscription");
		*k->changes = (RespChanges){ .scope = scope,
									 .channels = channels,
									 .cursor = (uint64_t) cursor,
									 .skip = (uint64_t) skip,
									 .had_keys = true };
	}
	k->changes->until_ns = clock_mono_ns() + (uint64_t) wait_ms * MS_NS;
	KV_TRY(buf_set(&k->changes->answer, slice_of(head, sizeof head)));
	return resp_continue_with(k, r, answer_changes);
}

const RespCommand resp_changes_commands[] = {
	{ "kvd|changes", cmd_changes, -5, RESP_ALONE | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH,
	  "cluster", "scope cursor timeout [channels [skip]]",
	  "Returns this shard's events for the subscribers of another shard, or of a gateway." },
	{ 0 },
};
