/*
 * http_protocol.c - reads the requests of an HTTP connection, and runs them one after the other.
 *
 * One port serves several protocols, each through a table of functions (backend/client.h). This one recognizes
 * HTTP/1.x by its first line, cuts the input into requests, and hands them to http_route.c. A body is only kept if its
 * handler wants it. A malformed request closes the connection, because the start of the next one is unknown.
 */
#include "backend/activity.h"
#include "backend/calls.h"
#include "backend/monitor.h"
#include "backend/pool.h"
#include "backend/resp.h"
#include "backend/identity.h"
#include "backend/work.h"
#include "common/config.h"
#include "http_client.h"
#include "common/process_local.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/tls.h"
#include <stdlib.h>

/* How long a deposed leader waits to learn what became of a client's write. */
#define NEXT_LEADER_MS 10000
/* New connections are not kept alive once less than 1/PLACES_NOT_KEPT of the allowed connections is free. */
#define KEEP_ALIVE_RESERVE 10

static Client *
http_begin_client(void)
{
	HttpClient *k = calloc(1, sizeof *k);

	if (k == NULL)
		return NULL;
	k->router = (Router){ .kind = &http_route_kind, .client = &k->client };
	return &k->client;
}

/*
 * Do a connection's first bytes begin an HTTP request? They do if the first line begins with capital letters and ends
 * in HTTP/1.0 or HTTP/1.1, whereas "GET key" is Redis. If the line is too long or will stay incomplete, a slash after
 * the first word decides.
 */
static Beginning
http_recognize(Slice came, bool all)
{
	const uint8_t *end = memchr(came.data, '\n', came.len);
	Slice line = slice_of(came.data, end != NULL ? (size_t) (end - came.data) : came.len);
	size_t letters = 0;

	while (letters < line.len && came.data[letters] >= 'A' && came.data[letters] <= 'Z')
		letters++;
	if (letters == 0 || (letters < line.len && came.data[letters] != ' '))
		return BEGINS_OTHERWISE;
	if (end == NULL && came.len <= HTTP_HEAD_MAX && !all)
		return BEGINS_UNSURE;
	if (end == NULL)
		return line.len - letters > 1 && came.data[letters + 1] == '/' ? BEGINS_SO : BEGINS_OTHERWISE;
	if (slice_has_suffix(line, slice_str("\r")))
		line.len--;
	return slice_has_suffix(line, slice_str(" HTTP/1.1")) || slice_has_suffix(line, slice_str(" HTTP/1.0"))
			   ? BEGINS_SO
			   : BEGINS_OTHERWISE;
}

/*
 * Is less than a tenth of the allowed connections free? HTTP clients keep idle connections open, and must not use up
 * the last ones that way.
 */
static bool
few_connections_are_free(const Client *c)
{
	int backends = procslot_count_duty(DUTY_SERVING);

	if (c->pooled)
		return pool_room_for_connections(backends) < config.max_connections / KEEP_ALIVE_RESERVE;
	return config.max_backends - backends < config.max_backends / KEEP_ALIVE_RESERVE;
}

static void
look_at_peer(HttpClient *k)
{
	k->guarded = http_peer_is_loopback();
	k->same_machine = identity()->loopback;
	k->brief = few_connections_are_free(&k->client);
	k->met = true;
}

/* Record the client's User-Agent. Only a connection's first request is searched for it, so the others cost nothing. */
static void
record_user_agent(const HttpHead *h, Slice head)
{
	const Slice name = slice_str("user-agent:");
	Slice line;

	while (http_next_element(&head, '\n', &line)) {
		Slice value;

		if (line.len <= name.len || !http_same_text(slice_of(line.data, name.len), name))
			continue;
		line = slice_of(line.data + name.len, line.len - name.len);
		if (http_next_element(&line, '\r', &value))
			activity_set_text(ACTIVITY_LIBRARY, value);
	}
	if (h->from_node)
		activity_set_node();
}

