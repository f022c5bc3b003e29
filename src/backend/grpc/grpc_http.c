/*
 * grpc_http.c - serves plain HTTP requests that arrive on an HTTP/2 connection, among gRPC's.
 *
 * Besides gRPC, etcd's API has a JSON form (the *gateway*), and pages such as /health on the port etcd_port. A proxy
 * that speaks HTTP/2 sends all of these on one connection, so kvd's server for HTTP/1.1 never sees them. Each such
 * stream gets an HttpExchange (backend/http.h), which produces the answer and is scheduled like a gRPC request (a
 * *call*). This file moves headers and body between the two, within the limits of flow control.
 */
#include <stdlib.h>

#include "backend/http.h"
#include "common/integer.h"
#include "grpc_streams.h"

/*
 * A refusal first waits for up to this much of the request's body, because curl drops an answer that ends the stream
 * before it has sent everything.
 */
#define SKIP_BYTES ((size_t) 16384)

typedef struct HttpStream {
	HttpExchange exchange;
	bool head_only;
	/* The bytes of the request's body for which a refusal still waits. */
	size_t to_skip;
	/* The links of the list GrpcClient.http_streams. */
	struct HttpStream *next, **link;
} HttpStream;

static Slice
text_of(const GrpcText *t)
{
	return slice_of(t->given ? t->bytes : NULL, t->len);
}

static HttpFields
request_of(const GrpcRequest *q)
{
	return (HttpFields){ .post = q->post,
						 .reads = q->get || q->head,
						 .target = slice_of(q->path, q->path_len),
						 .host = text_of(&q->host),
						 .origin = text_of(&q->origin),
						 .accept = text_of(&q->accept),
						 .token = slice_of(q->token, q->token_len) };
}

bool
grpc_is_http(const GrpcClient *g)
{
	const HttpFields q = request_of(&g->request);

	return !g->request.grpc && !g->request.malformed && http_exchange_serves(&g->client, &q);
}

Status
grpc_open_http(GrpcClient *g, H2Stream *s)
{
	const HttpFields q = request_of(&g->request);
	HttpStream *h = calloc(1, sizeof *h);

	if (h == NULL || !http_exchange_open(&h->exchange, &g->client, &q, s)) {
		free(h);
		return h2_reset_stream(&g->h2, s, H2_REFUSED_STREAM);
	}
	h->head_only = g->request.head;
	h->to_skip = call_result(h->exchange.call) != NULL ? SKIP_BYTES : 0;
	h->next = g->http_streams;
	h->link = &g->http_streams;
	if (h->next != NULL)
		h->next->link = &h->next;
	g->http_streams = h;
	s->owner = h->exchange.call;
	s->translator = h;
	return grpc_receive_http(g, s, slice_of(NULL, 0));
}

Status
grpc_receive_http(GrpcClient *g, H2Stream *s, Slice bytes)
{
	HttpStream *h = s->translator;
	HttpExchange *x = &h->exchange;

	if (h->to_skip > 0) {
		h->to_skip = s->ended || bytes.len >= h->to_skip ? 0 : h->to_skip - bytes.len;
		call_add_news(x->call);
	}
	http_exchange_receive(x, bytes, s->ended);
	return x->awaits_body ? h2_grant_stream(&g->h2, s) : ST_OK;
}

void
grpc_free_http(struct HttpStream *h)
{
	*h->link = h->next;
	if (h->next != NULL)
		h->next->link = h->link;
	http_exchange_free(&h->exchange);
	free(h);
}

static Status
send_head(GrpcClient *g, H2Stream *s, const HttpExchange *x)
{
	char code[INTEGER_TEXT_MAX + 1];

	buf_clear(&g->block);
	KV_TRY(hpack_put(&g->block, ":status", slice_of(code, integer_format_u64((uint64_t) x->code, code))));
	KV_TRY(hpack_put(&g->block, "content-type", slice_str(x->type)));
	KV_TRY(hpack_put(&g->block, "cache-control", slice_str("no-store")));
	KV_TRY(hpack_put(&g->block, "x-content-type-options", slice_str("nosniff")));
	if (x->code == 401)
		KV_TRY(hpack_put(&g->block, "www-authenticate", slice_str("Basic realm=\"kvd\"")));
	return h2_send_headers(&g->h2, s, slice_buf(&g->block));
}

Status
grpc_send_http(GrpcClient *g, H2Stream *s)
{
	HttpStream *h = s->translator;
	HttpExchange *x = &h->exchange;
	Call *call = x->call;
	size_t sent = 0;
	Slice output, share;

	if (h->to_skip > 0)
		return ST_OK;
	KV_TRY(http_exchange_output(x, &output));
	if (x->code == 0)
		return ST_OK;
	if (!s->answered)
		KV_TRY(send_head(g, s, x));
	if (h->head_only)
		output.len = 0;
	share = slice_of(output.data, output.len < GRPC_SHARE_BYTES ? output.len : GRPC_SHARE_BYTES);
	KV_TRY(h2_send_data(&g->h2, s, share, &sent));
	http_exchange_sent(x, sent);
	if (!x->ends || sent < output.len) {
		if (sent > 0 && sent == share.len)
			call_add_news(call);
		return ST_OK;
	}
	grpc_free_http(h);
	call_close(call);
	return h2_end_data(&g->h2, s);
}
