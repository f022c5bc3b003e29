/*
 * resp_cmd_pubsub.c - PUBSUB, and the commands by which followers have their subscribers counted (resp_announce.h).
 *
 * The leader answers all of them, from the table of channels.
 */
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_feed.h"
#include "resp_listeners.h"
#include "resp_match.h"
#include "resp_subscribe.h"
#include "resp_word.h"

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

static bool
take_kind(Slice word, SubscriptionKind *kind)
{
	int64_t n;

	if (!integer_parse(word, &n) || n < 0 || n >= SUBSCRIPTION_KINDS)
		return false;
	*kind = (SubscriptionKind) n;
	return true;
}

/* KVD LISTEN COUNTS serial [kind count name ...]. A full table does not keep the other counts from falling. */
static Status
take_counts(RespClient *k, const RespRequest *r)
{
	bool full = false;
	SubscriptionKind kind;
	int64_t n;

	if (r->n % 3 != 1 || !integer_parse(r->arg[3], &n) || n < 0)
		return status_fail(ST_BAD_REQUEST, "syntax error");
	KV_TRY(check_asker(k));
	KV_TRY(resp_listeners_expect(k, (uint64_t) n));
	for (int i = 4; i < r->n; i += 3) {
		if (!take_kind(r->arg[i], &kind) || !integer_parse(r->arg[i + 1], &n) || n < 0)
			return status_fail(ST_BAD_REQUEST, "syntax error");
		full |= resp_listeners_set(k, kind, r->arg[i + 2], (uint64_t) n) != ST_OK;
	}
	return full ? resp_channels_full() : ST_OK;
}

/* KVD LISTEN, UNLISTEN */
static Status
cmd_listen(RespClient *k, const RespRequest *r)
{
	bool listen = resp_command_is(r->command, "kvd|listen");
	Lsn applied = kvstore_applied(); /* first, so that the subscriber gets each message that counts it */
	SubscriptionKind kind;
	Status st;

	if (k->router.from_node && listen && resp_is_word(r->arg[2], "counts")) {
		st = take_counts(k, r);
	} else if (k->router.from_node && take_kind(r->arg[2], &kind)) {
		st = check_asker(k);
		for (int i = 3; i < r->n && st == ST_OK; i++)
			st = resp_listeners_set(k, kind, r->arg[i], listen);
	} else {
		return resp_error(k, "ERR only followers send this command, with a kind of 0 to 2");
	}
	resp_feed_settle(k);
	if (st == ST_NOT_FOUND)
		return buf_append_slice(&k->client.out, slice_str(TALLY_UNKNOWN));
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
