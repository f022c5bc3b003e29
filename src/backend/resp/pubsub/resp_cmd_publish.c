/*
 * resp_cmd_publish.c - PUBLISH and SPUBLISH.
 *
 * Subscribers may be connected to any node. So a message goes through the Raft log, where each node reads it in the
 * same order (storage/message.h). It is therefore forwarded, pipelined and queued in MULTI like any write. The answer
 * is the number of subscribers, from a table at the leader.
 *
 * Each shard has its own log, so the leader that has committed a PUBLISH sends it to each other shard as KVD PUBLISH.
 * An SPUBLISH is logged only in the shard of its channel.
 */
#include "backend/work.h"
#include "cluster/resp_kind.h"
#include "resp_answer.h"
#include "resp_census.h"
#include "resp_channels.h"
#include "resp_commands.h"
#include "resp_events.h"
#include "cluster/resp_shards.h"
#include "resp_listeners.h"
#include "resp_receipt.h"

/* Checks the channel and the message of a publish, which are the request's last two arguments. */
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

/* Counts the steps of matching patterns as work of the client (RespMatchBudget.spent()). */
static Status
count_steps(void *client, size_t steps)
{
	return work_go_on(client, steps);
}

/*
 * Counts the subscribers that get the message. The patterns are those of other clients, so the publisher is limited
 * only by its time, and not by a budget of steps.
 */
static Status
count_receivers(RespClient *k, ChannelSpace space, Slice channel, uint32_t *n)
{
	RespMatchBudget budget = { INT64_MAX / 2, count_steps, &k->client };
	Status st;

	if (k->txn == NULL)
		work_begin(0, RESP_DEADLINE_MS);
	st = resp_listeners_await(&k->client);
	if (st == ST_OK && space == CHANNEL_SHARD)
		*n = resp_channels_subscribers(TO_SHARD_CHANNEL, channel);
	else if (st == ST_OK)
		st = resp_channels_receivers(channel, &budget, n);
	if (k->txn == NULL)
		work_end();
	return st;
}

/* ---- the commands */

static Status
write_message(RespClient *k, const RespRequest *r, ChannelSpace space, bool everywhere, Buf *value)
{
	Slice channel = r->arg[r->n - 2];
	uint32_t receivers = 0;
	Op message;

	KV_TRY(check_message(r, space));
	KV_TRY(message_make((uint8_t) space, channel, r->arg[r->n - 1], value, &message));
	KV_TRY(count_receivers(k, space, channel, &receivers));
	if (everywhere)
		KV_TRY(k->txn != NULL ? resp_message_for_other_shards(k, channel, r->arg[2])
							  : resp_for_other_shards(k, "PUBLISH", r->arg + 1, 2));
	return resp_write_message(k, &message, receivers);
}

static Status
publish_message(RespClient *k, const RespRequest *r, ChannelSpace space)
{
	bool everywhere = resp_goes_to_all_shards(r->command), alone = everywhere && k->txn == NULL;
	bool counts_all =
		space == CHANNEL_SHARD && k->txn == NULL && resp_has_other_shards() && resp_is_for_plain(k);
	Buf value = { 0 };
	Status st;

	if (alone || counts_all) {
		KV_TRY(resp_commit(k));
		KV_DEBUG_ASSERT(k->for_shards.len == 0);
	}
	st = write_message(k, r, space, everywhere, &value);
	buf_free(&value);
	if (st != ST_OK)
		return resp_refuse(k, st);
	if (counts_all)
		return resp_census_of_receivers(k, r);
	return alone ? resp_write_everywhere(k, r) : ST_OK;
}

static Status
cmd_publish(RespClient *k, const RespRequest *r)
{
	return publish_message(k, r, CHANNEL_PLAIN);
}

/*
 * The RespHandler that publishes a message with a retry id, unless it has a receipt already. It runs in a transaction.
 */
static Status
publish_once(RespClient *k, const RespRequest *r)
{
	size_t out_start = k->client.out.len;
	bool has_come = false;

	KV_TRY(receipt_exists(k->txn, r->arg[2], &has_come));
	if (has_come)
		return resp_int(k, 0);
	KV_TRY(cmd_publish(k, r));
	if (k->client.out.len == out_start || k->client.out.data[out_start] != ':')
		return ST_OK;
	return receipt_store(k->txn, r->arg[2], slice_str(""));
}

static Status
cmd_kvd_publish(RespClient *k, const RespRequest *r)
{
	if (r->n == 4)
		return cmd_publish(k, r);
	if (r->n > 5 || r->arg[2].len != RETRY_ID_SIZE)
		return resp_error(k, "ERR wrong number of arguments for 'kvd|publish' command");
	return resp_atomic(k, r, publish_once);
}

static Status
cmd_spublish(RespClient *k, const RespRequest *r)
{
	return publish_message(k, r, CHANNEL_SHARD);
}

const RespCommand resp_publish_commands[] = {
	{ "kvd|publish", cmd_kvd_publish, -4, RESP_WRITE | RESP_PUBSUB | RESP_NO_MULTI | RESP_ADDRESSED,
	  ACCESS_KEYS, RESP_NO_KEYS, PROTO_PUT, "pubsub", "[ticket] channel message",
	  "As PUBLISH, but on this shard only." },
	{ "publish", cmd_publish, 3, RESP_WRITE | RESP_ALL_SHARDS | RESP_PUBSUB | RESP_FAST, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_PUT, "pubsub", "channel message",
	  "Sends a message to the subscribers of a channel." },
	{ "spublish", cmd_spublish, 3, RESP_WRITE | RESP_PUBSUB | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "pubsub", "shardchannel message", "Sends a message to the subscribers of a channel on its shard." },
	{ 0 },
};
