/*
 * resp_cmd_subscribe.c - SUBSCRIBE, PSUBSCRIBE and their opposites, for the channels of Sentinel.
 *
 * Nobody publishes. Each subscriber's backend keeps the state of the cluster that it last reported, and compares it
 * with the present one. Any other channel is refused, since its subscriber would wait for ever.
 */
#include <stdlib.h>

#include "common/config.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_events.h"
#include "resp_match.h"
#include "resp_subscribe.h"

enum { SUBSCRIPTIONS_MAX = 64, NAME_SIZE_MAX = 64 };

typedef struct Subscription {
	bool is_pattern;
	size_t len;
	uint8_t name[NAME_SIZE_MAX];
} Subscription;

struct RespSubscriptions {
	RespPlaces reported;
	int n;
	Subscription to[SUBSCRIPTIONS_MAX];
};

static Slice
name_of(const Subscription *s)
{
	return slice_of(s->name, s->len);
}

static int
count(const RespClient *k)
{
	return k->subscriptions != NULL ? k->subscriptions->n : 0;
}

/* The first one of this kind with this name, or with any if name is NULL. -1: there is none. */
static int
find(const RespClient *k, bool is_pattern, const Slice *name)
{
	for (int i = 0; i < count(k); i++) {
		const Subscription *s = &k->subscriptions->to[i];

		if (s->is_pattern == is_pattern && (name == NULL || slice_eq(name_of(s), *name)))
			return i;
	}
	return -1;
}

static bool
is_about_patterns(const RespRequest *r)
{
	return r->command->name[0] == 'p';
}

static Status
confirm(RespClient *k, const RespRequest *r, const Slice *name)
{
	KV_TRY(resp_push(k, 3));
	KV_TRY(resp_text(k, r->command->name));
	KV_TRY(name != NULL ? resp_bulk(k, *name) : resp_null(k));
	return resp_int(k, count(k));
}

/* ---- subscribing */

/* The whole command is checked before any of it is done. BAD_REQUEST. */
static Status
check_names(const RespClient *k, const RespRequest *r)
{
	int total = count(k);

	for (int i = 1; i < r->n; i++) {
		if (r->arg[i].len > NAME_SIZE_MAX || !resp_events_have(r->arg[i], is_about_patterns(r)))
			return status_fail(
				ST_BAD_REQUEST,
				"kvd has only the channels of Sentinel, such as +switch-master, and not '%.*s'",
				RESP_SHOWN(r->arg[i]));
		total += find(k, is_about_patterns(r), &r->arg[i]) < 0;
		if (total > SUBSCRIPTIONS_MAX)
			return status_fail(ST_BAD_REQUEST, "a connection may have at most %d subscriptions",
							   SUBSCRIPTIONS_MAX);
	}
	return ST_OK;
}

