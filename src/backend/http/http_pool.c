/*
 * http_pool.c - which HTTP connections and requests a pool backend can serve.
 *
 * A connection brings along its last login, and what is known of its peer. The pool never changes either. A request
 * that would change one of them, or that is not admitted, is put back. So logins and their refusals happen elsewhere.
 */
#include <stdlib.h>

#include "backend/pool.h"
#include "common/config.h"
#include "common/proto.h"
#include "http_options.h"
#include "http_reply.h"

/* A redirect repeats the target, and answer_length() takes no longer head than a request may have. */
#define HEAD_BYTES_MAX (HTTP_HEAD_MAX / 2)

/* ---- connections */

/* PoolState.context */
typedef struct HttpContext {
	KeptLogin login; /* all zero: there is none */
	bool guarded, same_machine, own_port;
} HttpContext;

_Static_assert(sizeof(HttpContext) <= POOL_CONTEXT_BYTES, "it moves with the connection");

static bool
save(const Client *c, PoolState *out)
{
	const HttpClient *k = (const HttpClient *) (const void *) c;
	HttpContext x;

	if (!k->met || k->brief || k->node.greeted || c->guest || login_door.per_call || shard_number() != 0)
		return false;
	memset(&x, 0, sizeof x); /* contexts are compared as bytes */
	if (identity()->login != LOGIN_NONE)
		x.login = login_kept;
	x.guarded = k->guarded;
	x.same_machine = k->same_machine;
	x.own_port = c->own_port;
	memcpy(out->context, &x, sizeof x);
	return true;
}

static Status
restore(Client *c, const PoolState *state)
{
	HttpClient *k = http_client(c);
	HttpContext x;

	memcpy(&x, state->context, sizeof x);
	k->met = true;
	k->guarded = x.guarded;
	k->same_machine = x.same_machine;
	c->own_port = x.own_port;
	*(pool_calls != NULL ? &k->login : &login_kept) = x.login; /* lanes run inside of each other */
	return ST_OK;
}

static Client *
new_client(void)
{
	HttpClient *k = calloc(1, sizeof *k);

	if (k == NULL)
		return NULL;
	k->router = (Router){ .kind = &http_route_kind, .client = &k->client };
	return &k->client;
}

/* ---- requests */

/* The other options wait, read before they write, weaken the ack, or have a deadline of their own. */
static bool
has_plain_options(Slice query)
{
	Slice word;

	while (http_next_element(&query, '&', &word))
		if (!slice_has_prefix(word, slice_str("ttl=")) && !slice_has_prefix(word, slice_str("keep_ttl")) &&
			!slice_eq(word, slice_str("freshness=local")) && !slice_eq(word, slice_str("forward")))
			return false;
	return true;
}

/* The answer to HEAD does not tell where it ends. With several ETags in If-Match, a write reads first. */
static bool
is_plain(const HttpHead *h)
{
	if (h->method == HTTP_PUT ? h->body > (uint64_t) config.max_value_size
							  : (h->method != HTTP_GET && h->method != HTTP_DELETE) || h->body > 0)
		return false;
	return h->keep_alive && !h->old && !h->chunked && !h->expects_continue && !h->upgrade && !h->from_node &&
		   slice_has_prefix(h->path, slice_str("/v1/kv/")) && has_plain_options(h->query) &&
		   (h->if_match.len == 0 || memchr(h->if_match.data, ',', h->if_match.len) == NULL);
}

/* May it have to wait for the leader's answer? A write learns only from the log whether this node still leads. */
static bool
may_be_forwarded(const HttpHead *h)
{
	static const Router of_client;

	return route_forwards(&of_client, http_forward_asked(h) == 0) &&
		   (h->method != HTTP_GET || (!route_all_here() && !http_has_option(h, "freshness")));
}

static PoolUnit
next_unit(Slice in, const PoolState *state)
{
	static const int commands[] = {
		[HTTP_GET] = PROTO_GET, [HTTP_PUT] = PROTO_PUT, [HTTP_DELETE] = PROTO_DELETE
	};
	size_t looked = 0, end;
	PoolUnit unit = { .class = POOL_LEAVES, .answers = 1 };
	HttpHead h;

	(void) state;
	if (shard_number() != 0 || http_head_end(in, &looked, &end) != ST_OK || looked > HEAD_BYTES_MAX)
		return unit;
	if (end > 0 && (http_head_parse(slice_of(in.data, end), &h) != ST_OK || !is_plain(&h)))
		return unit;
	if (end == 0 || in.len - end < h.body)
		return (PoolUnit){ .class = POOL_MORE };
	unit.alone = may_be_forwarded(&h);
	unit.class = unit.alone ? POOL_TXN : h.method == HTTP_GET ? POOL_READ : POOL_WRITE;
	unit.len = (uint32_t) (end + h.body);
	unit.command = commands[h.method];
	unit.name = "/v1/kv";
	unit.method = http_method_name(h.method);
	return unit;
}

bool
http_pool_admits(HttpClient *k, const HttpHead *h)
{
	char leader[MEMBERSHIP_ADDRESS_MAX + 1];

	if (!route_all_here() && may_be_forwarded(h)) {
		replstate_leader_address(leader);
		if (leader[0] == '\0') /* each lane would wait for the election, and those behind it even longer */
			return false;
	}
	return identity()->loopback == (k->same_machine && !h->proxied) &&
		   (h->authorization.data != NULL ? login_stands_by(&k->login, h->authorization)
										  : identity()->login == LOGIN_NONE) &&
		   http_admit(k, h) == ST_OK;
}

static bool
answer_length(Slice out, size_t *len)
{
	HttpReply reply;

	*len = 0;
	if (!http_reply_parse(out, &reply) || reply.chunked)
		return false;
	if (reply.head > 0 && reply.length <= out.len - reply.head)
		*len = reply.head + (size_t) reply.length;
	return true;
}

const PoolKind http_pool_kind = { save, restore, new_client, next_unit, answer_length };
