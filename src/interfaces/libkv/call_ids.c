/*
 * call_ids.c - with the option retry, a Redis command takes effect once (common/proto_call.h).
 *
 * If the answer to a command such as INCR is lost, sending it again could count twice, and the library does not know
 * which commands are harmless. So it gives each try a random id, which the server logs with the writes. After a lost
 * answer the call is in *doubt*, and the library asks what became of that id (a *recall*). The server searches its log
 * from the position `since` on, which the handle has from an earlier answer. The command is tried again only if the
 * server says that nothing was done.
 *
 * Runs in the client's threads.
 */
#include "common/proto_call.h"
#include "libkv_internal.h"
#include "port/clock.h"
#include "port/proc.h"

/*
 * A log position from an earlier answer is used for this long. With an older one, the server would have to search much
 * log for a lost answer, or more than the leader keeps.
 */
#define SINCE_TRUSTED_NS (5000 * MS_NS)

static uint8_t *
payload_of(const kv_client *c)
{
	return c->out.data + PROTO_HEADER_SIZE;
}

/*
 * Change the header of the CALL in c->out from `from` to `to` bytes. It has room for an id only while the request is
 * sent to a server that knows ids.
 */
static Status
resize_head(kv_client *c, size_t from, size_t to)
{
	size_t commands = c->out.len - PROTO_HEADER_SIZE - from;

	KV_TRY(buf_reserve(&c->out, CALL_REQUEST_HEAD));
	memmove(payload_of(c) + to, payload_of(c) + from, commands);
	memset(payload_of(c) + CALL_MODE_AT, 0, to - CALL_MODE_AT);
	c->out.len = PROTO_HEADER_SIZE + to + commands;
	return ST_OK;
}

Status
call_ids_prepare(kv_client *c, Call *call)
{
	bool had_id = call->has_id;

	if (call->doubt) {
		payload_of(c)[CALL_MODE_AT] = CALL_RECALLS;
		return ST_OK;
	}
	call->has_id = call->wants_id;
	if (!call->has_id)
		return had_id ? resize_head(c, CALL_REQUEST_HEAD, PROTO_CALL_HEAD) : ST_OK;
	if (!had_id)
		KV_TRY(resize_head(c, PROTO_CALL_HEAD, CALL_REQUEST_HEAD));
	payload_of(c)[CALL_MODE_AT] = CALL_TRIES;
	put_u16(payload_of(c) + CALL_SHARD_AT, c->call_shard);
	put_u64(payload_of(c) + CALL_SINCE_AT,
			clock_mono_ns() - c->call_since_ns < SINCE_TRUSTED_NS ? c->call_since : 0);
	return proc_random(payload_of(c) + CALL_ID_AT, CALL_ID_BYTES);
}

Status
call_ids_take_answer(kv_client *c, Call *call, bool *again)
{
	const uint8_t *head = call->answer.data;

	call->doubt = false;
	if (call->answer.len < CALL_ANSWER_HEAD)
		return call_short_write_answer(c, PROTO_CALL);
	call->answer = slice_after(call->answer, CALL_ANSWER_HEAD);
	if (get_u64(head + CALL_SINCE_AT) != 0) {
		c->call_shard = get_u16(head + CALL_SHARD_AT);
		c->call_since = get_u64(head + CALL_SINCE_AT);
		c->call_since_ns = clock_mono_ns();
	}
	if (head[0] == CALL_ANSWERED)
		return ST_OK;
	if (head[0] != CALL_NOT_DONE && head[0] != CALL_NEEDS_PLAIN)
		return status_fail(ST_OUTCOME_UNKNOWN, "%.*s", (int) call->answer.len,
						   (const char *) call->answer.data);
	call->wants_id = head[0] == CALL_NOT_DONE;
	call->at_once = *again = true;
	return status_fail(ST_BUSY, "no leader has taken the command in time, and nothing was done");
}
