/*
 * http_poll.c - a long poll: an HTTP GET of a key that waits until the key appears or changes (option `wait`).
 *
 * It saves the client from asking again and again. The server runs an ordinary GET, and discards the answer if that is
 * 304 Not Modified or, without If-None-Match, 404. It repeats the GET whenever the key may have changed, until the time
 * is over. A follower sees the changes in its own log, so it does the waiting itself even if it forwards each GET to
 * the leader. It cannot see the changes of another shard, so that shard is asked to wait, or is polled.
 */
#include <stdlib.h>

#include "backend/sleep.h"
#include "common/integer.h"
#include "http_kv.h"
#include "http_reply.h"
#include "port/clock.h"

/*
 * How long another shard is asked to wait at a time. A backend outside the pool sleeps for the answer and does not
 * notice a shutdown meanwhile, so it uses the shorter time.
 */
#define REMOTE_WAIT_MS 25000
#define SLEEPING_WAIT_MS 1000
/* A shard without links is polled at this interval instead, because there are too few borrowed backends to wait. */
#define REMOTE_POLL_NS (250 * MS_NS)

typedef struct HttpPoll {
	uint64_t deadline_ns;
	/* The HTTP status code that means that the key has not changed: 304 or 404. */
	int unchanged;
	/* Another shard has given the last answer. */
	bool remote;
	/* A GET is under way. */
	bool looks;
	/* The answer of the GET goes to the client, because it tells something new or the time is over. */
	bool final;
	/* How long the current GET asks another shard to wait. */
	int wait_ms;
	/* The value of wait_changes() before the current GET. */
	uint32_t changes;
	/* The monotonic time at which the GET is repeated even without a change. */
	uint64_t again_ns;
	/* The query with which the GET is forwarded. */
	Buf query;
} Poll;

/*
 * Ask to be woken when the key is written or expires. This is repeated for each GET, because the key's internal form
 * changes if a shard is founded.
 */
static Status
add_interests(HttpClient *k, const HttpHead *h)
{
	Snapshot s;
	Slice key;
	HttpKv q;
	Entry e;
	Status st;

	KV_TRY(http_kv_parse(h, &k->key, &q));
	key = op_key_in_place(q.key);
	wait_clear();
	wait_add(interest_key(key));
	kvstore_begin_read(&s, 0);
	st = kvstore_peek(&s, key, &e);
	kvstore_end_read();
	if (st == ST_OK)
		wait_set_time(e.expire_ms);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
begin_look(HttpClient *k, const HttpHead *h, Poll *p)
{
	uint64_t now = clock_mono_ns(), left_ms = now < p->deadline_ns ? (p->deadline_ns - now) / MS_NS + 1 : 0;

	p->looks = true;
	p->wait_ms = p->remote ? (int) min_u64(left_ms, k->client.pooled ? REMOTE_WAIT_MS : SLEEPING_WAIT_MS) : 0;
	p->again_ns = p->remote ? now + REMOTE_POLL_NS : now;
	KV_TRY(add_interests(k, h));
	p->changes = wait_changes();
	KV_TRY(http_query_without(h, "wait", &p->query));
	return p->wait_ms > 0 ? buf_printf(&p->query, "%swait=%dms", p->query.len > 0 ? "&" : "", p->wait_ms)
						  : ST_OK;
}

/* Run one GET. Its answer stays in the client's output only if it is final, which p->final tells. */
static Status
run_one_get(HttpClient *k, const HttpHead *h, Poll *p)
{
	Buf *out = &k->client.out;
	size_t out_start = out->len;
	HttpHead sent = *h;
	HttpReply reply = { 0 };
	Status st;

	sent.query = p->query.len > 0 ? slice_buf(&p->query) : slice_of(NULL, 0);
	k->forwarded = (HttpForwarded){ .to = ROUTE_HERE };
	k->router.holds_answers = true;
	st = http_serve_or_forward_as(k, h, &sent, p->wait_ms, http_kv);
	k->router.holds_answers = false;
	/* Only a value comes in pieces. */
	p->final |= st != ST_OK && out->len > out_start;
	KV_TRY(st);
	p->looks = false;
	p->remote = (k->client.pooled ? k->trip.to : k->forwarded.to) > ROUTE_LEADER;
	p->again_ns = p->remote ? min_u64(p->again_ns, p->deadline_ns) : p->deadline_ns;
	/* A part of a large answer has been sent already. */
	if (k->forwarded.to != ROUTE_HERE)
		reply.code = k->forwarded.code;
	else if (out->len == out_start ||
			 !http_reply_parse(slice_of(out->data + out_start, out->len - out_start), &reply))
		reply.code = 0;
	p->final |= reply.code != p->unchanged || clock_mono_ns() >= p->deadline_ns;
	if (!p->final)
		out->len = out_start;
	return ST_OK;
}

static Status
give_up(HttpClient *k, const HttpHead *h, Status why)
{
	k->client.closing |= why == ST_SHUTTING_DOWN;
	return http_refuse(k, h, why, 0);
}

static bool
is_due(const Client *c, const Poll *p)
{
	return p->changes != wait_changes() || (c->pool.woken & WOKEN_ROLE) != 0 ||
		   clock_mono_ns() >= p->again_ns;
}

static Status
poll_key(HttpClient *k, const HttpHead *h, Poll *p)
{
	Client *c = &k->client;
	Status st = ST_OK;

	if (k->request.resumes && !p->final && (!p->looks || p->wait_ms > 0))
		st = client_check_wait(!p->remote);
	/* Close the connection to the other shard, which need not wait any longer. */
	if (st != ST_OK && p->looks) {
		route_end(&k->router);
		k->trip.under_way = false;
	}
	if (st == ST_OK && !p->looks && is_due(c, p))
		st = begin_look(k, h, p);
	if (st != ST_OK)
		return give_up(k, h, st);
	if (p->looks)
		KV_TRY(run_one_get(k, h, p));
	if (p->final)
		return ST_OK;
	op_end_read(c);
	if ((st = client_check_wait(!p->remote)) != ST_OK)
		return give_up(k, h, st);
	return client_park(
		c, (Park){ .on = PARK_CHANGE, .until_ns = p->changes != wait_changes() ? 1 : p->again_ns });
}

void
http_poll_end(HttpClient *k)
{
	if (k->poll == NULL)
		return;
	wait_clear();
	buf_free(&k->poll->query);
	free(k->poll);
	k->poll = NULL;
}

Status
http_poll(HttpClient *k, const HttpHead *h)
{
	HttpKv q;
	Status st;

	if (k->poll == NULL) {
		if ((st = http_kv_parse(h, &k->key, &q)) != ST_OK)
			return http_refuse(k, h, st, 0);
		if ((k->poll = calloc(1, sizeof *k->poll)) == NULL)
			return http_refuse(k, h, status_fail(ST_OUT_OF_MEMORY, "no memory for a long poll"), 0);
		k->poll->deadline_ns = clock_mono_ns() + (client_is_borrowed(&k->client) ? 0 : q.wait_ms * MS_NS);
		k->poll->unchanged = q.none_match.match != MATCH_NOTHING ? 304 : 404;
		op_end_read(&k->client);
	}
	st = poll_key(k, h, k->poll);
	if (st != ST_PARKED)
		http_poll_end(k);
	return st;
}
