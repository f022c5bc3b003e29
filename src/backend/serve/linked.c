/*
 * linked.c - feeds forwarded requests to a stand-in client, and packs its answers (linked.h).
 *
 * The process that has a client's socket forwards some requests to another node, or slow ones to a local worker, in
 * messages called *frames*. The receiver should run them with the usual code, which only knows a Client with an input
 * and an output buffer. So a frame becomes the input of a stand-in, the *linked* client, and its output becomes frames
 * again. The last one says how far the requests have run and why they ended, so that the sender can retry the rest.
 */
#include "linked.h"

#include "backend/audit_keys.h"
#include "backend/ops.h"
#include "backend/pool.h"
#include "ipc/cutoff.h"
#include "port/clock.h"

Status
linked_begin(const RequestFrame *q, bool from_node)
{
	Client *c = my_client;

	/* Rule O8: the last frame has left nothing. Only another node's own questions subscribe. */
	KV_ASSERT(client_interruption(c) == ST_OK && !c->read.is_open && c->txn == NULL && !op_writes_wait(c));
	KV_ASSERT(c->out.len == 0 && (c->pooled || !c->subscribed));
	c->linked = c->known = true;
	c->closing = c->input_ended = false;
	c->link.refused = ST_OK;
	c->link.refused_for = 0;
	c->link.needs_time = false;
	c->in_at = c->link.answered_in = c->own.version = c->receiving.discard = 0;
	c->own.told_version = q->told_version;
	cutoff_set_at(q->cutoff_ms < UINT64_MAX / MS_NS ? q->cutoff_ms * MS_NS : 0);
	KV_TRY(outcome_log_begin(&q->identified));
	KV_TRY(c->protocol->pool->take_context(c, q->context, from_node));
	return buf_set(&c->in, q->requests);
}

static Status
put_answers(Client *c, uint64_t id, AnswerFrame *a, Buf *frames)
{
	a->told_version = c->own.told_version;
	a->answers = outcome_log_gave_up() ? slice_of(NULL, 0) : slice_buf(&c->out);
	KV_TRY(frame_put_answer(frames, id, a));
	c->out.len = c->link.answered_in = 0;
	return ST_OK;
}

Status
linked_put_piece(Client *c, uint64_t id, Buf *frames)
{
	if (outcome_log_gave_up())
		return status_fail(ST_CLOSED, "the sender has to recall its requests");
	if (outcome_log_is_on())
		c->outcome_log->is_torn = c->link.answered_in == 0;
	return put_answers(c, id, &(AnswerFrame){ .done = (uint32_t) c->link.answered_in }, frames);
}

static AnswerEnd
end_of(const Client *c, Status st)
{
	if (outcome_log_gave_up())
		return ANSWER_FAILED;
	if (outcome_log_is_recalling() && st == ST_OK && c->link.refused == ST_OK)
		return c->outcome_log->lacks_outcomes ? ANSWER_UNKNOWN : ANSWER_RECALLED;
	if (c->closing && (st == ST_OK || st == ST_CLOSED))
		return ANSWER_CLOSES;
	if (st != ST_OK || c->in_at < c->in.len)
		return ANSWER_FAILED;
	if (c->link.refused == ST_OK)
		return ANSWER_COMPLETE;
	if (c->link.refused != ST_WRONG_SHARD)
		return c->link.needs_time ? ANSWER_NEEDS_TIME : ANSWER_NOT_LEADER;
	return c->link.refused_for != 0 ? ANSWER_REDIRECTED : ANSWER_WRONG_SHARD;
}

Status
linked_put_end(Client *c, Status st, uint64_t id, Buf *frames)
{
	AnswerFrame a = { .end = end_of(c, st), .shard = c->link.refused_for };

	audit_keys_send();
	a.done = a.end != ANSWER_FAILED ? (uint32_t) c->in_at : 0;
	secret_wipe(c->in.data, c->in.len);
	c->in.len = c->in_at = 0;
	buf_clear(&c->key);
	KV_TRY(c->protocol->pool->put_context(c, &c->key));
	a.context = slice_buf(&c->key);
	KV_TRY(put_answers(c, id, &a, frames));
	outcome_log_end();
	return ST_OK;
}
