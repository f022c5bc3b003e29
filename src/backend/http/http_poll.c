/*
 * http_poll.c - a GET of a key with the option `wait`: a long poll.
 *
 * It is an ordinary GET that is repeated whenever the key may have changed. An answer that tells nothing new is taken
 * back. The waiting happens on this node, also if the GETs are forwarded to the leader. Only another shard has to wait
 * itself. It does so for a second at a time, so this node notices when the client has gone.
 */
#include "backend/sleep.h"
#include "http_kv.h"
#include "http_reply.h"
#include "port/clock.h"

#define REMOTE_WAIT_MS 1000

typedef struct Poll {
	uint64_t deadline_ns;
	int unchanged; /* the code of an answer that tells nothing new */
	bool remote;   /* another shard has given the last answer */
	Buf query;     /* of a forwarded GET */
} Poll;

/* Wait for a write of the key, and for its deadline. The key's internal form changes if a shard is founded. */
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

static int
remote_wait_ms(const Poll *p)
{
	uint64_t now = clock_mono_ns(), left_ms = now < p->deadline_ns ? (p->deadline_ns - now) / MS_NS + 1 : 0;

	return !p->remote ? 0 : left_ms < REMOTE_WAIT_MS ? (int) left_ms : REMOTE_WAIT_MS;
}

/* Append the answer to one GET. *final: it stays, since it tells something new or the time is over. */
static Status
look(HttpClient *k, const HttpHead *h, Poll *p, bool *final)
{
	Buf *out = &k->client.out;
	size_t mark = out->len;
	int wait_ms = remote_wait_ms(p);
	HttpHead sent = *h;
	HttpReply reply = { 0 };

	KV_TRY(http_query_without(h, "wait", &p->query));
	if (wait_ms > 0)
		KV_TRY(buf_printf(&p->query, "%swait=%dms", p->query.len > 0 ? "&" : "", wait_ms));
	sent.query = p->query.len > 0 ? slice_buf(&p->query) : slice_of(NULL, 0);
	k->forwarded = (HttpForwarded){ .to = ROUTE_HERE };
	KV_TRY(http_serve_or_forward_as(k, h, &sent, wait_ms, http_kv));
	p->remote = k->forwarded.to > ROUTE_LEADER;
	if (k->forwarded.to != ROUTE_HERE) /* a part of a large answer has left already */
		reply.code = k->forwarded.code;
	else if (!http_reply_parse(slice_of(out->data + mark, out->len - mark), &reply))
		reply.code = 0;
	*final = reply.code != p->unchanged || clock_mono_ns() >= p->deadline_ns;
	if (!*final)
		out->len = mark;
	return ST_OK;
}

static Status
await_change(Client *c, const Poll *p)
{
	const ClientSleep how = { .deadline_ns = p->remote ? 0 : p->deadline_ns, .needs_leader = !p->remote };
	unsigned woken;

	return client_sleep(c, &how, &woken);
}

static Status
poll_key(HttpClient *k, const HttpHead *h, Poll *p)
{
	for (;;) {
		bool final;
		Status st = add_interests(k, h);

		if (st != ST_OK)
			return http_refuse(k, h, st, 0);
		KV_TRY(look(k, h, p, &final));
		if (final)
			return ST_OK;
		st = await_change(&k->client, p);
		k->client.closing |= st == ST_SHUTTING_DOWN;
		if (st != ST_OK)
			return st == ST_CLOSED ? st : http_refuse(k, h, st, 0);
	}
}

Status
http_poll(HttpClient *k, const HttpHead *h)
{
	Poll p = { 0 };
	HttpKv q;
	Status st = http_kv_parse(h, &k->key, &q);

	if (st != ST_OK)
		return http_refuse(k, h, st, 0);
	p.deadline_ns = clock_mono_ns() + q.wait_ms * MS_NS;
	p.unchanged = q.none_match.match != MATCH_NOTHING ? 304 : 404;
	op_end_read(&k->client);
	st = poll_key(k, h, &p);
	wait_clear();
	buf_free(&p.query);
	return st;
}
