/*
 * resp_shards.c - sends requests to all other shards. A backend on a leader.
 */
#include "resp_shards.h"

#include "backend/shards.h"
#include "common/redis_wire.h"
#include "resp_answer.h"
#include "resp_collection.h"
#include "resp_length.h"
#include "resp_older.h"

/* For each other shard. A follower that has forwarded the command waits for 10 seconds. */
#define PATIENCE_MS 3000

bool
resp_has_other_shards(void)
{
	size_t n = 0;

	if (shard_number() == 0 || shards_apart())
		return false;
	(void) shard_map_shards(shards_map(), &n);
	return n > 1;
}

Status
resp_for_other_shards(RespClient *k, const char *name, const Slice *arg, int n)
{
	Buf *out = &k->for_shards;
	size_t before = out->len;
	Status st = buf_printf(out, "*%d\r\n$3\r\nKVD\r\n$%zu\r\n%s\r\n", n + 2, strlen(name), name);

	for (int i = 0; i < n && st == ST_OK; i++)
		st = redis_put_word(out, arg[i]);
	if (st != ST_OK)
		out->len = before;
	return st;
}

static Status
tell(RespClient *k, uint16_t shard, Slice request)
{
	const RouteRequest q = {
		.write = true, .once = true, .tag = 1, .timeout_ms = PATIENCE_MS, .bytes = request
	};
	RouteAnswer a;

	KV_TRY(route_ask(&k->router, shard, &q, &a));
	if (a.bytes.data[0] != '-')
		return ST_OK;
	if (resp_asks_for_upgrade(a.bytes))
		return status_fail(ST_UNKNOWN_COMMAND, "its upgrade is unfinished: upgrade the other shard, %.*s",
						   RESP_SHOWN(resp_shard_name(shard)));
	return status_fail(ST_BUSY, "%.*s", (int) a.bytes.len - 3, (const char *) a.bytes.data + 1);
}

/* A request has the form of an answer, so the same function finds its end. */
static Status
tell_each(RespClient *k, uint16_t shard, Slice requests)
{
	size_t len = 0;

	while (resp_answer_length(requests, &len) && len > 0) {
		KV_TRY(tell(k, shard, slice_of(requests.data, len)));
		requests = slice_of(requests.data + len, requests.len - len);
	}
	return ST_OK;
}

/* A shard that fails does not keep the requests from the others. */
Status
resp_tell_other_shards(RespClient *k)
{
	char why[STATUS_DETAIL_MAX];
	size_t n;
	const ShardInfo *shard = shard_map_shards(shards_map(), &n);
	unsigned failed = 0;

	for (size_t i = 0; i < n; i++) {
		if (shard[i].id == shards_self() || tell_each(k, shard[i].id, slice_buf(&k->for_shards)) == ST_OK)
			continue;
		failed = shard[i].id;
		memcpy(why, status_detail(), strlen(status_detail()) + 1);
	}
	buf_clear(&k->for_shards);
	if (failed == 0)
		return ST_OK;
	return status_fail(ST_OUTCOME_UNKNOWN, "the command is done here, but perhaps not on shard %u: %s",
					   failed, why);
}

typedef struct Call {
	const RespRequest *request;
	RespHandler run;
} Call;

/* TxnBody */
static Status
run_body(Txn *t, void *arg)
{
	const Call *call = arg;
	RespClient *k = resp_client(txn_client(t));

	route_forget_refusal(&k->router); /* of an earlier run of this body */
	buf_clear(&k->for_shards);
	return resp_call_in(t, call->request, call->run);
}

Status
resp_atomic_everywhere(RespClient *k, const RespRequest *r, RespHandler run)
{
	size_t mark;
	Status st;

	if (k->txn != NULL || !resp_has_other_shards())
		return resp_atomic(k, r, run);
	KV_TRY(resp_commit(k));
	mark = k->client.out.len;
	st = op_txn(&k->client, RESP_DEADLINE_MS, run_body, &(Call){ r, run }, NULL);
	if (st == ST_OK)
		st = resp_tell_other_shards(k);
	if (st == ST_OK)
		return ST_OK;
	k->client.out.len = mark;
	return resp_refuse(k, st);
}
