/*
 * resp_cmd_publish.c - PUBLISH and SPUBLISH.
 *
 * A message is a write (storage/message.h), so it is routed, pipelined and queued like one. With several shards, the
 * leader that has committed a PUBLISH sends it to each other shard as KVD PUBLISH.
 */
#include "backend/shards.h"
#include "resp_answer.h"
#include "resp_channels.h"
#include "resp_commands.h"
#include "resp_events.h"
#include "resp_link.h"

/* For each other shard. A follower that has forwarded the command waits for 10 seconds. */
#define PATIENCE_MS 3000

/* The last two arguments are the channel and the message. */
static Status
check_message(const RespRequest *r, ChannelSpace space)
{
	Slice channel = r->arg[r->n - 2];

	if (channel.len > op_key_max())
		return status_fail(ST_KEY_TOO_LARGE, "a channel has at most %zu bytes", op_key_max());
	if (space == CHANNEL_PLAIN && resp_events_have(channel, false))
		return status_fail(ST_BAD_REQUEST, "only the nodes publish to the channels of Sentinel");
	return resp_check_value(r->arg[r->n - 1]);
}

/* ---- other shards */

bool
resp_goes_to_all_shards(const RespCommand *c)
{
	size_t n = 0;

	if (shard_number() == 0 || !resp_command_is(c, "publish") || shards_apart())
		return false;
	(void) shard_map_shards(shards_map(), &n);
	return n > 1;
}

static Status
publish_at(RespClient *k, uint16_t shard, Slice request)
{
	const RouteRequest q = {
		.write = true, .once = true, .tag = 1, .timeout_ms = PATIENCE_MS, .bytes = request
	};
	RouteAnswer a;

	KV_TRY(route_ask(&k->router, shard, &q, &a));
	if (a.bytes.data[0] == ':')
		return ST_OK;
	return status_fail(ST_BUSY, "%.*s", (int) a.bytes.len - 3, (const char *) a.bytes.data + 1);
}

/* A shard that fails does not keep the message from the others. */
static Status
publish_at_others(RespClient *k, Slice request)
{
	char why[STATUS_DETAIL_MAX];
	size_t n;
	const ShardInfo *shard = shard_map_shards(shards_map(), &n);
	unsigned failed = 0;

	for (size_t i = 0; i < n; i++) {
		if (shard[i].id == shards_self() || publish_at(k, shard[i].id, request) == ST_OK)
			continue;
		failed = shard[i].id;
		memcpy(why, status_detail(), strlen(status_detail()) + 1);
	}
	if (failed == 0)
		return ST_OK;
	return status_fail(ST_OUTCOME_UNKNOWN, "the message is published, but perhaps not on shard %u: %s",
					   failed, why);
}

Status
resp_publish_elsewhere(RespClient *k, const RespRequest *r)
{
	const Slice words[] = { slice_str("KVD"), slice_str("PUBLISH"), r->arg[1], r->arg[2] };
	Buf request = { 0 };
	Status st;

	if (check_message(r, CHANNEL_PLAIN) != ST_OK) /* in a transaction, it has had its error */
		return ST_OK;
	st = resp_put_request(&request, words, 4);
	st = st == ST_OK ? publish_at_others(k, slice_buf(&request))
					 : status_prefix(ST_OUTCOME_UNKNOWN, "the message is published on this shard only");
	buf_free(&request);
	return st;
}

static Status
write_everywhere(RespClient *k, const RespRequest *r, Op *message, uint32_t receivers)
{
	WriteOutcome o = { 0 };

	KV_TRY(resp_commit(k));
	KV_TRY(resp_write_message(k, message, receivers));
	KV_TRY(op_write_one(&k->client, &o, NULL, NULL));
	KV_TRY(o.status);
	KV_TRY(resp_publish_elsewhere(k, r));
	return resp_int(k, receivers);
}

/* ---- the commands */

static Status
write_message(RespClient *k, const RespRequest *r, ChannelSpace space, Buf *value)
{
	Slice channel = r->arg[r->n - 2];
	uint32_t receivers;
	Op message;

	KV_TRY(check_message(r, space));
	KV_TRY(message_make((uint8_t) space, channel, r->arg[r->n - 1], value, &message));
	if (space == CHANNEL_SHARD)
		receivers = resp_channels_subscribers(TO_SHARD_CHANNEL, channel);
	else
		KV_TRY(resp_channels_receivers(channel, &receivers));
	if (k->txn == NULL && resp_goes_to_all_shards(r->command))
		return write_everywhere(k, r, &message, receivers);
	return resp_write_message(k, &message, receivers);
}

static Status
publish(RespClient *k, const RespRequest *r, ChannelSpace space)
{
	Buf value = { 0 };
	Status st = write_message(k, r, space, &value);

	buf_free(&value);
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

static Status
cmd_publish(RespClient *k, const RespRequest *r)
{
	return publish(k, r, CHANNEL_PLAIN);
}

static Status
cmd_spublish(RespClient *k, const RespRequest *r)
{
	return publish(k, r, CHANNEL_SHARD);
}

const RespCommand resp_publish_commands[] = {
	{ "kvd|publish", cmd_publish, 4, RESP_WRITE | RESP_PUBSUB | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS,
	  PROTO_PUT, "pubsub", "channel message", "As PUBLISH, but on this shard only." },
	{ "publish", cmd_publish, 3, RESP_WRITE | RESP_PUBSUB | RESP_FAST, ACCESS_KEYS, RESP_NO_KEYS, PROTO_PUT,
	  "pubsub", "channel message", "Sends a message to the subscribers of a channel." },
	{ "spublish", cmd_spublish, 3, RESP_WRITE | RESP_PUBSUB | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "pubsub", "shardchannel message", "Sends a message to the subscribers of a channel on its shard." },
	{ 0 },
};
