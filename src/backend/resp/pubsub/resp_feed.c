/*
 * resp_feed.c - the watch of a Redis connection, and what becomes of the connection when it fails. A backend.
 *
 * A subscriber cannot be told of a gap, so its connection is closed. A client that only tracks keys is told to
 * invalidate everything, and goes on.
 */
#include "resp_feed.h"

#include <stdlib.h>

#include "backend/sleep.h"
#include "backend/watch.h"
#include "common/config.h"
#include "ipc/childsig.h"
#include "port/clock.h"
#include "resp_announce.h"
#include "resp_answer.h"
#include "resp_monitor.h"
#include "resp_subscribe.h"
#include "resp_tracking.h"
#include "storage/history.h"

#define CATCH_UP_MS 1000
#define CATCH_UP_BYTES ((size_t) 16 << 20)

struct RespFeed {
	Watch *watch;    /* NULL: it has failed, and is opened again at `cursor` */
	uint64_t cursor; /* all changes below it are delivered */
	bool fragment;   /* and so is a part of the next one */
	bool tracks;     /* the options of the watch follow from this and from `classes` */
	int64_t classes;
	bool outdated; /* it has ranges that nobody needs */
	bool cut_off;  /* this node has no leader, and the client's keys have been invalidated */
};

static uint64_t
cursor_of_now(void)
{
	return shard_version(kvstore_applied());
}

/* The setting, or 0 if it allows no notification. */
static int64_t
classes_wanted(void)
{
	int64_t classes = config.notify_keyspace_events;

	return (classes & (NOTIFY_KEYSPACE | NOTIFY_KEYEVENT)) != 0 ? classes : 0;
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
}

/* Open the watch, or open it again if it has other options than are needed now. */
static Status
renew_watch(RespClient *k)
{
	struct RespFeed *f = k->feed;
	WatchOptions o = { .cursor = f->cursor, .shards = WATCH_OWN, .rights = WATCH_UNCHECKED };
	Status st;

	f->outdated |= f->tracks != (k->tracking != NULL) || f->classes != classes_wanted();
	if (f->watch != NULL && (f->fragment || !f->outdated))
		return ST_OK;
	close_watch(f);
	f->outdated = false;
	f->tracks = k->tracking != NULL;
	f->classes = classes_wanted();
	o.flags = flags_of(f);
	st = watch_open(&o, &f->watch);
	if (st == ST_OK)
		st = resp_subscriptions_watch(k);
	if (st == ST_OK)
		st = resp_tracking_watch(k);
	if (st != ST_OK)
		close_watch(f);
	return st;
}

Status
resp_feed_open(RespClient *k, bool even_cut_off)
{
	if (!even_cut_off)
		KV_TRY(client_check_leader());
	KV_TRY(history_require());
	if (k->feed == NULL) {
		k->feed = calloc(1, sizeof *k->feed);
		if (k->feed == NULL)
			return status_fail(ST_OUT_OF_MEMORY, "no memory for a subscription");
		k->feed->cursor = cursor_of_now();
	}
	return renew_watch(k);
}

Status
resp_feed_refuse(RespClient *k, Status st)
{
	k->router.final = true;
	return st == ST_NOT_LEADER ? resp_put_error(&k->client.out, st, "")
							   : resp_refuse(k, st); /* not READONLY */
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
	return k->feed->classes;
}

/* Does the connection have to be looked at although nothing happens? */
static uint64_t
next_due_ns(const RespClient *k)
{
	if (resp_subscribed_to_sentinel(k) || (k->feed != NULL && k->feed->watch == NULL))
		return 0; /* every CLIENT_DUE_MS */
	return k->feed != NULL ? clock_mono_ns() + RESP_ANNOUNCE_CHECK_NS : WAIT_FOREVER;
}

void
resp_feed_settle(RespClient *k)
{
	if (k->feed != NULL && k->tracking == NULL && !resp_subscribed_to_log(k)) {
		close_watch(k->feed);
		free(k->feed);
		k->feed = NULL;
	}
	k->client.subscribed =
		k->subscriptions != NULL || k->tracking != NULL || k->counts_for_follower || k->monitors;
	k->entered = false;
	resp_feed_hurry(k);
}

