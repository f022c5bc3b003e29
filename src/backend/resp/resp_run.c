/*
 * resp_run.c - runs one request on this node, after those before it. Answers keep their order (rule A7).
 */
#include <stdio.h>

#include "backend/activity.h"
#include "backend/login.h"
#include "backend/shards.h"
#include "backend/users.h"
#include "backend/work.h"
#include "common/config.h"
#include "ipc/shortcut.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "blocking/resp_block.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "resp_early.h"
#include "cluster/resp_forward.h"
#include "resp_join.h"
#include "resp_multi.h"
#include "resp_pause.h"
#include "resp_roster.h"
#include "resp_select.h"
#include "cluster/resp_slot_guess.h"
#include "resp_timing.h"
#include "pubsub/resp_subscribe.h"
#include "pubsub/resp_tracking.h"
#include "resp_word.h"
#include "storage/size_limit.h"

/* What stands in `out` behind k->answered was said while earlier writes wait: their answers go first. */
static Status
put_in_order(RespClient *k)
{
	Buf *out = &k->client.out;
	Status st = ST_OK;

	if (out->len > k->answered && op_writes_wait(&k->client)) {
		KV_TRY(buf_set(&k->held, slice_of(out->data + k->answered, out->len - k->answered)));
		out->len = k->answered;
		st = resp_commit(k);
		if (st == ST_OK)
			st = buf_append_slice(out, slice_buf(&k->held));
	}
	k->answered = out->len;
	return st;
}

static Status
run_write(RespClient *k, const RespRequest *r)
{
	op_end_read(&k->client);
	k->answered = k->client.out.len;
	KV_TRY(r->command->run(k, r));
	if (keys_are_noted)
		resp_early_note(k, r);
	return put_in_order(k);
}

/* A quick command reads only the keys that it names. */
static __attribute__((noinline)) Lsn
early_end_of_request(const RespRequest *r)
{
	RespKeys keys = resp_keys(r);
	Lsn end = keys.span > 0 && (r->command->flags & RESP_FAST) != 0 ? 0 : size_limits_early_end();

	for (size_t i = 0; i < keys.span; i += keys.step) {
		Lsn own = size_limits_early_end_of(keys.first[i]);

		end = own > end ? own : end;
	}
	return end;
}

/* Once more if it came too early (op_read_again()). */
static Status
run_read(RespClient *k, const RespRequest *r)
{
	size_t mark;
	Status st;

	KV_TRY(resp_commit(k));
	if (keys_are_noted)
		resp_see_early(k, early_end_of_request(r));
	mark = k->client.out.len;
	KV_TRY(resp_call(k, r, r->command->run));
	if (!op_read_again(&k->client, mark, &st)) {
		if ((r->command->flags & RESP_FAST) == 0) /* many of them would make one long read */
			op_end_read(&k->client);
		return ST_OK;
	}
	route_forget_refusal(&k->router);
	return st == ST_OK ? resp_call(k, r, r->command->run) : resp_refuse(k, st);
}

typedef struct AtomicCall {
	const RespRequest *request;
	RespHandler run;
} AtomicCall;

static Status
atomic_body(Txn *t, void *arg)
{
	const AtomicCall *call = arg;

	route_forget_refusal(&resp_client(txn_client(t))->router); /* of an earlier run of this body */
	return resp_call_in(t, call->request, call->run);
}

Status
resp_atomic(RespClient *k, const RespRequest *r, RespHandler run)
{
	AtomicCall call = { r, run };
	Status st;

	if (k->txn != NULL)
		return run(k, r);
	KV_TRY(resp_before_txn(k));
	st = resp_txn(k, atomic_body, &call, k->client.out.len, 1);
	return st == ST_OK ? ST_OK : resp_refuse_txn(k, st, 1);
}

Status
resp_run_allowed(RespClient *k, const RespRequest *r)
{
	Status st = rights_command(r->command->access, r->command->name);
	size_t mark = k->client.out.len;

	if (st != ST_OK)
		return resp_refuse(k, st);
	st = r->command->run(k, r);
	if (st != ST_BATCH_TOO_LARGE)
		return st;
	k->client.out.len = mark;
	return resp_refuse(k, st);
}

static Status
run_alone(RespClient *k, const RespRequest *r)
{
	KV_TRY(resp_commit(k));
	op_end_read(&k->client);
	return resp_run_allowed(k, r);
}

static Status
run(RespClient *k, const RespRequest *r)
{
	if ((r->command->flags & RESP_ATOMIC) != 0)
		return resp_atomic(k, r, r->command->run);
	if ((r->command->flags & RESP_WRITE) != 0)
		return run_write(k, r);
	return (r->command->flags & RESP_READ) != 0 ? run_read(k, r) : run_alone(k, r);
}

Status
resp_run_here(RespClient *k, const RespRequest *r)
{
	Status st = run(k, r);

	if (st == ST_OK)
		st = resp_commit(k);
	op_end_read(&k->client);
	return st;
}

/*
 * A pool backend has all from MULTI to EXEC, and only commands that run inside of the transaction. So none of them has
 * to wait for the transactions before it.
 */
static Status
run_pooled_multi(RespClient *k, const RespRequest *r)
{
	bool taken = false;
	size_t mark;

	KV_TRY(resp_before_txn(k));
	op_end_read(&k->client);
	mark = k->client.out.len;
	if (resp_queueing(k)) {
		resp_timing_queue(k, r);
		KV_TRY(resp_queue(k, r, &taken));
	}
	if (!taken)
		KV_TRY(resp_run_allowed(k, r));
	return resp_hold_answer(k, mark);
}

Status
resp_run(RespClient *k, const RespRequest *r)
{
	bool taken;

	if (k->client.pooled && (resp_queueing(k) || (r->command->flags & RESP_AT_ONCE) != 0))
		return run_pooled_multi(k, r);
	if (resp_queueing(k)) {
		resp_timing_queue(k, r);
		KV_TRY(resp_queue(k, r, &taken));
		if (taken)
			return ST_OK;
	}
	if ((r->command->flags & RESP_ATOMIC) != 0) {
		KV_TRY(resp_join(k, r, &taken));
		if (taken)
			return ST_OK;
	}
	return (r->command->flags & RESP_BLOCKS) != 0 ? resp_block(k, r) : run(k, r);
}
