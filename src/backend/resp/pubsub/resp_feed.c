/*
 * resp_feed.c - delivers messages, keyspace notifications and invalidations to a Redis connection. Runs in a backend.
 *
 * Writes and published messages reach every node in the Raft log. So writers send nothing to subscribers: each
 * connection has a reader of its node's log, its *watch*, for the channels and keys that it wants (resp_feed.h). Events
 * of other shards are fetched separately (resp_remote.h).
 *
 * A watch can miss events, for example if it falls behind the history that is kept. Pub/sub has no way to report a gap,
 * so a subscriber's connection is then closed. A client that only caches keys (CLIENT TRACKING) is told to invalidate
 * everything, and continues.
 */
#include "resp_feed.h"

#include <stdlib.h>

#include "backend/sleep.h"
#include "backend/watch.h"
#include "cluster/resp_shards.h"
#include "common/config.h"
#include "common/kv_assert.h"
#include "ipc/childsig.h"
#include "port/clock.h"
#include "resp_announce.h"
#include "resp_answer.h"
#include "resp_listeners.h"
#include "resp_monitor.h"
#include "resp_outage.h"
#include "resp_source.h"
#include "resp_subscribe.h"
#include "resp_tracking.h"
#include "storage/kvstore.h"

#define CATCH_UP_MS 1000
#define BACKLOG_BYTES (TXN_ANSWERS_MAX / 4)
#define LOOK_NS (1000 * MS_NS)
#define RARE_LOOK_NS (10 * LOOK_NS)

struct RespFeed {
	/* True if the source has the client's ranges. After a failure, the feed has to be opened again at `cursor`. */
	bool is_open;
	/* The reader of the log, or NULL if the feed is closed or its source is polled. */
	Watch *watch;
	/* All changes below this cursor have been delivered. */
	uint64_t cursor;
	/* True if a part of the change at `cursor` has been delivered, too. */
	bool fragment;
	/* True if the watch was opened for tracking. Its options follow from this and from `classes`. */
	bool tracks;
	int64_t classes;
	/* True if the watch has ranges or options that are no longer needed. */
	bool outdated;
	/* True if this node has no leader, and the client's keys have been invalidated for that. */
	bool cut_off;
	/*
	 * While a command is parked in resp_feed_catch_up(): its deadline, and the cursor that it reads up to. Otherwise 0.
	 */
	uint64_t gives_up_ns, catches_up_to;
	/* True while that command has read all that it has to, and waits only for the backlog (resp_deliver.h). */
	bool has_caught_up;
};

static bool
hears_of_keys(const RespClient *k)
{
	return k->subscriptions != NULL && k->subscriptions->hears_of_keys;
}

/* Returns the setting notify_keyspace_events, or 0 if it gives this client no notification. */
static int64_t
classes_wanted(const RespClient *k)
{
	int64_t classes = config.notify_keyspace_events;

	return (classes & (NOTIFY_KEYSPACE | NOTIFY_KEYEVENT)) != 0 && hears_of_keys(k) ? classes : 0;
}

static unsigned
flags_of(const struct RespFeed *f)
{
	return FEED_KEYS_ONLY | (f->tracks || (f->classes & NOTIFY_EXPIRED) != 0 ? 0U : FEED_NO_EXPIRY) |
		   ((f->classes & NOTIFY_NEW) != 0 ? FEED_PREVIOUS : 0U) |
		   (!f->tracks && (f->classes & NOTIFY_GENERIC) != 0 ? FEED_EXPAND : FEED_NEVER_EXPAND);
}

static void
close_watch(struct RespFeed *f)
{
	watch_close(f->watch);
	f->watch = NULL;
	f->is_open = false;
}

/* Open the watch, or open it again if it has other options than are needed now. */
static Status
renew_watch(RespClient *k)
{
	struct RespFeed *f = k->feed;
	WatchOptions o = {
		.cursor = f->cursor, .shards = WATCH_OWN, .permissions = WATCH_UNCHECKED, .future = true
	};
	Status st;

	f->outdated |= f->tracks != (k->tracking != NULL) || f->classes != classes_wanted(k);
	if (f->is_open && (f->fragment || !f->outdated))
		return ST_OK;
	close_watch(f);
	f->outdated = false;
	f->tracks = k->tracking != NULL;
	f->classes = classes_wanted(k);
	o.flags = flags_of(f);
	st = change_source()->open(&o, &f->watch);
	if (st == ST_OK)
		st = resp_subscriptions_watch(k);
	if (st == ST_OK)
		st = resp_tracking_watch(k);
	if (st != ST_OK)
		close_watch(f);
	f->is_open = st == ST_OK;
	return st;
}