void
resp_feed_end(RespClient *k)
{
	k->counts_for_follower = k->monitors = false;
	resp_tracking_end(k);
	resp_unsubscribe_all(k);
	resp_channels_end();
	resp_feed_settle(k);
}

/* ---- reading */

/* EventVisit */
static Status
take_event(void *arg, const Event *e)
{
	RespClient *k = arg;

	if (k->tracking != NULL && e->kind != EVENT_MESSAGE)
		resp_tracking_event(k, e);
	return resp_subscribed_to_log(k) ? resp_subscriptions_event(k, e) : ST_OK;
}

/* *more: there is more below `until`. A failure closes the watch. */
static Status
read_page(RespClient *k, uint64_t until, bool *more)
{
	struct RespFeed *f = k->feed;
	size_t mark = k->client.out.len;
	FeedPage page;
	Status st = renew_watch(k);

	if (st == ST_OK)
		st = watch_read(&k->client, f->watch, take_event, k, &page);
	if (st != ST_OK) {
		k->client.out.len = mark;
		close_watch(f);
		return st;
	}
	f->cursor = page.cursor;
	f->fragment = page.fragment;
	f->cut_off = false;
	*more = page.more && (page.fragment || page.cursor < until);
	if (page.more)
		resp_feed_hurry(k);
	return resp_tracking_flush(k);
}

Status
resp_feed_catch_up(RespClient *k, Lsn position)
{
	uint64_t until;
	bool more = true;
	Status st = ST_OK;

	if (k->feed == NULL)
		return ST_OK;
	if (position > kvstore_applied() && kvstore_wait_applied(position - 1, CATCH_UP_MS) != ST_OK)
		return ST_OK;
	until = cursor_of_now();
	resp_tracking_prepare(k);
	if (renew_watch(k) != ST_OK)
		return ST_OK;
	watch_catch_up(k->feed->watch);
	while (more && st == ST_OK && k->client.out.len < CATCH_UP_BYTES)
		st = read_page(k, until, &more);
	return st == ST_OK ? resp_tracking_put_mail(k) : ST_OK;
}

/* Requests wait until the backlog of this moment is sent. The socket is the flow control. */
static Status
read_applied(RespClient *k)
{
	uint64_t until = cursor_of_now();
	bool more = true;

	resp_tracking_prepare(k);
	while (more && !child_stop) {
		KV_TRY(read_page(k, until, &more));
		if (more)
			KV_TRY(client_send(&k->client));
	}
	return ST_OK;
}

static Status
close_with(RespClient *k, Status st)
{
	if (st == ST_SNAPSHOT_GONE)
		(void) status_fail(
			st, "this subscriber has fallen behind the history that is kept, and has missed messages");
	if (st != ST_CLOSED)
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

/* The watch has failed with `st`. Not OK closes the connection. */
static Status
recover(RespClient *k, Status st)
{
	struct RespFeed *f = k->feed;
	bool waits = st == ST_NOT_LEADER || st == ST_STARTING;
	/* A client of Sentinel is there to hear of the next leader. It misses nothing, because its cursor stays. */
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
		f->cursor = cursor_of_now();
		f->fragment = false;
	}
	if (!f->cut_off)
		resp_tracking_lose(k);
	f->cut_off = waits;
	return resp_tracking_flush(k);
}

Status
resp_feed_put_due(Client *c)
{
	RespClient *k = resp_client(c);
	Status st;

	c->due_ns = WAIT_FOREVER;
	if (k->feed != NULL) {
		st = rights_login_valid();
		if (st == ST_OK)
			st = read_applied(k);
		if (st != ST_OK)
			KV_TRY(recover(k, st));
	}
	if (k->subscriptions != NULL)
		KV_TRY(resp_subscriptions_put_due(k));
	KV_TRY(resp_tracking_put_mail(k));
	if (c->due_ns == WAIT_FOREVER)
		c->due_ns = next_due_ns(k);
	return k->monitors ? resp_monitor_put_due(k) : ST_OK;
}