/*
 * Answer a malformed or oversized request, and close the connection. The start of the next request is unknown, or too
 * far away.
 */
static Status
refuse_bytes(Client *c, Status why)
{
	c->closing = true;
	c->pool.lingers = true;
	c->receiving.request_since_ns = 0;
	audit_error(why);
	return http_error(&c->out, NULL, true, why == ST_VALUE_TOO_LARGE ? 413 : 400, "", why, status_detail());
}

/* Record since when the current request has been incomplete. */
static Status
wait_for_more(Client *c)
{
	if (c->receiving.request_since_ns == 0)
		c->receiving.request_since_ns = clock_mono_ns();
	return ST_OK;
}

/*
 * Take the body, of at most `max` bytes, from the n bytes after the header fields. If it is complete, k->has_value is
 * set, and *used is its length on the wire.
 */
static Status
take_body(HttpClient *k, const HttpHead *h, size_t max, uint8_t *p, size_t n, size_t *used)
{
	if (h->chunked) {
		KV_TRY(http_chunks(&k->chunks, p, n, max, &k->has_value));
		/* Compact the chunks, because their framing can be hundreds of times as large as the body. */
		if (!k->has_value)
			k->client.in.len -= n - http_chunks_compact(&k->chunks, p, n);
		*used = k->chunks.at;
		k->value = slice_of(p, k->chunks.len);
	} else {
		k->has_value = n >= h->body;
		*used = (size_t) h->body;
		k->value = slice_of(p, *used);
	}
	if (k->has_value || !h->expects_continue || k->continued)
		return ST_OK;
	k->continued = true;
	return buf_printf(&k->client.out, "HTTP/1.1 100 Continue\r\n\r\n");
}

void
http_count(HttpClient *k, int command)
{
	if (k->request.command == 0 && !client_is_borrowed(&k->client))
		count_command(command);
	k->request.command = command;
}

static void
end_request(HttpClient *k)
{
	Client *c = &k->client;

	if (slow_is_due())
		http_end_lap(k, &k->request.head);
	k->request.runs = k->has_value = k->continued = false;
	k->value = slice_of(NULL, 0);
	k->chunks = (HttpChunks){ 0 };
	if (k->request.head.authorization.data != NULL)
		client_wipe(c);
	if (k->router.from_node && k->router.pending && k->router.to == ROUTE_LEADER) {
		c->link.refused = ST_NOT_LEADER;
		c->in.len = c->in_at = k->request.at;
	}
}

/* Runs the current request until it has its answer, or returns PARKED. */
static Status
run_request(HttpClient *k)
{
	Client *c = &k->client;
	HttpRequest *q = &k->request;
	Status st;

	c->in_at = q->end;
	c->closing |= q->closes || (!c->linked && (child_retire || (c->pooled && child_stop)));
	/* A node that has forwarded the request asks the next leader by itself. */
	c->leader_wait.limit_ms = k->router.from_node ? 0 : NEXT_LEADER_MS;
	c->leader_wait.keeps_deadline = true;
	st = http_serve(k, &q->head);
	if (st != ST_PARKED) {
		end_request(k);
		return st;
	}
	q->resumes = true;
	q->closes = c->closing;
	c->closing = false;
	c->in_at = q->at;
	return ST_PARKED;
}

/* Start a request and run it. `used` is the number of input bytes that its header fields and received body take. */
static Status
begin_request(HttpClient *k, const HttpHead *h, size_t used)
{
	Client *c = &k->client;

	k->request = (HttpRequest){ .head = *h, .at = c->in_at, .end = c->in_at + used, .runs = true };
	c->receiving.request_since_ns = 0;
	k->searched = 0;
	if (!c->linked)
		trace_begin(&c->trace);
	if (h->trace != 0 && c->trace.hop == 0)
		c->trace = (Trace){ .id = h->trace, .is_used = true };
	if (monitor_wants() && !client_is_borrowed(c))
		http_show(k, h);
	return run_request(k);
}