Status
resp_feed_open(RespClient *k, bool even_cut_off)
{
	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (!even_cut_off)
		KV_TRY(client_check_leader());
	KV_TRY(change_source()->require());
	if (k->feed == NULL) {
		k->feed = calloc(1, sizeof *k->feed);
		if (k->feed == NULL)
			return status_fail(ST_OUT_OF_MEMORY, "no memory for a subscription");
		k->feed->cursor = change_source()->cursor_of_now();
	}
	return renew_watch(k);
}

Status
resp_feed_refuse(RespClient *k, Status st)
{
	k->router.final = true;
	if (st == ST_TIMEOUT)
		return resp_error(k, "CLUSTERDOWN %s", status_detail());
	/*
	 * NOT_LEADER is reported as it is, because resp_refuse()
	 * would turn it into READONLY.
	 */
	return st == ST_NOT_LEADER && !resp_outage_closes(k, st) ? resp_put_error(&k->client.out, st, "")
															 : resp_refuse(k, st);
}

Status
resp_feed_add(void *client, const FeedRange *range)
{
	const struct RespFeed *f = ((RespClient *) client)->feed;

	return f->watch != NULL ? watch_add(f->watch, range) : ST_OK;
}

Status
resp_feed_remove(void *client, const FeedRange *range)
{
	const struct RespFeed *f = ((RespClient *) client)->feed;

	if (f != NULL && f->watch != NULL)
		watch_remove(f->watch, range);
	return ST_OK;
}

void
resp_feed_outdate(RespClient *k)
{
	if (k->feed != NULL)
		k->feed->outdated = true;
}

int64_t
resp_feed_classes(const RespClient *k)
{
	KV_DEBUG_ASSERT(k->feed != NULL);
	return k->feed->classes;
}

/*
 * Returns when to check the client even if nothing wakes it, because its login may expire and settings may change. All
 * clients get the same times, so that a pool backend wakes rarely.
 */
static uint64_t
next_due_ns(const RespClient *k)
{
	uint64_t until_ms = my_client->permissions.until_ms, every_ns = RARE_LOOK_NS;

	if ((k->subscriptions != NULL && remote_polls(&k->subscriptions->remote)) ||
		(k->tracking != NULL && remote_polls(&k->tracking->remote)))
		every_ns = REMOTE_POLL_NS;
	else if (resp_subscribed_to_sentinel(k) || (k->feed != NULL && !k->feed->is_open))
		every_ns = CLIENT_DUE_MS * MS_NS;
	else if (k->feed == NULL)
		return WAIT_FOREVER;
	else if (!k->client.pooled || hears_of_keys(k) || k->tracking != NULL ||
			 (until_ms != 0 && until_ms < clock_wall_ms() + RARE_LOOK_NS / MS_NS))
		every_ns = LOOK_NS;
	return (clock_mono_ns() / every_ns + 1) * every_ns;
}

void
resp_feed_settle(RespClient *k)
{
	if (k->feed != NULL && k->tracking == NULL && !resp_subscribed_to_log(k)) {
		close_watch(k->feed);
		free(k->feed);
		k->feed = NULL;
	}
	k->client.subscribed = k->subscriptions != NULL || k->tracking != NULL || k->monitors ||
						   (k->listeners != NULL && !k->client.linked);
	k->entered = false;
	resp_feed_hurry(k);
}

void
resp_feed_end(RespClient *k)
{
	k->monitors = false;
	resp_listeners_end(k);
	resp_changes_end(k);
	resp_tracking_end(k);
	resp_unsubscribe_all(k);
	resp_feed_settle(k);
}

/* ---- reading */

/* An EventVisit that passes an event to the client's tracking and subscriptions. */
static Status
take_event(void *arg, const Event *e)
{
	RespClient *k = arg;

	if (k->tracking != NULL && e->kind != EVENT_MESSAGE)
		resp_tracking_event(k, e);
	return resp_subscribed_to_log(k) ? resp_subscriptions_event(k, e) : ST_OK;
}

/* Delivers a part of the backlog in place of the next page, and sets *more as read_page() does. */
static Status
continue_backlog(RespClient *k, uint64_t until, bool *more)
{
	KV_TRY(resp_backlog_deliver(k));
	*more = resp_backlog_bytes(k) > 0 || k->feed->fragment || k->feed->cursor < until;
	resp_feed_hurry(k);
	return ST_OK;
}

/*
 * Reads one page of the watch, and appends its messages. *more is set if there is more below the cursor `until`. A
 * failure of the watch closes it.
 */
