/*
 * forward.c - forwards requests of the binary protocol to other nodes: this protocol's callbacks for backend/route.h.
 *
 * A client may ask any node, so a request may have to go on to the leader or to another shard. That node speaks the
 * same protocol, and learns from HELLO that the requests are forwarded. So they pass as they are, and most answers too.
 *
 * If an answer is lost, a request is sent again only if that is harmless (routing.c): a read, for example, or a write
 * with a session and a serial number, by which a second copy is recognized. But the first copy of a write may still
 * take effect although the second is refused. Such a refusal would mislead the client, so check_doubt() turns it into
 * OUTCOME_UNKNOWN. A *tag* packs a request's id and command.
 */
#include "common/outcome.h"
#include "kv_client.h"

static uint8_t
command_of(uint64_t tag)
{
	return (uint8_t) (tag >> 32);
}

/* Returns true if the answer to the request with this tag begins with the version that the write made. */
static bool
has_version(uint64_t tag)
{
	return (tag >> 40) != 0;
}

/* ---- frames of the leader -------------------------------------------------- */

/* Finds the length of the answer to item `i` at the front of `in`, and whether it is NOT_LEADER (RelayKind.answer). */
static bool
answer_to(const RelayItem *i, Slice in, size_t *len, bool *refused)
{
	ProtoHeader h;

	if (!relay_binary_frame(in, &h, len))
		return false;
	*refused = *len > 0 && h.status == ST_NOT_LEADER;
	/* A frame with another id or type is no answer to this request. It may be a goodbye, which has id 0. */
	return *len == 0 || (h.id == (uint32_t) i->tag && h.type == (command_of(i->tag) | PROTO_ANSWER));
}

static bool say_hello(Relay *f, bool fresh, uint64_t deadline_ns);

static const RelayKind kind = { .prepare = say_hello,
								.ask = relay_binary_ask,
								.answer = answer_to,
								.put_ask = relay_binary_put_ask,
								.ask_tag = (uint64_t) PROTO_AUTH << 32 | RELAY_BINARY_ID };

/* Greets the other node, and names the client to it (RelayKind.prepare). */
static bool
say_hello(Relay *f, bool fresh, uint64_t deadline_ns)
{
	return relay_binary_greet(f, &kind, fresh, deadline_ns);
}

/* ---- answers ---------------------------------------------------------------- */

/*
 * Corrects the answer at offset `at` of Client.out, which is that to the last copy of a request. If an earlier copy got
 * no answer on the relay `doubt`, it may have been done, and so a refusal becomes OUTCOME_UNKNOWN (common/outcome.h).
 * `answered` means that the last copy's answer came from another node.
 */
static Status
check_doubt(Client *c, uint64_t tag, size_t at, const RouteRelay *doubt, bool answered)
{
	ProtoHeader h;
	Status code;

	proto_get_header(c->out.data + at, &h);
	code = doubt != NULL ? outcome_with_doubt(h.status) : (Status) h.status;
	if (code != ST_OK)
		audit_error(code);
	if (doubt == NULL || code == (Status) h.status)
		return ST_OK;
	c->out.len = at;
	(void) status_fail(code, "the %s was sent to %s and no answer came: it may have been done or not%s%s",
					   proto_command_name(command_of(tag)), doubt->relay.silent,
					   answered ? "; sent again, it was answered " : "",
					   answered ? status_name(h.status) : "");
	return proto_error(&c->out, (uint32_t) tag, command_of(tag) | PROTO_ANSWER, code, 0, status_detail());
}

/*
 * Is the answer at offset `at` of Client.out a WRONG_SHARD? Then *shard is the shard that it names, or 0 for none.
 * *nodes has the addresses of that shard, and points into the answer.
 */
