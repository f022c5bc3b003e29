/*
 * route_pipeline.c - a pipeline over several shards: each has one of its own, and the caller's handle knows the order.
 *
 * A program sends many requests without waiting, and expects the replies in the same order. Each request joins the
 * pipeline of its shard's inner handle, a *member* (route.h), and the program's handle notes which one that was.
 *
 * A shard refuses a request whose key has moved. It is sent again, to the right shard, when the program takes its
 * reply. A newer request for that key could overtake it. So after a refusal, the program cannot append requests until
 * it has taken all replies.
 *
 * Runs in the client's threads, with the caller's handle locked.
 */
#include <stdio.h>

#include "route.h"

#include "common/kv_assert.h"

/* Open c->aside, a second handle with the same options, which will learn the shard map when it connects. */
static Status
open_aside(kv_client *c)
{
	if (c->aside != NULL)
		return ST_OK;
	KV_TRY((Status) kv_open(&c->aside, "kv://localhost", NULL));
	c->aside->options = c->options;
	return ST_OK;
}

void
route_refused(kv_client *c, const Pending *p, kv_reply *r)
{
	const uint8_t *frame = c->out.data + (p->end - p->size - c->stream_start);
	Slice payload = slice_of(frame + PROTO_HEADER_SIZE, p->size - PROTO_HEADER_SIZE);

	c->mapped = c->refused = true;
	if (open_aside(c) != ST_OK)
		return;
	c->asking = c->aside;
	if (pipeline_append(c->aside, (ProtoCommand) p->command, payload, p->write, p->stamped) == ST_OK)
		(void) kv_get_reply(c->aside, r);
	c->asking = NULL;
}

Status
route_extend(const kv_client *c)
{
	if (c->refused)
		return status_fail(ST_BUSY, "keys are moving between shards: take all replies first");
	return ST_OK;
}

/* Choose the shard for a pipelined request. One without a key, such as PING, goes to the owner of the first range. */
static Status
choose_shard(const kv_client *c, ProtoCommand command, Slice payload, uint16_t *shard)
{
	RouteTarget to = { 0 };
	uint64_t failed;
	size_t n;

	if (route_has_key(command))
		KV_TRY(route_destination(c->router, command, payload, &to, &failed));
	*shard = to.shard != 0 ? to.shard : shard_map_ranges(&c->router->map, &n)->shard;
	return ST_OK;
}

Status
route_append(kv_client *c, ProtoCommand command, bool write, bool stamped)
{
	Slice payload = slice_of(c->out.data + PROTO_HEADER_SIZE, c->out.len - PROTO_HEADER_SIZE);
	uint16_t shard;
	kv_client *m;

	KV_DEBUG_ASSERT(handle_is_locked(c));
	KV_TRY(choose_shard(c, command, payload, &shard));
	KV_TRY(route_member(c, shard, slice_of(NULL, 0), true, &m));
	KV_TRY(pipeline_append(m, command, payload, write, stamped));
	c->pending[(c->pending_head + c->pending_count++) % KV_OUTSTANDING_MAX] =
		(Pending){ .command = (uint8_t) command, .write = write, .member = m };
	return ST_OK;
}

Status
route_flush(kv_client *c)
{
	size_t n;
	const RouteMember *m = route_members(c->router, &n);

	KV_DEBUG_ASSERT(handle_is_locked(c));
	for (size_t i = 0; i < n; i++)
		if (m[i].client != NULL)
			KV_TRY((Status) kv_flush(m[i].client));
	return ST_OK;
}

/* Send the pending requests of all shards, so that they all work while the client waits for one. */
static void
send_all(kv_client *c)
{
	size_t n;
	const RouteMember *m = route_members(c->router, &n);

	for (size_t i = 0; i < n; i++)
		if (m[i].client != NULL && m[i].client->pending_count > 0 && io_unsent(m[i].client) > 0)
			io_send_some(m[i].client);
}

/* Send the request in c->out to the shard that has its keys now, and put the outcome into *r. */
static void
ask_again(kv_client *c, const Pending *p, kv_reply *r)
{
	Call call = { .command = (ProtoCommand) p->command, .write = p->write, .deadline_at = 4 };
	ProtoHeader done = { .status = ST_OK };
	Status st = call_run(c, &call);

	*r = (kv_reply){ .command = p->command };
	if (st == ST_OK && pipeline_decode(&done, call.answer, r) != ST_OK)
		st = p->write ? call_short_write_answer(c, call.command) : call_short_answer(c, call.command);
	if (st == ST_OK)
		return;
	r->code = (int) st;
	r->detail = call.detail;
	snprintf(c->broken_text, sizeof c->broken_text, "%s", status_detail());
	r->value = (kv_bytes){ c->broken_text, strlen(c->broken_text) };
}

void
route_reply(kv_client *c, kv_client *m, kv_reply *r)
{
	const Pending *p = &m->pending[m->pending_head];
	const uint8_t *frame;
	Status st;

	KV_DEBUG_ASSERT(handle_is_locked(c));
	if (io_answers(m) == 0)
		send_all(c);
	c->asking = m;
	m->cancelled |= c->cancelled;
	(void) kv_get_reply(m, r);
	c->asking = NULL;
	if (r->code != KV_WRONG_SHARD)
		return;
	c->refused = true;
	/* The inner handle keeps the request's frame until the next append. */
	frame = m->out.data + (p->end - p->size - m->stream_start);
	st = call_again(c);
	if (st == ST_OK)
		st = buf_append(&c->out, frame + PROTO_HEADER_SIZE, p->size - PROTO_HEADER_SIZE);
	if (st == ST_OK)
		ask_again(c, p, r);
	c->out.len = c->out_sent = 0;
}