static Status
read_page(RespClient *k, uint64_t until, bool *more)
{
	struct RespFeed *f = k->feed;
	size_t out_start = k->client.out.len;
	FeedPage page = { .cursor = f->cursor };
	Status st;

	if (resp_backlog_bytes(k) > 0)
		return continue_backlog(k, until, more);
	st = renew_watch(k);
	if (st == ST_OK)
		st = change_source()->read(&k->client, f->watch, take_event, k, &page);
	if (st != ST_OK) {
		k->client.out.len = out_start;
		resp_backlog_drop(k);
		close_watch(f);
		return st;
	}
	f->cursor = page.cursor;
	f->fragment = page.fragment;
	f->cut_off = false;
	*more = (page.more && (page.fragment || page.cursor < until)) || resp_backlog_bytes(k) > 0;
	if (page.more)
		resp_feed_hurry(k);
	return resp_tracking_flush(k);
}

/* Parks the client until the log is applied up to `position`. Returns TIMEOUT after CATCH_UP_MS. */
static Status
await_position(RespClient *k, Lsn position)
{
	struct RespFeed *f = k->feed;

	if (!change_source()->is_behind(position))
		return ST_OK;
	if (f->gives_up_ns == 0)
		f->gives_up_ns = clock_mono_ns() + CATCH_UP_MS * MS_NS;
	if (clock_mono_ns() >= f->gives_up_ns)
		return ST_TIMEOUT;
	return client_park(&k->client,
					   (Park){ .on = PARK_LOG, .position = position, .until_ns = f->gives_up_ns });
}

/* Reads the watch up to the present. If the command yields, the messages so far stay in the output. */
static Status
read_pages(RespClient *k)
{
	struct RespFeed *f = k->feed;
	bool more = true;

	if (f->catches_up_to == 0)
		f->catches_up_to = change_source()->cursor_of_now();
	resp_tracking_prepare(k);
	KV_TRY(renew_watch(k));
	if (f->watch != NULL)
		watch_catch_up(f->watch);
	while (more) {
		KV_TRY(read_page(k, f->catches_up_to, &more));
		k->answered = k->client.out.len;
		if (more && (k->answered >= OUT_FLUSH_BYTES || client_should_yield(&k->client)))
			return client_yield(&k->client);
	}
	return ST_OK;
}

static Status
catch_up(RespClient *k)
{
	KV_TRY(read_pages(k));
	if (k->subscriptions == NULL)
		return ST_OK;
	KV_TRY(remote_await(&k->subscriptions->remote));
	return resp_subscriptions_put_remote(k);
}

/* Lets the command yield until the backlog is delivered. The messages so far stay in the output. */
static Status
finish_backlog(RespClient *k)
{
	if (resp_backlog_bytes(k) == 0)
		return ST_OK;
	KV_TRY(resp_backlog_deliver(k));
	k->answered = k->client.out.len;
	k->feed->has_caught_up = resp_backlog_bytes(k) > 0;
	return k->feed->has_caught_up ? client_yield(&k->client) : ST_OK;
}

Status
resp_feed_catch_up(RespClient *k, Lsn position)
{
	Status st = ST_OK;

	KV_DEBUG_ASSERT(k->txn == NULL);
	if (k->feed == NULL)
		return ST_OK;
	KV_TRY(resp_commit(k));
	KV_TRY(resp_tracking_learn_writes(k));
	if (!k->feed->has_caught_up) {
		st = await_position(k, position);
		if (st == ST_OK)
			st = catch_up(k);
		if (st == ST_PARKED)
			return ST_PARKED;
	}
	k->feed->gives_up_ns = k->feed->catches_up_to = 0;
	k->feed->has_caught_up = false;
	KV_TRY(finish_backlog(k));
	return st == ST_OK ? resp_tracking_put_mail(k) : ST_OK;
}

Status
resp_feed_put_invalidations(RespClient *k, Lsn position)
{
	Status st = await_position(k, position);

	if (st == ST_OK)
		st = read_pages(k);
	if (st == ST_PARKED)
		return ST_PARKED;
	k->feed->gives_up_ns = k->feed->catches_up_to = 0;
	if (st != ST_OK) {
		/* resp_feed_put_due() will meet a failure of the watch again, and deal with it. */
		resp_feed_hurry(k);
		resp_tracking_lose(k);
		KV_TRY(resp_tracking_flush(k));
	}
	return resp_tracking_put_mail(k);
}

/*
 * Sends the messages for all that is applied now. The socket is the flow control. *more is set if a pooled client has
 * to continue later.
 */
