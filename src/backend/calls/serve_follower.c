/*
 * serve_follower.c - the leader's end of forward.c: a transport whose client is a follower.
 *
 * A follower forwards the requests (*calls*) of etcd's API that need the leader. This file decodes them and hands them
 * to the scheduler, just as the gRPC *transport* does, so the same methods serve them. It also tells a follower which
 * log position a linearizable read there has to see.
 *
 * Each call gets exactly one answer, also a cancelled one. Only then the follower uses its id again.
 */
#include "backend/login.h"
#include "calls_internal.h"
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "forward_frames.h"
#include "ipc/cutoff.h"
#include "port/clock.h"
#include "storage/history.h"

/* An array of Call pointers, indexed by the follower's ids. The entry of a free id is NULL. */
static CLIENT_STATE ARRAY_OF(Call *) by_id;

/* The step for a FORWARD_POSITION: confirms leadership, and keeps the log position and its revision for the answer. */
static Status
confirm_position(Call *call)
{
	HistoryNow *now = call->state;

	KV_TRY(call_read(call, CALL_READ_LEADER));
	*now = history_now();
	return wal_generation_open(wal_generation()) ? ST_OK : ST_NOT_LEADER;
}

static const CallMethod position_method = {
	.path = "",
	.any_shards = true,
	.state_size = sizeof(HistoryNow),
	.step = confirm_position,
};

void
follower_forget(void)
{
	buf_free(&by_id.buf);
}

/* Returns the entry of by_id for this id. REQUIRES that make_slot() has succeeded for the id. */
static Call **
slot_of(uint32_t id)
{
	KV_ASSERT(id < ARRAY_COUNT(by_id));
	return by_id.items + id;
}

static Status
make_slot(uint32_t id)
{
	Call *none = NULL;

	if (id > CALLS_MAX + 1)
		return status_fail(ST_PROTOCOL, "a forwarded call has too high an id");
	while (ARRAY_COUNT(by_id) <= id)
		KV_TRY(buf_append(&by_id.buf, (const void *) &none, sizeof(Call *)));
	return ST_OK;
}

static Status
put_failure(Client *c, uint32_t id, CallCode code, const char *text)
{
	return forward_put_answer(&c->out,
							  &(ForwardAnswer){ .id = id, .code = (uint8_t) code, .text = slice_str(text) });
}

static Status
open_call(Client *c, const ForwardRequest *q, Call **slot)
{
	static const uint8_t empty[CALL_PREFIX];
	const CallStart start = { .method = q->kind == FORWARD_CALL ? calls_method(q->path) : &position_method,
							  .token = q->token,
							  .timeout_ns = q->timeout_ms * MS_NS,
							  .gateway = q->gateway,
							  .member = q->member,
							  .owner = (void *) (uintptr_t) q->id };

	if (*slot != NULL)
		return status_fail(ST_PROTOCOL, "a forwarded call has an id that is in use");
	if (start.method == NULL || start.method->kind > CALL_EACH)
		return put_failure(c, q->id, CALL_UNIMPLEMENTED,
						   "the leader does not serve this method for other nodes");
	if (loop.stop_ns != 0 || (*slot = call_open(&start)) == NULL)
		return forward_put_answer(&c->out, &(ForwardAnswer){ .id = q->id, .refused = true });
	trace_take(&task_of(*slot)->trace, q->trace);
	call_receive(*slot, q->kind == FORWARD_CALL ? q->message : slice_of(empty, sizeof empty));
	call_end_requests(*slot);
	return ST_OK;
}

static Status
take_request(Client *c, const ForwardRequest *q)
{
	Call **slot;

	if (q->kind == FORWARD_CUTOFF) {
		cutoff_set(q->member);
		return forward_put_answer(&c->out, &(ForwardAnswer){ .id = q->id, .applied = cutoff_clock_ms() });
	}
	KV_TRY(make_slot(q->id));
	slot = slot_of(q->id);
	if (q->kind != FORWARD_CANCEL)
		return open_call(c, q, slot);
	/* The call has ended already, and its answer is on its way. */
	if (*slot == NULL)
		return ST_OK;
	call_close(*slot);
	*slot = NULL;
	return put_failure(c, q->id, CALL_CANCELLED, "");
}

static Status
receive_requests(Client *c)
{
	for (;;) {
		size_t max = my_client->door.needs_login ? CALL_BEFORE_LOGIN_BYTES : CALL_REQUEST_MAX, len;
		ForwardRequest q;

		KV_TRY(forward_get_request(slice_of(c->in.data + c->in_at, c->in.len - c->in_at), max, &q, &len));
		if (len == 0)
			break;
		c->in_at += len;
		c->receiving.request_since_ns = 0;
		KV_TRY(take_request(c, &q));
	}
	if (c->in_at < c->in.len && c->receiving.request_since_ns == 0)
		c->receiving.request_since_ns = loop.now_ns;
	return ST_OK;
}

static Status
put_answer(Client *c, Call *call, const CallResult *result)
{
	HistoryNow now = call->method == &position_method ? *(HistoryNow *) call->state : history_now();
	const ForwardAnswer a = { .id = (uint32_t) (uintptr_t) call_owner(call),
							  .refused = result->refused,
							  .code = (uint8_t) result->code,
							  .applied = now.applied,
							  .revision = now.revision,
							  .text = slice_str(result->text),
							  .detail = slice_str(result->detail),
							  .message = call_output(call) };

	KV_TRY(forward_put_answer(&c->out, &a));
	call_close(call);
	*slot_of(a.id) = NULL;
	return ST_OK;
}

static Status
send_answers(Client *c, bool *more)
{
	for (Call *call; c->out.len < OUT_FLUSH_BYTES && (call = calls_next_news()) != NULL;)
		if (call_result(call) != NULL)
			KV_TRY(put_answer(c, call, call_result(call)));
	*more = calls_have_news();
	return ST_OK;
}

Status
calls_serve_follower(Client *c)
{
	static const CallTransport transport = { .receive = receive_requests, .send = send_answers };

	loop.for_follower = true;
	return calls_serve(c, &transport);
}
