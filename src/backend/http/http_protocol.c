/*
 * http_protocol.c - HTTP as a backend sees it: a client comes, sends requests one after the other, and leaves.
 */
#include "backend/activity.h"
#include "backend/calls.h"
#include "backend/monitor.h"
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

#define PLACES_NOT_KEPT 10 /* one in so many */

static Client *
begin(void)
{
	HttpClient *k = calloc(1, sizeof *k);

	if (k == NULL)
		return NULL;
	k->router = (Router){ .kind = &http_route_kind, .client = &k->client };
	return &k->client;
}

/*
 * A first line that begins with capital letters and ends in HTTP/1.0 or HTTP/1.1: "GET key" is Redis. One that is too
 * long for either, or will not come whole, is known by what stands behind the letters.
 */
static Beginning
begins(Slice came, bool all)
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

static void
look_at_peer(HttpClient *k)
{
	k->guarded = http_peer_is_loopback(&k->client);
	k->same_machine = identity()->loopback;
	/* Clients keep connections that they may need again, each a process. Not the last tenth of them. */
	k->brief =
		config.max_backends - procslot_count_duty(DUTY_SERVING) < config.max_backends / PLACES_NOT_KEPT;
	k->met = true;
}

/* Only the first request of a connection is searched for it, so that the others cost nothing more. */
static void
note_library(const HttpHead *h, Slice head)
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

/* Nobody knows where the next request would begin, or wants to read so far. */
static Status
refuse_bytes(Client *c, Status why)
{
	c->closing = true;
	http_client(c)->unread = true;
	c->request_since_ns = 0;
	audit_error(why);
	return http_error(&c->out, NULL, true, why == ST_VALUE_TOO_LARGE ? 413 : 400, "", why, status_detail());
}

/* Not all of a request has come. */
static Status
wait_for_more(Client *c)
{
	if (c->request_since_ns == 0)
		c->request_since_ns = clock_mono_ns();
	return ST_OK;
}

