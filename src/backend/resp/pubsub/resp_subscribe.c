/*
 * resp_subscribe.c - the subscriptions of a connection: what they watch, and the messages that they get. A backend.
 *
 * Messages come from the log, so each channel or pattern becomes ranges for the connection's reader of the log, its
 * *watch* (resp_feed.h).
 *
 * Permissions are checked twice. A subscription is refused if the client may not read its channels. And each message is
 * checked when it is sent, because grants change, and because a notification needs the permission for its key.
 */
#include "resp_subscribe.h"

#include <stdlib.h>

#include "backend/work.h"
#include "common/config.h"
#include "common/kv_assert.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "resp_events.h"
#include "resp_feed.h"
#include "resp_source.h"
#include "syntax/resp_match.h"
#include "storage/history.h"

/* The longest pattern. Each publisher matches each pattern, at a cost that grows with both lengths. */
#define PATTERN_MAX 1024
/* may_want_event() gives a client's patterns WORK_LOOK_UP steps together, and this many more for each. */
#define GLANCE_STEPS 128

/* ---- permissions */

/* A FeedRangeVisit that checks the permission to read a range of channels. */
static Status
may_read_range(void *arg, const FeedRange *r)
{
	(void) arg;
	if (r->single)
		return permissions_channel(r->start, PERM_READ);
	return permissions_channel_range(
		&(KeyRange){ .start = r->start, .end = r->end, .unbounded = r->unbounded });
}

/* The same for a range of channels whose messages are checked by their keys. */
static Status
may_hear_range(void *, const FeedRange *r)
{
	if (r->single)
		return permissions_notification(r->start);
	return permissions_notification_range(
		&(KeyRange){ .start = r->start, .end = r->end, .unbounded = r->unbounded });
}

/* Finds the prefix of all channels that a subscription matches. *whole is set if it matches only that one channel. */
static Status
prefix_of(SubscriptionKind kind, Slice name, Buf *prefix, bool *whole)
{
	*whole = true;
	return kind == TO_PATTERN ? resp_match_prefix(name, prefix, whole) : buf_set(prefix, name);
}

/*
 * Returns true for the channels of keyspace notifications and invalidations. Only grants for channels restrict these,
 * since each of their messages is checked by its key.
 */
static bool
is_about_keys(SubscriptionKind kind, Slice prefix)
{
	return kind != TO_SHARD_CHANNEL && (slice_has_prefix(prefix, slice_str(NOTIFY_PREFIX)) ||
										slice_eq(prefix, slice_str(RESP_INVALIDATE_CHANNEL)));
}

static bool
is_sentinel(SubscriptionKind kind, Slice name)
{
	return kind != TO_SHARD_CHANNEL && resp_events_have(name, kind == TO_PATTERN);
}

Status
resp_may_subscribe(SubscriptionKind kind, Slice name, bool as_sentinel)
{
	Buf prefix = { 0 };
	bool whole;
	Status st;

	KV_DEBUG_ASSERT(permissions_were_refreshed());
	if (kind == TO_PATTERN && name.len > PATTERN_MAX)
		return status_fail(ST_KEY_TOO_LARGE, "a pattern has at most %d bytes", PATTERN_MAX);
	if (name.len > op_key_max())
		return status_fail(ST_KEY_TOO_LARGE, "a channel has at most %zu bytes", op_key_max());
	if (as_sentinel && is_sentinel(kind, name))
		return ST_OK;
	st = prefix_of(kind, name, &prefix, &whole);
	if (st == ST_OK)
		st = resp_visit_prefix(CHANNEL_PLAIN, slice_buf(&prefix), whole,
							   is_about_keys(kind, slice_buf(&prefix)) ? may_hear_range : may_read_range,
							   NULL);
	buf_free(&prefix);
	return st;
}

bool
resp_may_read_event(const Event *e)
{
	if (e->space == CHANNEL_PLAIN || e->space == CHANNEL_SHARD)
		return permissions_channel(e->key, PERM_READ) == ST_OK;
	return permissions_name(e->key, PERM_READ, "this") == ST_OK;
}

/* ---- ranges of the watch */