/*
 * Decide whether the connection stays open, and run the request. An unneeded body is discarded. If such a body is
 * chunked, too large, or waits for "100 Continue", the connection is closed instead.
 */
static Status
serve_request(HttpClient *k, const HttpHead *h, size_t used)
{
	Client *c = &k->client;
	bool rest =
		!k->has_value && (h->chunked || h->expects_continue || h->body > (uint64_t) config.max_value_size);

	c->closing |= !h->keep_alive || (k->brief && !h->from_node) || rest || c->peer.reserved_slot ||
				  child_retire || k->admitted == ST_TLS_NEEDED;
	if (!c->closing && !k->has_value)
		c->receiving.discard = h->body;
	c->pool.lingers |= c->closing && !k->has_value && (h->body > 0 || h->chunked);
	return begin_request(k, h, used);
}

static Status
serve_frame(HttpClient *k)
{
	HttpHead h;

	KV_TRY(http_frame_take(k, slice_buf(&k->client.in), &h));
	k->admitted = http_admit(k, &h);
	return begin_request(k, &h, k->client.in.len);
}

/*
 * If a pooled request is for etcd's gateway or from another node's relay, ask for a tunnel to a backend of its own, and
 * return true. Those requests keep state in their process, which starts as it would for a new client.
 */
static bool
asks_for_tunnel(HttpClient *k, const HttpHead *h)
{
	if (!k->client.pooled || (!h->from_node && !http_is_gateway(k, h)))
		return false;
	identity_set_local(k->same_machine);
	identity_reset();
	k->client.pool.needs_tunnel = true;
	return true;
}

/*
 * Parse and run the next request if enough of it has arrived. Returns false if the caller has to stop for now: more
 * input is needed, the request has parked or needs a tunnel, or it was malformed.
 */
static bool
next_request(HttpClient *k, Status *st)
{
	Client *c = &k->client;
	uint8_t *p = c->in.data + c->in_at;
	size_t n = c->in.len - c->in_at, end, used = 0, max;
	bool wanted;
	HttpHead h;

	if (n >= 2 && p[0] == '\r' && p[1] == '\n') {
		/* Some clients send an empty line after a body (RFC 9112 2.2). */
		c->in_at += 2;
		c->receiving.request_since_ns = 0;
		k->searched = 0;
		return true;
	}
	*st = http_head_end(slice_of(p, n), &k->searched, &end);
	if (*st == ST_OK && end == 0) {
		*st = wait_for_more(c);
		return false;
	}
	if (*st == ST_OK)
		*st = http_head_parse(slice_of(p, end), &h);
	if (!k->met && *st == ST_OK)
		record_user_agent(&h, slice_of(p, end));
	if (!k->met)
		look_at_peer(k);
	if (*st == ST_OK && asks_for_tunnel(k, &h))
		return false;
	if (*st == ST_OK)
		k->admitted = http_admit(k, &h);
	/* The login has to wait. */
	if (*st == ST_OK && k->admitted == ST_PARKED) {
		*st = ST_PARKED;
		return false;
	}
	wanted = *st == ST_OK && k->admitted == ST_OK && !c->peer.reserved_slot && http_wants_body(k, &h, &max);
	if (wanted)
		*st = take_body(k, &h, max, p + end, n - end, &used);
	if (*st != ST_OK) {
		*st = refuse_bytes(c, *st);
		return false;
	}
	if (wanted && !k->has_value) {
		*st = wait_for_more(c);
		return false;
	}
	*st = serve_request(k, &h, end + used);
	return *st != ST_PARKED;
}

static Status
after_request(Client *c, uint64_t *since_ns)
{
	bool more = c->in_at < c->in.len && !c->closing;

	if (c->out.len >= OUT_FLUSH_BYTES || (more && work_answers_are_due(since_ns)))
		KV_TRY(client_send(c));
	return more && client_should_yield(c) ? client_yield(c) : ST_OK;
}