static Status
read_applied(RespClient *k, bool *more)
{
	uint64_t until = change_source()->cursor_of_now();

	/* No command is under way, so nothing waits for the feed to catch up. */
	k->feed->gives_up_ns = k->feed->catches_up_to = 0;
	k->feed->has_caught_up = false;
	resp_tracking_prepare(k);
	do {
		KV_TRY(read_page(k, until, more));
		if (*more)
			KV_TRY(client_send(&k->client));
	} while (*more && !child_stop && !client_should_yield(&k->client));
	return ST_OK;
}

static Status
close_with(RespClient *k, Status st)
{
	if (st == ST_SNAPSHOT_GONE)
		(void) status_fail(
			st, "this subscriber has fallen behind the history that is kept, and has missed messages");
	if (st != ST_CLOSED && !resp_outage_closes(k, st))
		KV_TRY(resp_put_error(&k->client.out, st, status_detail()));
	return ST_CLOSED;
}

static bool
is_behind(void)
{
	ReplView v;

	replstate_view(&v);
	return replview_is_behind(&v);
}

/* Handles the failure `st` of the watch. The connection is closed unless this returns OK. */
static Status
recover_watch(RespClient *k, Status st)
{
	struct RespFeed *f = k->feed;
	bool waits = st == ST_NOT_LEADER || st == ST_STARTING;
	/* A client of Sentinel stays connected, to hear of the next leader. It misses nothing, because its cursor stays. */
	bool stays = resp_subscribed_to_log(k) ? waits && !f->fragment && resp_subscribed_to_sentinel(k)
										   : waits || st == ST_SNAPSHOT_GONE;

	/* A node that is behind still forwards reads, and could not invalidate what the client would cache of them. */
	if (stays && k->tracking != NULL && is_behind()) {
		resp_tracking_lose(k);
		KV_TRY(resp_tracking_flush(k));
		stays = false;
	}
	if (!stays)
		return close_with(k, st);
	close_watch(f);
	if (st == ST_SNAPSHOT_GONE) {
		f->cursor = change_source()->cursor_of_now();
		f->fragment = false;
	}
	if (!f->cut_off)
		resp_tracking_lose(k);
	f->cut_off = waits;
	return resp_tracking_flush(k);
}

/*
 * Appends the messages of other shards, including those before a gap. The connection is closed unless this returns OK.
 */
static Status
put_remote(RespClient *k)
{
	Remote *remote = &k->subscriptions->remote;
	Status st = ST_OK;

	/* Beside a large backlog, events stay in the inbox, which has a limit of its own. */
	if (resp_backlog_bytes(k) < BACKLOG_BYTES)
		st = resp_subscriptions_put_some_remote(k);
	if (st == ST_OK && (resp_backlog_bytes(k) > 0 || remote->inbox.bytes > 0) && remote->has_gap)
		return ST_OK;
	if (st == ST_OK)
		st = resp_check_gets_messages();
	if (st != ST_OK)
		return close_with(k, st);
	st = remote_look(remote);
	if (st == ST_OK)
		return ST_OK;
	KV_TRY(resp_feed_refuse(k, st));
	return ST_CLOSED;
}

/* A subscriber of a gateway first gets the messages that came before the end of its login, in put_remote(). */
static Status
check_login(const RespClient *k)
{
	KV_TRY(permissions_login_valid());
	return k->tracking != NULL ? remote_check_login(&k->tracking->remote) : ST_OK;
}

Status
resp_feed_put_due(Client *c)
{
	RespClient *k = resp_client(c);
	bool more = false;
	Status st;

	c->due_ns = WAIT_FOREVER;
	if (k->feed != NULL) {
		st = check_login(k);
		if (st == ST_OK)
			st = read_applied(k, &more);
		/* A shard that has just started may not be read yet. There is no request to park, so look again later. */
		if (st == ST_PARKED) {
			client_unpark(c);
			c->due_ns = clock_mono_ns() + CLIENT_DUE_MS * MS_NS;
		} else if (st != ST_OK) {
			KV_TRY(recover_watch(k, st));
		}
	}
	if (resp_subscribed_to_log(k))
		KV_TRY(put_remote(k));
	if (k->subscriptions != NULL && !more && resp_backlog_bytes(k) == 0)
		KV_TRY(resp_subscriptions_put_due(k));
	KV_TRY(resp_tracking_put_mail(k));
	if (c->due_ns == WAIT_FOREVER)
		c->due_ns = next_due_ns(k);
	return k->monitors ? resp_monitor_put_due(k) : ST_OK;
}
