/*
 * http_exchange.c - answers plain HTTP requests of etcd's API that have come by HTTP/2 (backend/http.h).
 *
 * A proxy may send requests for the JSON form of that API (the *gateway*), and for pages such as /health, on the same
 * connection as gRPC. An *exchange* is one such request with its answer.
 *
 * They must not block each other, and each may have another user. The scheduler of gRPC's requests (*calls*) already
 * provides that, and limits their memory. So each exchange becomes a call: JSON is converted to protobuf and back, and
 * a page is served by a private method. Runs in a backend.
 */
#include <stdio.h>

#include "backend/calls.h"
#include "backend/etcd.h"
#include "backend/users.h"
#include "common/big_endian.h"
#include "common/process_local.h"
#include "common/slice_take.h"
#include "http_client.h"

#define JSON "application/json"
/* The most bytes that all incomplete request bodies of one connection may have together. */
#define BODIES_MAX ((size_t) 64 << 20)

static CLIENT_STATE size_t bodies_bytes;

/* ---- pages. A request has the target, a zero and Accept. A reply has the code (2), the type, a zero, the body. */

static Status
reply_page(Call *call, const HttpAnswer *a, Slice body)
{
	uint8_t code[2];
	Buf *out;

	put_u16(code, (uint16_t) a->code);
	KV_TRY(call_reply_begin(call, &out));
	KV_TRY(buf_append(out, code, sizeof code));
	KV_TRY(buf_append(out, a->type, strlen(a->type) + 1));
	KV_TRY(buf_append_slice(out, body));
	return call_reply_end(call);
}

static Status
step_page(Call *call)
{
	HttpHead h = { .method = HTTP_GET, .accept = call->request };
	HttpAnswer a = { .code = 200, .type = HTTP_TEXT };
	/* An empty client is enough, because these pages use only k.body. */
	HttpClient k = { 0 };
	Status st;

	h.query = slice_take_until(&h.accept, '\0');
	h.path = slice_take_until(&h.query, '?');
	st = http_etcd_page(&k, &h, &a);
	if (st == ST_OK)
		st = reply_page(call, &a, slice_buf(&k.body));
	buf_free(&k.body);
	if (st == ST_LOGIN_NEEDED)
		return call_fail(call, CALL_UNAUTHENTICATED, status_detail());
	return st == ST_NOT_FOUND ? call_fail(call, CALL_NOT_FOUND, status_detail()) : st;
}

static const CallMethod page_method = { .path = "", .any_shards = true, .step = step_page };

/* ---- requests */

static HttpHead
head_of(const HttpFields *q)
{
	HttpHead h = { .query = q->target, .host = q->host, .origin = q->origin };

	h.path = slice_take_until(&h.query, '?');
	return h;
}

bool
http_exchange_serves(const Client *c, const HttpFields *q)
{
	return q->post ? http_gateway_has_path(head_of(q).path) : q->reads && c->arrival.own_port;
}

static void
send_request(HttpExchange *x, Slice messages)
{
	call_receive(x->call, messages);
	call_end_requests(x->call);
}

/* Fail the exchange's call with `code` and the last status detail. */
static void
fail_exchange(HttpExchange *x, CallCode code)
{
	(void) !call_fail(x->call, code, status_detail());
}

static void
ask_for_page(HttpExchange *x, const HttpFields *q)
{
	uint8_t prefix[CALL_PREFIX] = { 0 };

	put_big_u32(prefix + 1, (uint32_t) (q->target.len + 1 + q->accept.len));
	call_receive(x->call, slice_of(prefix, sizeof prefix));
	call_receive(x->call, q->target);
	call_receive(x->call, slice_of("", 1));
	send_request(x, q->accept);
}

bool
http_exchange_open(HttpExchange *x, Client *c, const HttpFields *q, void *owner)
{
	const HttpHead h = head_of(q);
	const CallMethod *method = q->post ? http_gateway_method(h.path) : NULL;
	Status tls = !q->post && http_is_etcd_probe(h.path) ? ST_OK : client_check_tls(c);
	Status st = tls == ST_OK ? http_guard(&h, http_peer_is_loopback()) : tls;
	const CallStart start = { .method = method != NULL ? method : &page_method,
							  .token = st == ST_OK ? q->token : slice_of(NULL, 0),
							  .gateway = true,
							  .among_others = true,
							  .owner = owner };

	*x = (HttpExchange){ .call = call_open(&start), .awaits_body = method != NULL };
	if (x->call == NULL)
		return false;
	if (st != ST_OK)
		fail_exchange(x, CALL_PERMISSION_DENIED);
	else if (!q->post)
		ask_for_page(x, q);
	else if (method == NULL)
		(void) !call_fail(x->call, CALL_NOT_FOUND, "Not Found");
	return true;
}