/* The body behind the head, of at most `max` bytes. *used: its bytes as they came, if it is whole: k->has_value. */
static Status
take_body(HttpClient *k, const HttpHead *h, size_t max, uint8_t *p, size_t n, size_t *used)
{
	if (h->chunked) {
		KV_TRY(http_chunks(&k->chunks, p, n, max, &k->has_value));
		if (!k->has_value) /* the framing can be hundreds of times as large as the body */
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

/* In a pool backend: a write joins those that wait. If it is refused instead, their answers have to come first. */
static Status
serve_after_writes(HttpClient *k, const HttpHead *h)
{
	Client *c = &k->client;
	size_t mark;

	if (!op_write_fits(c, &(WriteOptions){ .ack = ACK_QUORUM }, 1, HTTP_HEAD_MAX + k->value.len))
		KV_TRY(op_write_commit(c, false));
	mark = c->out.len;
	KV_TRY(http_serve(k, h));
	if (c->out.len == mark || !op_writes_wait(c))
		return ST_OK;
	KV_TRY(buf_set(&k->body, slice_of(c->out.data + mark, c->out.len - mark)));
	c->out.len = mark;
	KV_TRY(op_write_commit(c, false));
	return buf_append_slice(&c->out, slice_buf(&k->body));
}

/*
 * A body that this request does not need is thrown away; one without a length, or not yet sent, ends the connection.
 * used: head and body as far as they were taken.
 */
static Status
serve(HttpClient *k, const HttpHead *h, size_t used)
{
	Client *c = &k->client;
	bool rest =
		!k->has_value && (h->chunked || h->expects_continue || h->body > (uint64_t) config.max_value_size);
	Status st;

	c->in_at += used;
	c->request_since_ns = 0;
	k->looked = 0;
	c->closing |= !h->keep_alive || (k->brief && !h->from_node) || rest || c->reserved_slot ||
				  child_retire || k->admitted == ST_TLS_NEEDED;
	if (!c->closing && !k->has_value)
		c->discard = h->body;
	k->unread = c->closing && !k->has_value && (h->body > 0 || h->chunked);
	if (monitor_wants())
		http_show(k, h);
	st = op_writes_wait(c) ? serve_after_writes(k, h) : http_serve(k, h);
	if (slow_is_due())
		http_judge(k, h);
	if (op_writes_wait(c))
		http_note_waiting(k, h);
	else
		k->slow.waiting = 0;
	k->has_value = k->continued = false;
	k->value = slice_of(NULL, 0);
	k->chunks = (HttpChunks){ 0 };
	return st;
}

/* One request, if all of it is here that is needed. False: wait for more. */
static bool
next_request(HttpClient *k, Status *st)
{
	Client *c = &k->client;
	uint8_t *p = c->in.data + c->in_at;
	size_t n = c->in.len - c->in_at, end, used = 0, max;
	bool wanted;
	HttpHead h;

	if (n >= 2 && p[0] == '\r' && p[1] == '\n') {
		c->in_at += 2; /* some clients send an empty line behind a body: RFC 9112 2.2 */
		c->request_since_ns = 0;
		k->looked = 0;
		return true;
	}
	*st = http_head_end(slice_of(p, n), &k->looked, &end);
	if (*st == ST_OK && end == 0) {
		*st = wait_for_more(c);
		return false;
	}
	if (*st == ST_OK)
		*st = http_head_parse(slice_of(p, end), &h);
	if (!k->met && *st == ST_OK)
		note_library(&h, slice_of(p, end));
	if (!k->met)
		look_at_peer(k);
	if (*st == ST_OK)
		k->admitted = http_admit(k, &h);
	wanted = *st == ST_OK && k->admitted == ST_OK && !c->reserved_slot && http_wants_body(k, &h, &max);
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
	*st = serve(k, &h, end + used);
	if (h.authorization.data != NULL)
		client_wipe(c);
	return true;
}

/* In a pool backend: are the remaining requests left for another pipeline? */
static bool
stops_early(const Client *c)
{
	return c->pooled && c->in_at > 0 && (client_is_interrupted(c) || clock_mono_ns() >= c->slice_ends_ns);
}

static Status
handle(Client *c)
{
	uint64_t since_ns = 0;
	Status st = ST_OK;

	stopwatch_restart();
	while (st == ST_OK && !c->closing && client_discard(c) && c->in_at < c->in.len && !stops_early(c) &&
		   next_request(http_client(c), &st))
		if (st == ST_OK &&
			(c->out.len >= OUT_FLUSH_BYTES || (c->in_at < c->in.len && work_answers_are_due(&since_ns))))
			st = client_send(c);
	if (st == ST_OK)
		st = op_write_commit(c, false);
	if (http_client(c)->slow.waiting > 0 && slow_is_due_at_end())
		http_judge(http_client(c), NULL);
	http_client(c)->slow.waiting = 0;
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
	size_t looked = 0, end = 0;

	return asks_for(came, "/v1/watch") && http_head_end(came, &looked, &end) == ST_OK && end > 0 &&
		   http_head_parse(slice_of(came.data, end), h) == ST_OK && http_wants_event_stream(h);
}

/* Whoever can say why it does not serve is alive. A browser that was too early asks again by itself: Refresh. */
static Status
refuse(Buf *out, Slice came, Status code, const char *text)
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
	return http_error(out, is_event_source(came, &h) ? &h : NULL, true, 503, later, code, text);
}

static void
shrink(Client *c, size_t keep)
{
	route_shrink(&http_client(c)->router, keep);
	if (http_client(c)->body.cap > keep)
		buf_free(&http_client(c)->body);
	if (http_client(c)->key.cap > keep)
		buf_free(&http_client(c)->key);
}

static void
end(Client *c)
{
	if (http_client(c)->unread)
		conn_finish(&c->conn); /* it was told off in the middle of sending */
	calls_end();
	route_end(&http_client(c)->router);
	resp_guest_end();
	buf_free(&http_client(c)->body);
	buf_free(&http_client(c)->key);
	buf_free(&http_client(c)->asked);
}

const Protocol http_protocol = {
	.name = "HTTP",
	.alpn = TLS_ALPN_HTTP,
	.setting = PROTOCOLS_HTTP,
	.guest_of = PROTOCOLS_ETCD,
	.idle_timeout = &config.http_idle_timeout,
	.comes_back = true,
	.checks_tls = true,
	.begin = begin,
	.begins = begins,
	.handle = handle,
	.answer_write = http_kv_answer,
	.write_answer_max = HTTP_WRITE_ANSWER_MAX,
	.refuse = refuse,
	.shrink = shrink,
	.end = end,
};
