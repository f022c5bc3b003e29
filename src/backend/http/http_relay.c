/*
 * http_relay.c - writes an HTTP request that is forwarded to another node, and copies its answer to the client.
 *
 * Forwarding to the leader or to another shard spares the client a redirect. backend/relay.h manages the connection (a
 * Relay) and the retries for any protocol, and this file supplies what is special to HTTP. The other end is
 * http_node.c. Both run in backends.
 *
 * The other node trusts this connection to say which user is asking, so a client must not be able to smuggle a request
 * into it. Therefore the request line and the headers are rebuilt from their parsed form, with the length of the body
 * that this node has counted.
 */
#include "http_relay.h"

#include "common/proto.h"
#include "port/clock.h"

#define COMMON_FIELDS "Host: kvd\r\nConnection: " HTTP_NODE_OPTION "\r\n"

/* ---- answers, as the relay sees them */

/* Returns the length of the answer's body, which is 0 if the request (whose method is the item's tag) was HEAD. */
static uint64_t
body_length(const RelayItem *i, const HttpReply *reply)
{
	return i->tag == HTTP_HEAD ? 0 : reply->length;
}

/* Is the body left on the connection, to be copied in pieces? Chunked and large bodies are, to save memory. */
static bool
is_streamed(const RelayItem *i, const HttpReply *reply)
{
	return i->tag != HTTP_HEAD && (reply->chunked || reply->length > OUT_FLUSH_BYTES);
}

/* Finds the HTTP answer to a forwarded request at the front of `in`. This implements RelayKind.answer(). */
static bool
answer_to(const RelayItem *i, Slice in, size_t *len, bool *refused)
{
	HttpReply reply;

	*len = 0;
	if (!http_reply_parse(in, &reply))
		return false;
	if (reply.head == 0)
		return true;
	*len = reply.head + (is_streamed(i, &reply) ? 0 : (size_t) body_length(i, &reply));
	if (*len > in.len)
		*len = 0;
	/* The relay would try again on this connection, and a write that is sent into a closing one is in doubt. */
	*refused = reply.elsewhere && reply.shard == 0 && !reply.closes;
	return true;
}

/* ---- the greeting and the login */

/* Appends an HTTP request that carries a step of the login between nodes. This implements RelayKind.put_ask(). */
static Status
put_ask(Buf *out, Slice payload)
{
	KV_TRY(buf_printf(out, "POST " HTTP_NODE_PATH " HTTP/1.1\r\n" COMMON_FIELDS "Content-Length: %zu\r\n\r\n",
					  payload.len));
	return buf_append_slice(out, payload);
}

/*
 * Send a greeting or a login step to the other node, and wait for its answer. *body is valid until more is received.
 * Returns false if the connection cannot be used any more.
 */
static bool
send_and_await(Relay *r, Slice payload, uint64_t deadline_ns, HttpReply *reply, Slice *body)
{
	Buf request = { 0 };
	bool ok = put_ask(&request, payload) == ST_OK && relay_say(r, slice_buf(&request), deadline_ns);

	buf_free(&request);
	*reply = (HttpReply){ 0 };
	while (ok && (reply->head == 0 || relay_heard(r).len < reply->head + reply->length))
		ok =
			relay_hear(r, deadline_ns) &&
			(r->in.len == 0 || (http_reply_parse(relay_heard(r), reply) && reply->length <= OUT_FLUSH_BYTES));
	if (!ok)
		return false;
	*body = slice_of(relay_heard(r).data + reply->head, (size_t) reply->length);
	r->in_at += reply->head + body->len;
	return true;
}

/* Sends a step of the login between nodes, and waits for its answer. This implements RelayKind.ask(). */
static bool
ask_login_step(Relay *r, Slice payload, Slice *answer, uint64_t deadline_ns)
{
	HttpReply reply;

	if (!send_and_await(r, payload, deadline_ns, &reply, answer) || reply.closes)
		return false;
	if (reply.code != 200)
		*answer = slice_of(NULL, 0);
	return true;
}

static bool prepare_connection(Relay *r, bool fresh, uint64_t deadline_ns);

const RelayKind http_relay_kind = { .prepare = prepare_connection,
									.ask = ask_login_step,
									.answer = answer_to,
									.put_ask = put_ask,
									.ask_tag = HTTP_POST };

