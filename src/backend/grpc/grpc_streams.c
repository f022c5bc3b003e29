/*
 * grpc_streams.c - each stream of HTTP/2 carries one call. The stream's owner is the call, and the call's the stream.
 *
 * The code of HTTP/2 knows no gRPC, and the scheduler of etcd's requests (*calls*, backend/calls.h) knows no HTTP/2.
 * This file joins them: headers open a call, data feeds it, and its result becomes the trailers. A call has *news*
 * when its stream needs attention. It then sends a bounded share, so that a large reply does not delay the others.
 */
#include "grpc_streams.h"

#include <stdio.h>

_Static_assert(GRPC_TOKEN_MAX <= CALL_TOKEN_MAX && H2_STREAMS_MAX <= CALLS_MAX, "the calls take what comes");

/* ---- answers */

/* End a stream with the call's result. If nothing was sent yet, headers and trailers go out as a single block. */
static Status
end_stream(GrpcClient *g, H2Stream *s, const CallResult *result)
{
	if (result->refused && !s->answered)
		return h2_reset_stream(&g->h2, s, H2_REFUSED_STREAM);
	if (result->code == CALL_OK && s->answered)
		return h2_end_stream(&g->h2, s, grpc_success_block());
	KV_TRY(buf_set(&g->block, s->answered ? slice_of(NULL, 0) : grpc_answer_block()));
	KV_TRY(grpc_put_status(&g->block, (int) result->code, result->text, result->detail));
	return h2_end_stream(&g->h2, s, slice_buf(&g->block));
}

static Status
send_output(GrpcClient *g, H2Stream *s, Call *call)
{
	Slice output = call_output(call);
	Slice share = slice_of(output.data, output.len < GRPC_SHARE_BYTES ? output.len : GRPC_SHARE_BYTES);
	size_t sent;

	if (output.len == 0)
		return ST_OK;
	if (!s->answered)
		KV_TRY(h2_send_headers(&g->h2, s, grpc_answer_block()));
	KV_TRY(h2_send_data(&g->h2, s, share, &sent));
	call_sent(call, sent);
	if (sent == share.len && sent < output.len)
		call_add_news(call);
	return ST_OK;
}

static Status
send_news(GrpcClient *g, Call *call)
{
	H2Stream *s = call_owner(call);
	Status st;

	if (s->translator != NULL)
		return grpc_send_http(g, s);
	KV_TRY(send_output(g, s, call));
	if (call_result(call) == NULL)
		return call_wants_input(call) ? h2_grant_stream(&g->h2, s) : ST_OK;
	if (call_output(call).len > 0)
		return ST_OK;
	st = end_stream(g, s, call_result(call));
	call_close(call);
	return st;
}

Status
grpc_send(Client *c, bool *more)
{
	GrpcClient *g = grpc_client(c);

	for (Call *call; c->out.len < OUT_FLUSH_BYTES && (call = calls_next_news()) != NULL;)
		KV_TRY(send_news(g, call));
	*more = calls_have_news();
	return calls_want_input() ? h2_grant_connection(&g->h2) : ST_OK;
}

/* ---- requests */

static void
on_field(void *arg, Slice name, Slice value)
{
	grpc_request_add(&((GrpcClient *) arg)->request, name, value);
}

static void
on_drop_fields(void *arg)
{
	grpc_request_clear(&((GrpcClient *) arg)->request);
}

static Status
refuse_stream(GrpcClient *g, H2Stream *s, CallCode code, const char *text)
{
	return end_stream(g, s, &(CallResult){ code, text, "", false });
}

static Status
open_call(GrpcClient *g, H2Stream *s, bool too_large)
{
	const GrpcRequest *q = &g->request;
	const CallStart start = { .method = calls_method(slice_of(q->path, q->path_len)),
							  .token = slice_of(q->token, q->token_len),
							  .timeout_ns = q->timeout_ns,
							  .needs_leader = q->needs_leader,
							  .owner = s };
	char text[GRPC_PATH_MAX + 32];

	/* If the header was too large, a proxy's field may have been missed. */
	if (q->proxied || too_large)
		calls_come_by_proxy();
	if (!too_large && grpc_is_http(g))
		return grpc_open_http(g, s);
	if (client_check_tls(&g->client) != ST_OK)
		return refuse_stream(g, s, CALL_PERMISSION_DENIED, status_detail());
	if (too_large)
		return refuse_stream(g, s, CALL_RESOURCE_EXHAUSTED, "the header fields of a call have at most 16 KB");
	if (!q->post || !q->grpc)
		return h2_end_stream(&g->h2, s, grpc_unsupported_block());
	if (q->malformed)
		return refuse_stream(g, s, CALL_INTERNAL, "grpc-timeout is malformed, or the token is too long");
	if (start.method == NULL) {
		snprintf(text, sizeof text, "unknown method %.*s", (int) q->path_len, (const char *) q->path);
		return refuse_stream(g, s, CALL_UNIMPLEMENTED, text);
	}
	s->owner = call_open(&start);
	if (s->owner == NULL)
		return h2_reset_stream(&g->h2, s, H2_REFUSED_STREAM);
	if (s->ended)
		call_end_requests(s->owner);
	return ST_OK;
}

static Status
on_begin(void *arg, H2Stream *s, bool too_large)
{
	Status st = open_call(arg, s, too_large);

	on_drop_fields(arg);
	return st;
}

static Status
on_data(void *arg, H2Stream *s, Slice bytes)
{
	if (s->translator != NULL)
		return grpc_receive_http(arg, s, bytes);
	call_receive(s->owner, bytes);
	if (s->ended)
		call_end_requests(s->owner);
	if (call_result(s->owner) != NULL || !call_wants_input(s->owner))
		return ST_OK;
	return h2_grant_stream(&((GrpcClient *) arg)->h2, s);
}

static void
on_reset(void *arg, H2Stream *s)
{
	(void) arg;
	if (s->translator != NULL)
		grpc_free_http(s->translator);
	call_close(s->owner);
}

static void
on_writable(void *arg, H2Stream *s)
{
	(void) arg;
	call_add_news(s->owner);
}

const H2Events grpc_events = {
	.field = on_field,
	.drop_fields = on_drop_fields,
	.begin = on_begin,
	.data = on_data,
	.reset = on_reset,
	.writable = on_writable,
};
