/*
 * http_forward.c - forwards HTTP requests for keys to the leader or to another shard. Runs in a backend.
 *
 * A client may ask a node that cannot serve its key. That node can answer with a redirect, but not every client can
 * follow one. So with the setting follower_requests = forward, or the request's option `forward`, the node sends the
 * request on, and returns the answer. The handler runs here first, and its refusal tells which node to ask.
 *
 * backend/route.h does the sending and the retries, as for the Redis and binary protocols. This file describes an HTTP
 * request to it, and turns the outcome into an HTTP answer.
 */
#include "common/proto.h"
#include "http_relay.h"
#include "http_options.h"

/* The request to which RouteRequest.parsed points. */
typedef struct Relayed {
	/* `head` is the request as the client sent it, and `sent` is the form that another node gets. */
	const HttpHead *head, *sent;
	Slice body;
	HttpServe serve;
} Relayed;

static bool
may_forward(const HttpClient *k, const HttpHead *h)
{
	return route_forwards(&k->router, http_forward_asked(h) == 0);
}

bool
http_forward_wants_body(const HttpClient *k, const HttpHead *h, Status st)
{
	return st == ST_OK || (st == ST_NOT_LEADER && (may_forward(k, h) || k->node.greeted));
}

/* Appends the encoded request for forwarding. This implements RouteRequest.put(). */
static Status
put_parsed(const void *parsed, Buf *out)
{
	const Relayed *r = parsed;

	return http_relay_put_request(out, r->sent, r->body);
}

static RouteRequest
route_request_of(const Relayed *r, int timeout_ms)
{
	bool write = r->head->method != HTTP_GET && r->head->method != HTTP_HEAD;

	return (RouteRequest){ .write = write,
						   .once = write,
						   .tag = r->head->method,
						   .timeout_ms = timeout_ms,
						   .slow = true,
						   .parsed = r,
						   .put = put_parsed };
}

static HttpJob
job_of(const HttpClient *k, const HttpHead *h, HttpServe serve)
{
	int asked_ms = http_forward_asked(h);

	return (HttpJob){ .head = h,
					  .sent = h,
					  .serve = serve,
					  .timeout_ms = asked_ms != 0 ? asked_ms : PROTO_DEADLINE_MS,
					  .forwards = route_forwards(&k->router, asked_ms == 0) };
}

static Status
run_job(HttpClient *k, const HttpJob *job)
{
	const Relayed r = { job->head, job->sent, k->has_value ? k->value : slice_of(NULL, 0), job->serve };
	RouteRequest q;

	if (k->client.pooled)
		return http_pool_serve(k, job);
	if (!job->forwards)
		return job->serve(k, job->head);
	q = route_request_of(&r, job->timeout_ms);
	return route_run(&k->router, &q);
}

Status
http_serve_or_forward(HttpClient *k, const HttpHead *h, HttpServe serve, bool borrows)
{
	HttpJob job = job_of(k, h, serve);
	Status st;

	job.borrows = borrows;
	job.reads_key = !borrows && (h->method == HTTP_GET || h->method == HTTP_HEAD);
	if (!client_is_borrowed(&k->client) || k->relays)
		return run_job(k, &job);
	/* Only find the destination, because the pool backend has the link to it. */
	k->router.following = job.forwards;
	st = serve(k, h);
	k->router.following = false;
	return st;
}

Status
http_serve_or_forward_as(HttpClient *k, const HttpHead *h, const HttpHead *sent, int wait_ms, HttpServe serve)
{
	HttpJob job = job_of(k, h, serve);

	job.sent = sent;
	job.timeout_ms += wait_ms;
	return run_job(k, &job);
}

Status
http_forward_fetch(HttpClient *k, const HttpHead *h, uint16_t shard, int timeout_ms, Slice *body)
{
	const Relayed r = { .head = h, .sent = h };
	const RouteRequest q = route_request_of(&r, timeout_ms);
	HttpReply reply;
	RouteAnswer a;
	Status st = route_ask(&k->router, shard, &q, &a);
	bool whole;

	if (st == ST_TIMEOUT || a.elected)
		return status_fail(ST_TIMEOUT, "no leader can be reached");
	KV_TRY(st);
	if (!http_reply_parse(a.bytes, &reply))
		return status_fail(ST_BAD_REQUEST, "the answer of its node cannot be read");
	*body = slice_of(a.bytes.data + reply.head, a.bytes.len - reply.head);
	whole = !reply.chunked && body->len == reply.length;
	if (reply.code == 200 && whole)
		return ST_OK;
	if (!whole)
		/* Close the connection, or the rest of this answer would be taken for the next one. */
		relay_end(&a.via->relay);
	return status_fail(ST_BAD_REQUEST, "its node answers with HTTP code %d", reply.code);
}

/* ---- RouteKind */

/* Handle an answer in which the other node only names the next destination. Shard 0 means the same shard's leader. */
static Status
take_redirect(RouteRelay *l, const HttpHead *h, uint16_t shard)
{
	if (route_redirect(l->router, shard != 0 ? shard : l->destination, slice_of(NULL, 0)))
		return ST_OK;
	(void) status_fail(ST_BUSY, "shard %u has this key, and its address is not known here yet",
					   (unsigned) shard);
	return http_refuse(http_client(l->router->client), h, ST_BUSY, 0);
}

static Status
put_answer(RouteRelay *l, const RouteRequest *q, const RelayItem *i)
{
	HttpClient *k = http_client(l->router->client);
	const Relayed *r = q->parsed;
	HttpReply reply;
	Status st;

	if (!http_reply_parse(relay_answer(&l->relay, i), &reply))
		return http_refuse(
			k, r->head, status_fail(ST_OUTCOME_UNKNOWN, "the answer of %s cannot be read", l->relay.address),
			0);
	/* Later reads of this connection see the write, local ones too. Another shard's versions say nothing here. */
	if (l->destination == ROUTE_LEADER && reply.version > k->client.own.told_version)
		k->client.own.told_version = reply.version;
	if (!reply.elsewhere)
		k->forwarded = (HttpForwarded){ .to = l->destination, .code = reply.code };
	st = reply.elsewhere ? take_redirect(l, r->head, (uint16_t) reply.shard)
						 : http_relay_answer(&l->relay, k, r->head, i, &reply);
	if (reply.closes)
		relay_end(&l->relay);
	return st;
}

static Status
run_here(Router *router, const RouteRequest *q, const RouteRelay *doubt)
{
	const Relayed *r = q->parsed;

	/* No write is sent twice, so there is never any doubt. */
	(void) doubt;
	return r->serve(http_client(router->client), r->head);
}

static Status
refuse_routed(Router *router, const RouteRequest *q, RouteDestination destination, Status why,
			  const RouteRelay *doubt)
{
	const Relayed *r = q->parsed;

	(void) destination;
	/* If the other node does not know the request, running it here redirects the client. */
	if (why == ST_UNKNOWN_COMMAND)
		return run_here(router, q, doubt);
	return http_refuse(http_client(router->client), r->head, why, 0);
}

const RouteKind http_route_kind = {
	.relay = &http_relay_kind,
	.relay_size = sizeof(RouteRelay),
	.answer = put_answer,
	.run = run_here,
	.refuse = refuse_routed,
	.take_back = http_frame_take_back,
};