static Status
begin_subscriptions(RespClient *k)
{
	k->subscriptions = calloc(1, sizeof *k->subscriptions);
	if (k->subscriptions == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a subscription");
	resp_places(&k->client, &k->subscriptions->reported);
	k->client.subscribed = true;
	return ST_OK;
}

static Status
cmd_subscribe(RespClient *k, const RespRequest *r)
{
	Status st = check_names(k, r);

	if (st == ST_OK && k->subscriptions == NULL)
		st = begin_subscriptions(k);
	if (st != ST_OK || k->subscriptions == NULL)
		return resp_refuse(k, st);
	for (int i = 1; i < r->n; i++) {
		if (find(k, is_about_patterns(r), &r->arg[i]) < 0) {
			Subscription *s = &k->subscriptions->to[k->subscriptions->n++];

			*s = (Subscription){ .is_pattern = is_about_patterns(r), .len = r->arg[i].len };
			memcpy(s->name, r->arg[i].data, s->len);
		}
		KV_TRY(confirm(k, r, &r->arg[i]));
	}
	return ST_OK;
}

/* ---- unsubscribing */

void
resp_unsubscribe_all(RespClient *k)
{
	free(k->subscriptions);
	k->subscriptions = NULL;
	k->client.subscribed = false;
}

static Status
unsubscribe(RespClient *k, const RespRequest *r, Slice name)
{
	struct RespSubscriptions *all = k->subscriptions;
	int i = find(k, is_about_patterns(r), &name);

	if (i >= 0) {
		all->n--;
		memmove(&all->to[i], &all->to[i + 1], (size_t) (all->n - i) * sizeof *all->to);
	}
	if (count(k) == 0)
		resp_unsubscribe_all(k);
	return confirm(k, r, &name);
}

/* Without arguments it ends all subscriptions of its kind. */
static Status
cmd_unsubscribe(RespClient *k, const RespRequest *r)
{
	int at = r->n == 1 ? find(k, is_about_patterns(r), NULL) : -1;

	if (r->n == 1 && at < 0)
		return confirm(k, r, NULL);
	for (; at >= 0; at = find(k, is_about_patterns(r), NULL)) {
		Subscription copy = k->subscriptions->to[at];

		KV_TRY(unsubscribe(k, r, name_of(&copy)));
	}
	for (int i = 1; i < r->n; i++)
		KV_TRY(unsubscribe(k, r, r->arg[i]));
	return ST_OK;
}

/* ---- a client that is subscribed */

bool
resp_listener_may(const RespRequest *r)
{
	return (r->command->flags & RESP_SUBSCRIBED) != 0;
}

Status
resp_refuse_listener(RespClient *k, const RespRequest *r)
{
	return resp_error(k,
					  "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
					  "are allowed in this context",
					  r->command->name);
}

static Status
put_message(RespClient *k, const Subscription *s, const char *channel, const char *message)
{
	KV_TRY(resp_push(k, s->is_pattern ? 4 : 3));
	KV_TRY(resp_text(k, s->is_pattern ? "pmessage" : "message"));
	if (s->is_pattern)
		KV_TRY(resp_bulk(k, name_of(s)));
	KV_TRY(resp_text(k, channel));
	return resp_text(k, message);
}

/* RespEventEmit */
static Status
deliver(void *arg, const char *channel, const char *message)
{
	RespClient *k = arg;

	for (int i = 0; i < count(k); i++) {
		const Subscription *s = &k->subscriptions->to[i];

		if (s->is_pattern ? resp_match(name_of(s), slice_str(channel))
						  : slice_eq(name_of(s), slice_str(channel)))
			KV_TRY(put_message(k, s, channel, message));
	}
	return ST_OK;
}

Status
resp_put_messages(Client *c)
{
	RespClient *k = resp_client(c);
	RespPlaces *reported = &k->subscriptions->reported, now;

	login_listens();
	resp_places(c, &now);
	if (now.leader.port == 0) /* clients could only be told that there is no master */
		return ST_OK;
	KV_TRY(resp_events_between(reported, &now, config.sentinel_master_name, deliver, k));
	*reported = now;
	return ST_OK;
}

const RespCommand resp_subscribe_commands[] = {
	{ "psubscribe", cmd_subscribe, -2, RESP_ALONE | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_SUBSCRIBED,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "pubsub", "pattern [pattern ...]",
	  "Listens to the channels of Sentinel that match a pattern." },
	{ "punsubscribe", cmd_unsubscribe, -1, RESP_ALONE | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_SUBSCRIBED,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "pubsub", "[pattern ...]", "Stops listening to patterns." },
	{ "subscribe", cmd_subscribe, -2, RESP_ALONE | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_SUBSCRIBED,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "pubsub", "channel [channel ...]",
	  "Listens to channels of Sentinel; there are no others." },
	{ "unsubscribe", cmd_unsubscribe, -1, RESP_ALONE | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_SUBSCRIBED,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_CLUSTER, "pubsub", "[channel ...]", "Stops listening to channels." },
	{ 0 },
};
