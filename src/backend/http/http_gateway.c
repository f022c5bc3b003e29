/*
 * http_gateway.c - etcd's JSON gateway: a POST to /v3/ is one call of backend/calls.h.
 *
 * Some of etcd's clients send JSON over HTTP instead of gRPC. This file converts their requests to protobuf and the
 * replies back, so that the same methods serve both.
 *
 * The head of a stream's answer leaves with its first reply. A failure before that is an ordinary error. A later one is
 * the last line, and the answer still ends properly.
 */
#include "backend/calls.h"
#include "backend/etcd.h"
#include "backend/users.h"
#include "common/big_endian.h"
#include "common/config.h"
#include "common/process_local.h"
#include "http_client.h"

#define JSON "application/json"

/* The gateway request that this process is serving. */
static CLIENT_STATE struct {
	const HttpHead *head;
	Call *call;
	/* The status line of a streamed answer is in Client.out, or has been sent. */
	bool begun;
} served;

/* ---- which requests */

static bool
take_prefix(Slice *s, const char *prefix)
{
	size_t len = strlen(prefix);

	if (!slice_has_prefix(*s, slice_of(prefix, len)))
		return false;
	*s = slice_of(s->data + len, s->len - len);
	return true;
}

static bool
take_version(Slice *path)
{
	return take_prefix(path, "/v3/") || take_prefix(path, "/v3beta/") || take_prefix(path, "/v3alpha/");
}

bool
http_is_gateway(const HttpClient *k, const HttpHead *h)
{
	Slice path = h->path;

	return h->method == HTTP_POST && take_version(&path) &&
		   (k->client.arrival.shared_port || (config.protocols & PROTOCOLS_ETCD) != 0);
}

bool
http_begins_gateway(Slice came)
{
	return take_prefix(&came, "POST ") && take_version(&came);
}

bool
http_gateway_has_path(Slice path)
{
	return take_version(&path);
}

const CallMethod *
http_gateway_method(Slice path)
{
	(void) take_version(&path);
	if (slice_has_prefix(path, slice_str("kv/lease/"))) /* older clients use this path */
		(void) take_prefix(&path, "kv/");
	for (size_t i = 0; i < etcd_service.count; i++)
		if (etcd_service.methods[i].http_path != NULL &&
			slice_eq(path, slice_str(etcd_service.methods[i].http_path)))
			return &etcd_service.methods[i];
	return NULL;
}

Slice
http_gateway_token(const HttpHead *h)
{
	Slice value = h->authorization;

	if (value.len >= strlen("Basic ") && http_same_word(slice_of(value.data, strlen("Basic ")), "Basic "))
		return slice_of(NULL, 0);
	(void) take_prefix(&value, "Bearer ");
	return value;
}

bool
http_gateway_wants_body(HttpClient *k, const HttpHead *h, size_t *max)
{
	Slice token = http_gateway_token(h);

	if (my_client->door.needs_login && token.len > 0 && token.len <= CALL_TOKEN_MAX) {
		calls_begin(&k->client, &etcd_service);
		(void) calls_admit(token);
	}
	*max = my_client->door.needs_login ? CALL_BEFORE_LOGIN_BYTES : HTTP_BODY_MAX;
	return h->body <= *max;
}

/* ---- answers */

int
http_gateway_code(CallCode code)
{
	static const short codes[CALL_CODES] = {
		[CALL_INVALID_ARGUMENT] = 400, [CALL_DEADLINE_EXCEEDED] = 504,   [CALL_NOT_FOUND] = 404,
		[CALL_ALREADY_EXISTS] = 409,   [CALL_PERMISSION_DENIED] = 403,   [CALL_RESOURCE_EXHAUSTED] = 429,
		[CALL_ABORTED] = 409,          [CALL_FAILED_PRECONDITION] = 412, [CALL_OUT_OF_RANGE] = 400,
		[CALL_UNIMPLEMENTED] = 501,    [CALL_UNAVAILABLE] = 503,         [CALL_UNAUTHENTICATED] = 401,
	};

	return codes[code] != 0 ? codes[code] : 500;
}

/* Append the JSON of a failed call. In a stream, "error" is an object, because etcd's clients expect that there. */
Status
http_gateway_put_error(Buf *out, const CallResult *result, bool in_stream)
{
	if (in_stream) {
		KV_TRY(buf_printf(out, "{\"error\":{\"grpc_code\":%d,\"http_code\":%d", (int) result->code,
						  http_gateway_code(result->code)));
	} else {
		KV_TRY(buf_printf(out, "{\"error\":"));
		KV_TRY(http_put_text(out, result->text));
	}
	KV_TRY(buf_printf(out, ",\"message\":"));
	KV_TRY(http_put_text(out, result->text));
	KV_TRY(buf_printf(out, ",\"code\":%d", (int) result->code));
	if (result->detail[0] != '\0') {
		KV_TRY(buf_printf(out, ",\"kvd_detail\":"));
		KV_TRY(http_put_text(out, result->detail));
	}
	return buf_printf(out, in_stream ? "}}\n" : "}");
}

Status
http_gateway_unavailable(Buf *out, const HttpHead *h, bool closing, const char *text)
{
	HttpAnswer a = { .code = 503, .type = JSON, .fields = "Retry-After: 1\r\n" };
	Buf body = { 0 };
	Status st = http_gateway_put_error(&body, &(CallResult){ CALL_UNAVAILABLE, text, "", false }, false);

	a.body = slice_buf(&body);
	if (st == ST_OK)
		st = http_answer(out, h, closing, &a);
	buf_free(&body);
	return st;
}