static Status
http_handle(Client *c)
{
	HttpClient *k = http_client(c);
	uint64_t since_ns = 0;
	Status st = ST_OK;

	if (k->request.runs)
		KV_TRY(run_request(k));
	else if (c->linked)
		return serve_frame(k);
	while (st == ST_OK && !c->closing && client_discard(c) && c->in_at < c->in.len && next_request(k, &st))
		if (st == ST_OK)
			st = after_request(c, &since_ns);
	return st;
}

static bool
asks_for(Slice came, const char *path)
{
	return slice_has_prefix(came, slice_str("GET ")) &&
		   slice_has_prefix(slice_of(came.data + 4, came.len - 4), slice_str(path));
}

/* Is `came` a whole head that asks for Server-Sent Events? */
static bool
is_event_source(Slice came, HttpHead *h)
{
	size_t searched = 0, end = 0;

	return asks_for(came, "/v1/watch") && http_head_end(came, &searched, &end) == ST_OK && end > 0 &&
		   http_head_parse(slice_of(came.data, end), h) == ST_OK && http_wants_event_stream(h);
}

/*
 * Returns the HTTP code for refusing a connection that began with `came`. /readyz gets the code that it asks for,
 * because a load balancer closes all connections of a node that fails its check with another code.
 */
static int
code_of_refusal(Slice came)
{
	size_t searched = 0, end = 0;
	HttpHead h;

	if (!asks_for(came, "/readyz?") || http_head_end(came, &searched, &end) != ST_OK || end == 0 ||
		http_head_parse(slice_of(came.data, end), &h) != ST_OK)
		return 503;
	return http_unready_code(h.query);
}

/*
 * Protocol.refuse(): answer a connection that cannot be served. /livez still succeeds, because a server that can refuse
 * is alive. The header Refresh makes a browser that asked for / try again.
 */
static Status
http_refuse_connection(Buf *out, Slice came, Status code, const char *text)
{
	HttpAnswer a = { .code = 200, .type = HTTP_TEXT, .fields = "", .body = slice_str("ok\n") };
	const char *later = asks_for(came, "/ ") ? "Retry-After: 1\r\nRefresh: 1\r\n" : "Retry-After: 1\r\n";
	HttpHead h;

	if (code != ST_BAD_REQUEST && asks_for(came, "/livez "))
		return http_answer(out, NULL, true, &a);
	if (code == ST_BAD_REQUEST)
		return http_error(out, NULL, true, 403, "", code, text);
	if (http_begins_gateway(came))
		return http_gateway_unavailable(out, NULL, true, text);
	return http_error(out, is_event_source(came, &h) ? &h : NULL, true, code_of_refusal(came), later, code,
					  text);
}

static void
http_shrink_client(Client *c, size_t keep)
{
	route_shrink(&http_client(c)->router, keep);
	if (http_client(c)->body.cap > keep)
		buf_free(&http_client(c)->body);
	if (http_client(c)->key.cap > keep)
		buf_free(&http_client(c)->key);
}

static void
http_end_client(Client *c)
{
	if (c->pool.lingers && client_owns_backend(c))
		/* The client was refused while it was still sending. */
		conn_finish(&c->conn);
	http_poll_end(http_client(c));
	http_watch_end(http_client(c));
	calls_end();
	route_end(&http_client(c)->router);
	resp_embedded_end();
	buf_free(&http_client(c)->body);
	buf_free(&http_client(c)->key);
}

const Protocol http_protocol = {
	.name = "HTTP",
	.alpn = TLS_ALPN_HTTP,
	.setting = PROTOCOLS_HTTP,
	.shares_port_of = PROTOCOLS_ETCD,
	.idle_timeout = &config.http_idle_timeout,
	.comes_back = true,
	.checks_tls = true,
	.begin = http_begin_client,
	.begins = http_recognize,
	.handle = http_handle,
	.answer_write = http_kv_answer,
	.write_answer_max = HTTP_WRITE_ANSWER_MAX,
	.refuse = http_refuse_connection,
	.shrink = http_shrink_client,
	.end = http_end_client,
	.pool = &http_pool_kind,
};