static void
drop_body(HttpExchange *x)
{
	bodies_bytes -= x->body.len;
	secret_wipe(x->body.data, x->body.len);
	buf_free(&x->body);
	x->awaits_body = false;
}

static Status
keep_body(HttpExchange *x, Slice bytes)
{
	if (my_client->door.needs_login && x->body.len + bytes.len > CALL_BEFORE_LOGIN_BYTES)
		return users_refuse();
	if (x->body.len + bytes.len > HTTP_BODY_MAX)
		return status_fail(ST_VALUE_TOO_LARGE, "a request has at most %zu bytes", CALL_REQUEST_MAX);
	if (bodies_bytes + bytes.len > BODIES_MAX)
		return status_fail(ST_BUSY, "the connection has 64 MB of unfinished requests");
	KV_TRY(buf_append_slice(&x->body, bytes));
	bodies_bytes += bytes.len;
	return ST_OK;
}

void
http_exchange_receive(HttpExchange *x, Slice bytes, bool last)
{
	Buf messages = { 0 };
	Status st;

	if (!x->awaits_body || call_result(x->call) != NULL)
		return;
	st = keep_body(x, bytes);
	if (st == ST_OK && !last)
		return;
	if (st == ST_OK)
		st = http_gateway_put_requests(&messages, x->call->method, slice_buf(&x->body));
	if (st == ST_OK)
		send_request(x, slice_buf(&messages));
	else
		call_refuse(x->call, st);
	buf_free(&messages);
	drop_body(x);
}

/* ---- answers */

static Status
take_page(HttpExchange *x, Slice reply)
{
	Slice rest = slice_of(reply.data + 2, reply.len - 2);
	Slice type = slice_take_until(&rest, '\0');

	x->code = get_u16(reply.data);
	snprintf(x->type, sizeof x->type, "%.*s", (int) type.len, (const char *) type.data);
	return buf_append_slice(&x->out, rest);
}

/*
 * Turns the call's next reply into output of the exchange. The call keeps the reply until its text has left, so that
 * the limit on unsent replies counts it.
 */
static Status
take_reply(HttpExchange *x, Slice output)
{
	Slice reply = slice_of(output.data + CALL_PREFIX, get_big_u32(output.data + 1));
	bool in_stream = x->call->method->kind != CALL_UNARY;

	x->reply_bytes = CALL_PREFIX + reply.len;
	x->code = 200;
	x->ends = !in_stream;
	if (x->call->method == &page_method)
		return take_page(x, reply);
	KV_TRY(buf_append_slice(&x->out, slice_str(in_stream ? "{\"result\":" : "")));
	KV_TRY(etcd_service.to_json(x->call->method, reply, &x->out));
	return buf_append_slice(&x->out, slice_str(in_stream ? "}\n" : ""));
}

static Status
take_result(HttpExchange *x, const CallResult *result)
{
	bool begun = x->code != 0;

	x->ends = true;
	if (!begun)
		x->code = result->code == CALL_OK ? 200 : http_gateway_code(result->code);
	return result->code == CALL_OK ? ST_OK : http_gateway_put_error(&x->out, result, begun);
}

Status
http_exchange_output(HttpExchange *x, Slice *out)
{
	if (x->out_at == x->out.len && !x->ends) {
		call_sent(x->call, x->reply_bytes);
		buf_free(&x->out);
		x->out_at = x->reply_bytes = 0;
		snprintf(x->type, sizeof x->type, JSON);
		if (call_output(x->call).len > 0)
			KV_TRY(take_reply(x, call_output(x->call)));
		else if (call_result(x->call) != NULL)
			KV_TRY(take_result(x, call_result(x->call)));
	}
	*out = x->out.len > 0 ? slice_of(x->out.data + x->out_at, x->out.len - x->out_at) : slice_of(NULL, 0);
	return ST_OK;
}

void
http_exchange_sent(HttpExchange *x, size_t bytes)
{
	x->out_at += bytes;
	if (bytes > 0)
		calls_client_reads();
}

void
http_exchange_free(HttpExchange *x)
{
	drop_body(x);
	buf_free(&x->out);
}