typedef struct RangeWalk {
	RespClient *client;
	uint64_t from, filter;
	FeedRangeVisit visit;
	/* The number of ranges that were visited, and the number after which further ranges are left out. */
	size_t done, limit;
} RangeWalk;

/* A FeedRangeVisit that gives a range the subscription's cursor and filter, and passes it to RangeWalk.visit. */
static Status
walk_range(void *arg, const FeedRange *range)
{
	RangeWalk *w = arg;
	FeedRange r = *range;

	if (w->done == w->limit)
		return ST_OK;
	r.from = w->from;
	if (r.space != CHANNEL_PLAIN && r.space != CHANNEL_SHARD && !r.single)
		r.filter = w->filter;
	KV_TRY(w->visit(w->client, &r));
	remote_add(&w->client->subscriptions->remote, &r);
	w->done++;
	return ST_OK;
}

/*
 * Visits the ranges that a subscription needs. A client that names notifications watches its keys even while they are
 * off. So it has seen all earlier writes when they are switched on, and reports none of them. The pattern * does not
 * pay that price.
 */
static Status
walk_ranges(RangeWalk *w, SubscriptionKind kind, Slice name)
{
	Buf prefix = { 0 };
	bool whole;
	Status st = prefix_of(kind, name, &prefix, &whole);
	Slice p = slice_buf(&prefix);

	w->client->subscriptions->hears_of_keys |=
		is_about_keys(kind, p) || (!whole && slice_has_prefix(slice_str(NOTIFY_PREFIX), p));
	w->filter = st == ST_OK ? resp_keyspace_filter(name, p, whole) : 0;
	if (st == ST_OK)
		st = resp_visit_prefix(kind == TO_SHARD_CHANNEL ? CHANNEL_SHARD : CHANNEL_PLAIN, p, whole, walk_range,
							   w);
	if (st == ST_OK && kind != TO_SHARD_CHANNEL &&
		(is_about_keys(kind, p) || resp_feed_classes(w->client) != 0))
		st = resp_keyspace_ranges(p, whole, walk_range, w);
	buf_free(&prefix);
	return st;
}

/* Adds all ranges of a subscription to the watch, or none if that fails. */
static Status
watch_subscription(RespClient *k, SubscriptionKind kind, Slice name, uint64_t from)
{
	RangeWalk add = { .client = k, .from = from, .visit = resp_feed_add, .limit = SIZE_MAX };
	Status st = walk_ranges(&add, kind, name);

	if (st != ST_OK)
		KV_TRY(walk_ranges(&(RangeWalk){ .client = k, .visit = resp_feed_remove, .limit = add.done }, kind,
						   name));
	return st;
}

