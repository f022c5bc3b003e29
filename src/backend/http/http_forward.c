/*
 * http_forward.c - where a request for keys is served: here, by the leader, or by another shard. A backend.
 *
 * Each request is tried here first. With follower_requests = forward, or the client's option `forward`, a refusal that
 * would be a redirect becomes a destination instead (http_forward_takes()), and so does such a refusal by the next
 * node. The relay finds the leader and sends again what may be sent again; this file only follows from shard to shard.
 */
#include <stdlib.h>

#include "backend/shards.h"
#include "common/proto.h"
#include "http_link.h"
#include "http_options.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "port/clock.h"

#define LINKS 8        /* the first one is to the leader; other shards share the rest */
#define PROMPT_HOPS 2  /* to the leader, and on to the shard that it names */
#define PAUSE_US 20000 /* before each further hop: keys or leadership are on their way */

static bool
may_forward(const HttpClient *k, const HttpHead *h)
{
	return relay_allowed(http_forward_asked(h) == 0) && !k->node.greeted;
}

static int
timeout_of(const HttpHead *h)
{
	int asked_ms = http_forward_asked(h);

	return asked_ms != 0 ? asked_ms : PROTO_DEADLINE_MS;
}

bool
http_forward_wants_body(const HttpClient *k, const HttpHead *h, Status st)
{
	return st == ST_OK || (st == ST_NOT_LEADER && (may_forward(k, h) || k->node.greeted));
}

bool
http_forward_takes(HttpClient *k, Status st)
{
	HttpForward *f = &k->forward;

	if (!f->allowed || (st != ST_NOT_LEADER && st != ST_WRONG_SHARD))
		return false;
	f->shard = st == ST_WRONG_SHARD ? op_wrong_shard()->shard : 0;
	f->pending = st == ST_NOT_LEADER || f->shard != 0;
	return f->pending;
}

/* The link to where the request has to go. */
static Status
choose_link(HttpForward *f, HttpLink **link)
{
	Slice nodes = f->shard != 0 ? op_shard_addresses(f->shard) : slice_of(NULL, 0);

	if (f->shard != 0 && nodes.len == 0)
		return status_fail(ST_BUSY, "shard %u has this key, and its address is not known here yet",
						   (unsigned) f->shard);
	if (f->links == NULL)
		f->links = calloc(LINKS, sizeof *f->links);
	if (f->links == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to forward a request");
	*link = &f->links[f->shard == 0 ? 0 : 1 + f->shard % (LINKS - 1)];
	return buf_set(&(*link)->relay.nodes, nodes);
}

static Status
not_reached(const HttpForward *f)
{
	return status_fail(ST_TIMEOUT, "%s could be reached in time, and nothing was done",
					   f->shard == 0 ? "no leader" : "no leader of the shard that has this key");
}

/* The other node has answered. It may only have named another destination. */
static Status
take_reply(HttpClient *k, const HttpHead *h, HttpServe serve, HttpLink *l, const RelayItem *item,
		   const HttpReply *reply)
{
	HttpForward *f = &k->forward;

	if (!reply->elsewhere) {
		/* Later reads of this connection see the write, local ones too. Another shard's versions say nothing here. */
		if (f->shard == 0 && reply->version > k->client.told_version)
			k->client.told_version = reply->version;
		return http_link_answer(l, k, h, item, reply);
	}
	if (reply->shard != 0 && reply->shard == shards_self())
		return serve(k, h);
	if (reply->shard != 0)
		f->shard = (uint16_t) reply->shard;
	f->pending = true;
	return ST_OK;
}

/* One hop. It answers the client, or leaves the request pending. */
static Status
forward_once(HttpClient *k, const HttpHead *h, HttpServe serve)
{
	HttpForward *f = &k->forward;
	const RelayItem *item = NULL;
	HttpReply reply = { 0 };
	HttpLink *l = NULL;
	Status st = choose_link(f, &l);

	if (st == ST_OK)
		st = http_link_ask(l, k, h, timeout_of(h), &item, &reply);
	if (st != ST_OK || l == NULL || item == NULL)
		return http_refuse(k, h, st, 0);
	if (item->state == RELAY_DONE) {
		st = take_reply(k, h, serve, l, item, &reply);
		if (reply.closes)
			relay_end(&l->relay);
		return st;
	}
	if (item->state == RELAY_LOST)
		return http_refuse(
			k, h,
			status_fail(ST_OUTCOME_UNKNOWN,
						"the request was sent to %s and no answer came: it may have been done or not",
						l->relay.silent),
			0);
	f->allowed = !l->refused; /* then the client is redirected */
	if (l->refused || (f->shard == 0 && !relay_wanted(false)))
		return serve(k, h); /* or this node was elected meanwhile */
	st = relay_had_room(&l->relay);
	return http_refuse(k, h, st != ST_OK ? st : not_reached(f), 0);
}

Status
http_serve_or_forward(HttpClient *k, const HttpHead *h, HttpServe serve)
{
	HttpForward *f = &k->forward;
	uint64_t until_ns = 0;
	Status st;

	f->allowed = may_forward(k, h);
	f->pending = false;
	st = serve(k, h);
	for (int hops = 0; st == ST_OK && f->pending; hops++) {
		f->pending = false;
		if (hops == 0)
			until_ns = clock_mono_ns() + UINT64_C(1000000) * (uint64_t) timeout_of(h);
		if (hops >= PROMPT_HOPS) {
			procslot_sleep(procslot_prepare_sleep(), PAUSE_US);
			shards_look();
		}
		st = child_stop || clock_mono_ns() > until_ns ? http_refuse(k, h, not_reached(f), 0)
													  : forward_once(k, h, serve);
	}
	f->allowed = false;
	return st;
}

Status
http_forward_fetch(HttpClient *k, const HttpHead *h, uint16_t shard, int timeout_ms, Slice *body)
{
	const RelayItem *item = NULL;
	HttpLink *l = NULL;
	HttpReply reply;
	bool whole;

	k->forward.shard = shard;
	KV_TRY(choose_link(&k->forward, &l));
	KV_ASSERT(l != NULL);
	KV_TRY(http_link_ask(l, k, h, timeout_ms, &item, &reply));
	if (l->refused)
		return status_fail(ST_BAD_REQUEST, "its node runs an older release, or is closed to HTTP");
	if (item->state == RELAY_TODO)
		KV_TRY(relay_had_room(&l->relay));
	if (item->state != RELAY_DONE)
		return status_fail(ST_TIMEOUT, "no leader can be reached");
	*body = slice_of(l->relay.answers.data + item->answer_at + reply.head, item->answer_len - reply.head);
	whole = !reply.chunked && body->len == reply.length;
	if (reply.code == 200 && whole)
		return ST_OK;
	if (!whole)
		relay_end(&l->relay); /* the rest would be taken for the next answer */
	return status_fail(ST_BAD_REQUEST, "its node answers with HTTP code %d", reply.code);
}

void
http_forward_shrink(HttpForward *f, size_t keep)
{
	for (int i = 0; f->links != NULL && i < LINKS; i++) {
		relay_clear(&f->links[i].relay);
		relay_shrink(&f->links[i].relay, keep);
	}
}

void
http_forward_end(HttpForward *f)
{
	for (int i = 0; f->links != NULL && i < LINKS; i++)
		relay_end(&f->links[i].relay);
	free(f->links);
	f->links = NULL;
}