static bool
is_sent_on(const Client *c, size_t at, uint16_t *shard, Slice *nodes)
{
	const uint8_t *p = c->out.data + at, *text = p + PROTO_HEADER_SIZE + 8, *zero, *end;
	ProtoHeader h;
	size_t left;

	proto_get_header(p, &h);
	if (h.status != ST_WRONG_SHARD || h.length < 8)
		return false;
	zero = memchr(text, '\0', h.length - 8);
	left = zero != NULL ? h.length - 8 - (size_t) (zero - text) : 0;
	*shard = left >= 3 ? get_u16(zero + 1) : 0;
	if (*shard == 0)
		return true;
	end = memchr(zero + 3, '\0', left - 3);
	*nodes = slice_of(zero + 3, end != NULL ? (size_t) (end - zero) - 3 : left - 3);
	return true;
}

static Request
request_of(Slice frame)
{
	Request r = { .payload = (uint8_t *) (uintptr_t) frame.data + PROTO_HEADER_SIZE };

	proto_get_header(frame.data, &r.header);
	return r;
}

/* Redirects the request if the answer at the offset `at` of the client's output names another shard for its key. */
static void
follow_redirect(Router *router, const RouteRequest *q, size_t at)
{
	Request r = request_of(q->bytes);
	Slice key, nodes = { NULL, 0 };
	uint16_t shard = 0;

	if (router->client->out.len >= at + PROTO_HEADER_SIZE && is_sent_on(router->client, at, &shard, &nodes) &&
		shard != 0 && routing_key(&r, &key))
		(void) route_redirect(router, shard, nodes);
}

/* Passes another node's answer to the client, or has the request follow to another shard (RouteKind.answer). */
static Status
put_answer(RouteRelay *l, const RouteRequest *q, const RelayItem *i)
{
	Client *c = l->router->client;
	Slice answer = relay_answer(&l->relay, i);
	size_t at = c->out.len;
	bool versioned;
	ProtoHeader h;

	proto_get_header(answer.data, &h);
	versioned = has_version(q->tag) && h.status == ST_OK && h.length >= 8;
	/*
	 * Later reads of this connection have to see the write, on this node too. Versions of another shard do not apply.
	 */
	if (l->destination == ROUTE_LEADER && versioned &&
		get_u64(answer.data + PROTO_HEADER_SIZE) > c->own.told_version)
		c->own.told_version = get_u64(answer.data + PROTO_HEADER_SIZE);
	KV_TRY(buf_append_slice(&c->out, answer));
	/* With another ack than ACK_QUORUM, the client expects no version. */
	if (versioned && q->bytes.data[PROTO_HEADER_SIZE] != ACK_QUORUM) {
		put_u64(c->out.data + at + PROTO_HEADER_SIZE, 0);
		proto_finish(&c->out, at, h.id, h.type, ST_OK);
	}
	KV_TRY(check_doubt(c, q->tag, at, i->doubt ? l : NULL, i->state == RELAY_DONE));
	follow_redirect(l->router, q, at);
	return ST_OK;
}

/*
 * Runs the request on this node (RouteKind.run). Decoding overwrites a request, so this runs a copy: the original may
 * still have to be forwarded.
 */
static Status
run_here(Router *router, const RouteRequest *q, const RouteRelay *doubt)
{
	Client *c = router->client;
	size_t at = c->out.len;
	Buf copy = { 0 };
	Status st = buf_set(&copy, q->bytes);

	if (st == ST_OK) {
		Request r = request_of(slice_buf(&copy));

		st = dispatch_here(c, &r);
	}
	buf_free(&copy);
	KV_TRY(st);
	if (doubt != NULL)
		return check_doubt(c, q->tag, at, doubt, false);
	follow_redirect(router, q, at);
	return ST_OK;
}

/* Appends the error `why` as the answer to a request that will get no other (RouteKind.refuse). */
static Status
refuse_routed(Router *router, const RouteRequest *q, RouteDestination destination, Status why,
			  const RouteRelay *doubt)
{
	Client *c = router->client;
	size_t at = c->out.len;

	(void) destination;
	KV_TRY(
		proto_error(&c->out, (uint32_t) q->tag, command_of(q->tag) | PROTO_ANSWER, why, 0, status_detail()));
	return check_doubt(c, q->tag, at, doubt, false);
}

const RouteKind kv_route_kind = {
	.relay = &kind,
	.relay_size = sizeof(RouteRelay),
	.answer = put_answer,
	.run = run_here,
	.refuse = refuse_routed,
};