Status
resp_subscriptions_watch(RespClient *k)
{
	for (SubscriptionKind kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		for (size_t i = 0; i < resp_subscriptions(k, kind); i++) {
			const Subscription *s = key_table_at(&k->subscriptions->of[kind], i);

			if (s->from != 0)
				KV_TRY(watch_subscription(k, kind, s->name, s->from));
		}
	return ST_OK;
}

/* ---- subscribing and unsubscribing */

/* Allocates empty tables of subscriptions. Returns NULL if memory is short. */
static struct RespSubscriptions *
new_subscriptions(void)
{
	struct RespSubscriptions *all = calloc(1, sizeof *all);

	for (int kind = 0; all != NULL && kind < SUBSCRIPTION_KINDS; kind++)
		all->of[kind].entry_size = sizeof(Subscription);
	return all;
}

/* Tells whether a subscription may match an event (Remote.may_want()). A costly match is left to the delivery. */
static bool
may_want_event(const RespClient *k, const Event *e)
{
	const KeyTable *of = k->subscriptions->of;
	int64_t steps = (int64_t) (WORK_LOOK_UP + GLANCE_STEPS * of[TO_PATTERN].n);

	if (e->space == CHANNEL_SHARD)
		return key_table_find(&of[TO_SHARD_CHANNEL], e->key) != NULL;
	if (e->space != CHANNEL_PLAIN || key_table_find(&of[TO_CHANNEL], e->key) != NULL)
		return true;
	for (size_t i = 0; i < of[TO_PATTERN].n; i++) {
		const Subscription *s = key_table_at(&of[TO_PATTERN], i);

		if (resp_match_within(s->name, e->key, &steps) || steps < 0)
			return true;
	}
	return false;
}

static Status
join_log(RespClient *k, SubscriptionKind kind, Subscription *s, uint64_t from)
{
	Status st;

	KV_TRY(resp_channels_join(kind, s->name, &s->member));
	st = watch_subscription(k, kind, s->name, from);
	if (st != ST_OK) {
		resp_channels_leave(s->member);
		s->member = 0;
	}
	return st;
}

Status
resp_subscribe(RespClient *k, SubscriptionKind kind, Slice name, uint64_t from)
{
	struct RespSubscriptions *all;
	Subscription *s;
	Status st;

	KV_DEBUG_ASSERT(from == 0 || k->feed != NULL);
	if (k->subscriptions == NULL)
		k->subscriptions = new_subscriptions();
	all = k->subscriptions;
	if (all == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a subscription");
	all->remote.client = k;
	all->remote.may_want = may_want_event;
	if (key_table_find(&all->of[kind], name) != NULL)
		return ST_OK;
	if (is_sentinel(kind, name) && all->reported == NULL &&
		(all->reported = malloc(sizeof *all->reported)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a subscription");
	s = key_table_entry(&all->of[kind], name);
	if (s == NULL)
		return ST_OUT_OF_MEMORY;
	st = from != 0 ? join_log(k, kind, s, from) : ST_OK;
	if (st != ST_OK) {
		key_table_remove(&all->of[kind], s);
		return st;
	}
	s->from = from;
	s->sentinel = is_sentinel(kind, name);
	all->to_log += from != 0;
	if (s->sentinel && all->to_sentinel++ == 0)
		resp_endpoints(&k->client, all->reported);
	return ST_OK;
}

Status
resp_unsubscribe(RespClient *k, SubscriptionKind kind, Slice name)
{
	struct RespSubscriptions *all = k->subscriptions;
	Subscription *s = all != NULL ? key_table_find(&all->of[kind], name) : NULL;

	if (s == NULL)
		return ST_OK;
	if (s->from != 0) {
		KV_TRY(walk_ranges(&(RangeWalk){ .client = k, .visit = resp_feed_remove, .limit = SIZE_MAX }, kind,
						   name));
		resp_channels_leave(s->member);
		resp_announce_drop(k, kind, s);
		all->to_log--;
	}
	all->to_sentinel -= s->sentinel;
	key_table_remove(&all->of[kind], s);
	return ST_OK;
}

void
resp_unsubscribe_all(RespClient *k)
{
	struct RespSubscriptions *all = k->subscriptions;

	if (all == NULL)
		return;
	resp_announce_end(k);
	for (int kind = 0; kind < SUBSCRIPTION_KINDS; kind++) {
		for (size_t i = 0; i < all->of[kind].n; i++)
			resp_channels_leave(((const Subscription *) key_table_at(&all->of[kind], i))->member);
		key_table_free(&all->of[kind]);
	}
	remote_end(&all->remote);
	resp_backlog_drop(k);
	free(all->reported);
	buf_free(&all->channel);
	free(all);
	k->subscriptions = NULL;
}

void
resp_subscriptions_settle(RespClient *k)
{
	if (!resp_subscribed_to_log(k))
		resp_backlog_drop(k);
	if (!resp_subscribed_to_log(k) && !resp_subscribed_to_sentinel(k))
		resp_unsubscribe_all(k);
	resp_feed_settle(k);
}

Status
resp_confirm(RespClient *k, const char *command, const Slice *name, size_t count)
{
	KV_TRY(resp_push(k, 3));
	KV_TRY(resp_text(k, command));
	KV_TRY(name != NULL ? resp_bulk(k, *name) : resp_null(k));
	return resp_int(k, (int64_t) count);
}

/* ---- messages */

typedef struct Delivery {
	RespClient *client;
	uint64_t revision;
} Delivery;

/* A KeyspaceEmit that delivers a notification. */
static Status
deliver_notification(void *arg, Slice channel, Slice message)
{
	const Delivery *d = arg;

	if (permissions_notification(channel) != ST_OK)
		return ST_OK;
	return resp_deliver(d->client, d->revision, channel, message);
}

Status
resp_subscriptions_event(RespClient *k, const Event *e)
{
	struct RespSubscriptions *all = k->subscriptions;
	Delivery d = { k, e->revision };

	if (!resp_may_read_event(e))
		return ST_OK;
	if (e->space == CHANNEL_PLAIN)
		return resp_deliver(k, e->revision, e->key, e->entry.value);
	if (e->space == CHANNEL_SHARD)
		return resp_deliver_to_shard_channel(k, e->revision, e->key, e->entry.value);
	return resp_keyspace_notify(e, resp_feed_classes(k), &all->channel, deliver_notification, &d);
}

/* An EventVisit that appends the messages for an event of another shard. */
static Status
take_remote_event(void *client, const Event *e)
{
	return resp_subscribed_to_log(client) ? resp_subscriptions_event(client, e) : ST_OK;
}

Status
resp_subscriptions_put_remote(RespClient *k)
{
	return remote_deliver(&k->subscriptions->remote, take_remote_event, k);
}

Status
resp_subscriptions_put_some_remote(RespClient *k)
{
	return remote_deliver_some(&k->subscriptions->remote, take_remote_event, k);
}

/* A RespEventEmit that delivers a message of Sentinel. */
static Status
deliver_sentinel(void *arg, const char *channel, const char *message)
{
	return resp_deliver(arg, 0, slice_str(channel), slice_str(message));
}

static Status
put_sentinel_messages(RespClient *k)
{
	RespEndpoints *reported = k->subscriptions->reported, now;

	login_listens();
	resp_endpoints(&k->client, &now);
	/* Without a known leader, clients could only be told that there is no master. */
	if (now.leader.port == 0)
		return ST_OK;
	KV_TRY(resp_events_between(reported, &now, config.sentinel_master_name, deliver_sentinel, k));
	*reported = now;
	return ST_OK;
}

/*
 * Lets patterns get messages from the log once they can, if they were subscribed before the login or before history
 * began.
 */
static void
connect_patterns(RespClient *k)
{
	struct RespSubscriptions *all = k->subscriptions;

	for (size_t i = 0; i < all->of[TO_PATTERN].n; i++) {
		Subscription *s = key_table_at(&all->of[TO_PATTERN], i);
		uint64_t from;

		if (s->from != 0 || !change_source()->has_begun() || permissions_login_valid() != ST_OK ||
			resp_feed_open(k, true) != ST_OK)
			continue;
		from = change_source()->cursor_of_now();
		if (join_log(k, TO_PATTERN, s, from) != ST_OK)
			return;
		s->from = from;
		all->to_log++;
		resp_announce_end(k);
	}
}

/* Unsubscribes the shard channels whose slots have moved away, so that the client subscribes at the new shard. */
static Status
leave_moved_channels(RespClient *k)
{
	const KeyTable *t = &k->subscriptions->of[TO_SHARD_CHANNEL];
	size_t before = t->n;

	for (size_t i = t->n; i-- > 0;) {
		Slice name = ((const Subscription *) key_table_at(t, i))->name;
		Status st = op_check_keys(&name, 1, 1, 0);

		/*
		 * A shard that has just started does not know its slots yet. There is no request to park, so look again later.
		 */
		if (st == ST_PARKED) {
			client_unpark(&k->client);
			k->subscriptions->shard_table = 0;
			k->client.due_ns = 0;
			break;
		}
		if (st != ST_WRONG_SHARD)
			continue;
		KV_TRY(resp_confirm(k, "sunsubscribe", &name, t->n - 1));
		KV_TRY(resp_unsubscribe(k, TO_SHARD_CHANNEL, name));
	}
	if (t->n < before) {
		resp_announce_end(k);
		resp_subscriptions_settle(k);
	}
	return ST_OK;
}

Status
resp_subscriptions_put_due(RespClient *k)
{
	struct RespSubscriptions *all = k->subscriptions;

	if (all->to_sentinel > 0) {
		KV_TRY(put_sentinel_messages(k));
		connect_patterns(k);
	}
	if (all->to_log > 0)
		KV_TRY(resp_announce_check(k));
	if (all->shard_table == shard_number() || remote_covers(&all->remote))
		return ST_OK;
	all->shard_table = shard_number();
	return leave_moved_channels(k);
}