/* Prepares the connection for forwarding requests. This implements RelayKind.prepare(). */
static bool
prepare_connection(Relay *r, bool fresh, uint64_t deadline_ns)
{
	Slice answer = { 0 };
	HttpReply reply;

	/* If an answer came before all of its request was sent, the other node still waits for the rest. */
	if (!fresh)
		return r->sent >= r->send_to && relay_speak(r, &http_relay_kind, false, false, deadline_ns);
	if (!send_and_await(r, slice_of(NULL, 0), deadline_ns, &reply, &answer))
		return false;
	if (reply.code == 503 && slice_has_prefix(answer, slice_str("{\"error\":\"TOO_MANY_CONNECTIONS\"")))
		relay_record_full(r);
	if (reply.code != 200 && reply.code != 503)
		relay_record_unsupported(r);
	return reply.code == 200 && !reply.closes &&
		   relay_speak(r, &http_relay_kind, true, slice_eq(answer, slice_str("1")), deadline_ns);
}

/* ---- the request */

static Status
put_field(Buf *out, const char *name, Slice value)
{
	return value.data == NULL
			   ? ST_OK
			   : buf_printf(out, "%s: %.*s\r\n", name, (int) value.len, (const char *) value.data);
}

Status
http_relay_put_request(Buf *out, const HttpHead *h, Slice body)
{
	KV_TRY(buf_printf(out, "%s %.*s", http_method_name(h->method), (int) h->path.len,
					  (const char *) h->path.data));
	if (h->query.data != NULL)
		KV_TRY(buf_printf(out, "?%.*s", (int) h->query.len, (const char *) h->query.data));
	KV_TRY(buf_printf(out, " HTTP/1.1\r\n" COMMON_FIELDS));
	/*
	 * Without a cluster secret, this node cannot say which client it speaks for. Via keeps the other node from taking a
	 * remote or logged-in client for a local one.
	 */
	if (!identity()->loopback || identity()->login != LOGIN_NONE)
		KV_TRY(put_field(out, "Via", slice_str("1.1 kvd")));
	KV_TRY(put_field(out, "Content-Type", h->content_type));
	KV_TRY(put_field(out, "If-Match", h->if_match));
	KV_TRY(put_field(out, "If-None-Match", h->if_none_match));
	KV_TRY(buf_printf(out, "Content-Length: %zu\r\n\r\n", body.len));
	return buf_append_slice(out, body);
}

/* ---- the answer */

/* Wait until more of the body has come. */
static Status
hear_more(Relay *r)
{
	uint64_t deadline_ns = clock_mono_ns() + UINT64_C(1000000) * PROTO_DEADLINE_MS;

	for (size_t had = r->in.len - r->in_at; r->in.len - r->in_at == had;)
		if (!relay_hear(r, deadline_ns))
			return status_fail(ST_CLOSED, "%s does not send the rest of it", r->address);
	return ST_OK;
}

/*
 * Take n bytes off the connection to the other node. They go to the client if `keep` is set, and are dropped otherwise.
 */
static Status
copy_bytes(Relay *r, Client *c, uint64_t n, bool keep)
{
	while (n > 0) {
		size_t some;

		if (r->in.len == r->in_at)
			KV_TRY(hear_more(r));
		some = n < r->in.len - r->in_at ? (size_t) n : r->in.len - r->in_at;
		KV_TRY(buf_append(&c->out, relay_heard(r).data, keep ? some : 0));
		r->in_at += some;
		n -= some;
		if (c->out.len >= OUT_FLUSH_BYTES)
			KV_TRY(client_send(c));
	}
	return ST_OK;
}

/* Copy a chunked body to the client. The sizes and line ends around the chunks are copied only if `framed` is set. */
static Status
copy_chunks(Relay *r, Client *c, bool framed)
{
	for (;;) {
		size_t size, line;

		KV_TRY(http_chunk_line(relay_heard(r), &size, &line));
		if (line == 0) {
			KV_TRY(hear_more(r));
			continue;
		}
		KV_TRY(copy_bytes(r, c, line, framed));
		KV_TRY(copy_bytes(r, c, size, true));
		KV_TRY(copy_bytes(r, c, 2, framed));
		if (size == 0)
			return ST_OK;
	}
}

Status
http_relay_answer(Relay *r, HttpClient *k, const HttpHead *h, const RelayItem *item, const HttpReply *reply)
{
	/* The relayed header fields already say how long the body is. */
	HttpAnswer a = { .code = reply->code, .streamed = true };
	Client *c = &k->client;
	Status st;

	/* For HTTP/1.0, closing the connection ends the body. */
	c->closing |= reply->chunked && h->old;
	buf_clear(&k->body);
	KV_TRY(http_reply_fields(reply, !h->old, &k->body));
	a.fields = (const char *) k->body.data;
	a.body = slice_of(r->answers.data + item->answer_at + reply->head, item->answer_len - reply->head);
	KV_TRY(http_answer(&c->out, h, c->closing, &a));
	if (!is_streamed(item, reply))
		return ST_OK;
	st = reply->chunked ? copy_chunks(r, c, !h->old) : copy_bytes(r, c, reply->length, true);
	return st == ST_OK ? ST_OK : http_break_off(st);
}
