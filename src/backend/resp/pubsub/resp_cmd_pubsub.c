/*
 * resp_cmd_pubsub.c - PUBSUB, and the commands by which followers have their subscribers counted (resp_announce.h).
 *
 * The leader answers all of them, from the table of channels.
 */
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_feed.h"
#include "resp_match.h"
#include "resp_subscribe.h"

#define PATTERN_STEPS 32 /* for each byte of the names, as in KEYS */

/* A node that has lost the lead must not give its own counts to a follower. */
static Status
check_asker(const RespClient *k)
{
	if (k->router.from_node && !replstate_may_lead())
		return replstate_not_leader();
	return rights_login_valid();
}

static SubscriptionKind
kind_of(const RespRequest *r)
{
	return strstr(r->command->name, "shard") != NULL ? TO_SHARD_CHANNEL : TO_CHANNEL;
}

/* Append a Slice for each name of the list that the request asks for, and that the client may read. */
static Status
choose_names(const RespRequest *r, const Buf *list, Buf *names)
{
	Reader reader = reader_of(list->data, list->len);
	int64_t steps = PATTERN_STEPS * (int64_t) RESP_CHANNEL_BYTES;
	uint32_t subscribers;
	Slice name;

	while (resp_channels_next(&reader, &name, &subscribers) && steps >= 0)
		if (rights_name(name, RIGHT_READ, "this channel") == ST_OK &&
			(r->n == 2 || resp_match_within(r->arg[2], name, &steps)))
			KV_TRY(buf_append(names, &name, sizeof name));
	return steps >= 0 ? ST_OK : status_fail(ST_BAD_REQUEST, "matching this pattern takes too long");
}

static Status
put_names(RespClient *k, const Buf *names)
{
	const Slice *name = (const Slice *) (const void *) names->data;

	KV_TRY(resp_array(k, names->len / sizeof *name));
	for (size_t i = 0; i < names->len / sizeof *name; i++)
		KV_TRY(resp_bulk(k, name[i]));
	return ST_OK;
}

/* PUBSUB CHANNELS, SHARDCHANNELS */
static Status
cmd_channels(RespClient *k, const RespRequest *r)
{
	Buf list = { 0 }, names = { 0 };
	Status st;

	if (r->n > 3)
		return resp_error(k,
						  "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try PUBSUB HELP.",
						  RESP_SHOWN(r->arg[1]));
	st = check_asker(k);
	if (st == ST_OK)
		st = resp_channels_list(kind_of(r), &list);
	if (st == ST_OK && list.len > 0)
		st = choose_names(r, &list, &names);
	st = st == ST_OK ? put_names(k, &names) : resp_refuse(k, st);
	buf_free(&list);
	buf_free(&names);
	return st;
}

/* PUBSUB NUMSUB, SHARDNUMSUB */
static Status
cmd_numsub(RespClient *k, const RespRequest *r)
{
	Status st = check_asker(k);

	for (int i = 2; i < r->n && st == ST_OK; i++)
		st = rights_name(r->arg[i], RIGHT_READ, "this channel");
	if (st != ST_OK)
		return resp_refuse(k, st);
	KV_TRY(resp_array(k, 2 * ((size_t) r->n - 2)));
	for (int i = 2; i < r->n; i++) {
		KV_TRY(resp_bulk(k, r->arg[i]));
		KV_TRY(resp_int(k, resp_channels_subscribers(kind_of(r), r->arg[i])));
	}
	return ST_OK;
}

static Status
cmd_numpat(RespClient *k, const RespRequest *r)
{
	Status st = check_asker(k);

	(void) r;
	return st == ST_OK ? resp_int(k, resp_channels_names(TO_PATTERN)) : resp_refuse(k, st);
}

/* KVD LISTEN, UNLISTEN. A name that the client may no longer read is left out. */
static Status
cmd_listen(RespClient *k, const RespRequest *r)
{
	bool listen = resp_command_is(r->command, "kvd|listen");
	Lsn applied = kvstore_applied(); /* first, so that the subscriber gets each message that counts it */
	int64_t kind;
	Status st;

	if (!k->router.from_node || !integer_parse(r->arg[2], &kind) || kind < 0 || kind >= SUBSCRIPTION_KINDS)
		return resp_error(k, "ERR only followers send this command, with a kind of 0 to 2");
	st = check_asker(k);
	for (int i = 3; i < r->n && st == ST_OK; i++)
		if (!listen)
			resp_channels_leave((SubscriptionKind) kind, r->arg[i]);
		else if (resp_may_subscribe((SubscriptionKind) kind, r->arg[i], true) == ST_OK)
			st = resp_channels_join((SubscriptionKind) kind, r->arg[i]);
	k->counts_for_follower = true;
	resp_feed_settle(k);
	return st == ST_OK ? resp_int(k, (int64_t) applied) : resp_refuse(k, st);
}

#define COUNTS (RESP_ALONE | RESP_IN_SCRIPT | RESP_LEADER | RESP_PUBSUB)

const RespCommand resp_pubsub_commands[] = {
	{ "kvd|listen", cmd_listen, -4, RESP_ALONE | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH,
	  "cluster", "kind channel [channel ...]",
	  "Counts the subscriptions of a follower's client until the connection ends." },
	{ "kvd|unlisten", cmd_listen, -4, RESP_ALONE | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH,
	  "cluster", "kind channel [channel ...]", "Stops counting these subscriptions." },
	{ "pubsub", cmd_numpat, -2, COUNTS | RESP_PARENT, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub", "",
	  "Commands about subscriptions." },
	{ "pubsub|channels", cmd_channels, -2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub",
	  "[pattern]", "Lists the channels that have subscribers." },
	{ "pubsub|numpat", cmd_numpat, 2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub", "",
	  "Counts the patterns that have subscribers." },
	{ "pubsub|numsub", cmd_numsub, -2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub",
	  "[channel ...]", "Counts the subscribers of channels." },
	{ "pubsub|shardchannels", cmd_channels, -2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub",
	  "[pattern]", "Lists the shard channels that have subscribers." },
	{ "pubsub|shardnumsub", cmd_numsub, -2, COUNTS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_WATCH, "pubsub",
	  "[shardchannel ...]", "Counts the subscribers of shard channels." },
	{ 0 },
};