static Status
answer_body(HttpClient *k, int code)
{
	const HttpAnswer a = { .code = code, .type = JSON, .fields = "", .body = slice_buf(&k->body) };

	return http_answer(&k->client.out, served.head, k->client.closing, &a);
}

static Status
answer_error(HttpClient *k, const CallResult *result)
{
	buf_clear(&k->body);
	KV_TRY(http_gateway_put_error(&k->body, result, false));
	return answer_body(k, http_gateway_code(result->code));
}

static Status
answer_status(HttpClient *k, Status st)
{
	CallResult result = { .detail = "" };

	audit_error(st);
	result.code = etcd_service.explain(st, &result.text);
	*(result.text == NULL ? &result.text : &result.detail) = status_detail();
	return answer_error(k, &result);
}

/* Append the call's next reply as JSON. */
static Status
put_reply(Buf *out, Call *call)
{
	Slice output = call_output(call),
		  reply = slice_of(output.data + CALL_PREFIX, get_big_u32(output.data + 1));

	KV_TRY(etcd_service.to_json(call->method, reply, out));
	call_sent(call, CALL_PREFIX + reply.len);
	return ST_OK;
}

static Status
send_body(HttpClient *k)
{
	if (!served.begun)
		KV_TRY(http_begin_stream(&k->client, served.head, JSON));
	served.begun = true;
	return http_put_chunk(&k->client.out, served.head, slice_buf(&k->body));
}

/* Each line is a chunk of its own: some clients parse chunks, not lines. */
static Status
send_lines(HttpClient *k, Call *call)
{
	while (call_output(call).len > 0) {
		KV_TRY(buf_set(&k->body, slice_str("{\"result\":")));
		KV_TRY(put_reply(&k->body, call));
		KV_TRY(buf_append(&k->body, "}\n", 2));
		KV_TRY(send_body(k));
	}
	return ST_OK;
}

static Status
send_result(HttpClient *k, Call *call, const CallResult *result)
{
	buf_clear(&k->body);
	if (result->code != CALL_OK && !served.begun)
		return answer_error(k, result);
	if (call->method->kind == CALL_UNARY) {
		KV_TRY(call_output(call).len > 0 ? put_reply(&k->body, call) : buf_append(&k->body, "{}", 2));
		return answer_body(k, 200);
	}
	if (result->code != CALL_OK) {
		KV_TRY(http_gateway_put_error(&k->body, result, true));
		KV_TRY(send_body(k));
		buf_clear(&k->body);
	}
	return send_body(k);
}

static Status
send_news(Client *c, bool *more)
{
	Call *call = calls_next_news();

	*more = false;
	if (call == NULL)
		return ST_OK;
	if (call->method->kind != CALL_UNARY)
		KV_TRY(send_lines(http_client(c), call));
	if (call_result(call) == NULL)
		return ST_OK;
	KV_TRY(send_result(http_client(c), call, call_result(call)));
	call_close(call);
	served.call = NULL;
	return ST_OK;
}

/* ---- requests */

static bool
is_blank(Slice text)
{
	for (size_t i = 0; i < text.len; i++)
		if (strchr(" \t\r\n", text.data[i]) == NULL || text.data[i] == '\0')
			return false;
	return true;
}

/* Append the body's JSON values as messages with their prefixes. Only a stream of requests takes more than one. */
Status
http_gateway_put_requests(Buf *out, const CallMethod *method, Slice body)
{
	static const uint8_t prefix[CALL_PREFIX];
	bool many = method->kind == CALL_EACH || method->kind == CALL_STREAM;

	if (is_blank(body))
		return many ? ST_OK : buf_append(out, prefix, sizeof prefix);
	do {
		size_t at = out->len;

		KV_TRY(buf_append(out, prefix, sizeof prefix));
		KV_TRY(etcd_service.from_json(method, &body, out));
		put_big_u32(out->data + at + 1, (uint32_t) (out->len - at - CALL_PREFIX));
	} while (many && !is_blank(body));
	return ST_OK;
}

static Status
open_call(HttpClient *k, const CallMethod *method)
{
	const CallStart start = { .method = method, .token = http_gateway_token(served.head), .gateway = true };

	if (!k->has_value && my_client->door.needs_login)
		return users_refuse();
	if (!k->has_value)
		return status_fail(ST_VALUE_TOO_LARGE, "a request has at most %zu bytes", CALL_REQUEST_MAX);
	if (start.token.len > CALL_TOKEN_MAX)
		return status_fail(ST_LOGIN_FAILED, "the token is too long");
	buf_clear(&k->body);
	KV_TRY(http_gateway_put_requests(&k->body, method, k->value));
	calls_begin(&k->client, &etcd_service);
	served.call = call_open(&start);
	if (served.call == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a call");
	call_receive(served.call, slice_buf(&k->body));
	call_end_requests(served.call);
	return ST_OK;
}

Status
http_gateway(HttpClient *k, const HttpHead *h)
{
	static const CallTransport transport = { .send = send_news };
	const CallMethod *method = http_gateway_method(h->path);
	Status st;

	served.head = h;
	served.begun = false;
	if (method == NULL)
		return answer_error(
			k, &(CallResult){ CALL_NOT_FOUND, "Not Found", "etcd's API has no such path", false });
	st = open_call(k, method);
	if (st != ST_OK)
		return answer_status(k, st);
	st = calls_serve(&k->client, &transport);
	calls_reset_identity();
	return st == ST_OK && served.call != NULL ? status_fail(ST_CLOSED, "the server stops") : st;
}
