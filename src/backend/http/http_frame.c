/*
 * http_frame.c - encodes a parsed HTTP request, so that another process can run it.
 *
 * A *pool backend* is a process that serves many connections, and must not block. So it sends a slow request to a local
 * worker (a *borrowed* backend), and one that this node cannot serve to another node. Each travels as one message, a
 * *frame*, on a connection that many clients share (a *link*).
 *
 * The sender has already parsed the request and checked its login. It sends the parsed fields, so the receiver cannot
 * read the HTTP differently, and no password travels. The receiver makes the answer that the client gets. The *context*
 * is the client's state that goes with the request and comes back with the answer.
 *
 *   request: u8 method, u8 flags, u64 Content-Length, each of `texts` as u32 n + 1 (0: absent) and n bytes, the body
 *   context: u8 flags, u8 the command that the request counts as, u16 the shard that has to serve it (0: the leader),
 *            u64 Client.own.version, which is valid only within a node (rule A7: reads see own writes)
 */
#include "backend/pool.h"
#include "backend/shards.h"
#include "common/coding.h"
#include "http_client.h"
#include "http_reply.h"

enum {
	FLAG_OLD = 1,
	FLAG_KEEP_ALIVE = 2,
	FLAG_CHUNKED = 4,
	FLAG_HAS_BODY = 8,
	FLAG_PROXIED = 16,
	FLAG_BROWSER = 32
};
enum { CONTEXT_RELAYS = 1, CONTEXT_ELSEWHERE = 2 };
enum { REQUEST_HEAD_BYTES = 10, OWN_VERSION_AT = 4, CONTEXT_BYTES = 12 };

static const size_t texts[] = {
	offsetof(HttpHead, path),          offsetof(HttpHead, query),         offsetof(HttpHead, host),
	offsetof(HttpHead, accept),        offsetof(HttpHead, content_type),  offsetof(HttpHead, if_match),
	offsetof(HttpHead, if_none_match), offsetof(HttpHead, last_event_id),
};

/* ---- requests */

/*
 * Returns the flags of an encoded request. FLAG_PROXIED keeps the other node from taking a remote or logged-in client
 * for a local one, since without a cluster secret this node cannot tell it the client's identity.
 */
static uint8_t
flags_of(const HttpClient *k, const HttpHead *h)
{
	return (uint8_t) ((h->old ? FLAG_OLD : 0) | (h->keep_alive && !k->client.closing ? FLAG_KEEP_ALIVE : 0) |
					  (h->chunked ? FLAG_CHUNKED : 0) | (k->has_value ? FLAG_HAS_BODY : 0) |
					  (h->from_browser ? FLAG_BROWSER : 0) |
					  (!identity()->loopback || identity()->login != LOGIN_NONE ? FLAG_PROXIED : 0));
}

Status
http_frame_put(Buf *out, const HttpClient *k, const HttpHead *h)
{
	uint8_t head[REQUEST_HEAD_BYTES] = { (uint8_t) h->method, flags_of(k, h) }, length[4];

	put_u64(head + 2, h->body);
	KV_TRY(buf_append(out, head, sizeof head));
	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
		Slice text;

		memcpy(&text, (const uint8_t *) h + texts[i], sizeof text);
		put_u32(length, text.data != NULL ? (uint32_t) text.len + 1 : 0);
		KV_TRY(buf_append(out, length, sizeof length));
		KV_TRY(buf_append_slice(out, text));
	}
	return k->has_value ? buf_append_slice(out, k->value) : ST_OK;
}

/* Read one text of an encoded request. Returns false if it is truncated, too long, or has a control character. */
static bool
take_text(Reader *r, Slice *text)
{
	uint32_t n = read_u32(r);

	*text = n > 0 ? read_bytes(r, n - 1) : slice_of(NULL, 0);
	if (!reader_ok(r) || text->len > HTTP_HEAD_MAX)
		return false;
	for (size_t i = 0; i < text->len; i++)
		if (text->data[i] < ' ' && text->data[i] != '\t')
			return false;
	return true;
}

Status
http_frame_take(HttpClient *k, Slice request, HttpHead *h)
{
	Reader r = reader_of(request.data, request.len);
	uint8_t method = read_u8(&r), flags = read_u8(&r);
	bool valid = method < HTTP_OTHER;

	*h = (HttpHead){ .method = valid ? (HttpMethod) method : HTTP_OTHER,
					 .body = read_u64(&r),
					 .old = (flags & FLAG_OLD) != 0,
					 .keep_alive = (flags & FLAG_KEEP_ALIVE) != 0,
					 .chunked = (flags & FLAG_CHUNKED) != 0,
					 .from_browser = (flags & FLAG_BROWSER) != 0,
					 .proxied = (flags & FLAG_PROXIED) != 0 };
	for (size_t i = 0; i < sizeof texts / sizeof *texts && valid; i++) {
		Slice text;

		valid = take_text(&r, &text);
		memcpy((uint8_t *) h + texts[i], &text, sizeof text);
	}
	if (!valid || h->path.len == 0 || reader_left(&r) > HTTP_BODY_MAX)
		return status_fail(ST_BAD_REQUEST, "a forwarded HTTP request is malformed");
	k->has_value = (flags & FLAG_HAS_BODY) != 0;
	k->value = k->has_value ? read_bytes(&r, reader_left(&r)) : slice_of(NULL, 0);
	return ST_OK;
}

/* ---- the context */

/*
 * Encodes the client's state that travels with its request (PoolKind.put_context()). A frame for another node reaches a
 * borrowed backend if that node has no links.
 */
static Status
put_context(const Client *c, Buf *out)
{
	const HttpClient *k = (const HttpClient *) (const void *) c;
	uint8_t context[CONTEXT_BYTES] = { 0, (uint8_t) k->request.command };

	context[0] = (uint8_t) ((k->trip.to != ROUTE_BORROWED ? CONTEXT_RELAYS : 0) |
							(k->router.pending ? CONTEXT_ELSEWHERE : 0));
	put_u16(context + 2, k->router.pending ? (uint16_t) k->router.to : 0);
	put_u64(context + OWN_VERSION_AT, c->own.version);
	return buf_append(out, context, sizeof context);
}

static Status
check_context(Slice context)
{
	if (context.len < CONTEXT_BYTES)
		return status_fail(ST_BAD_REQUEST, "the context of a forwarded request is malformed");
	return ST_OK;
}

/* Takes over the client's state that came with a frame of requests. This implements PoolKind.take_context(). */
static Status
take_context(Client *c, Slice context, bool from_node)
{
	HttpClient *k = http_client(c);

	KV_TRY(check_context(context));
	http_poll_end(k);
	/* The sending node needs the write's version, to wait for it. */
	if (from_node)
		op_never_answer_early();
	else
		c->own.version = get_u64(context.data + OWN_VERSION_AT);
	k->router.from_node = from_node;
	k->router.pending = k->request.runs = false;
	k->relays = (context.data[0] & CONTEXT_RELAYS) != 0;
	return ST_OK;
}

Status
http_frame_take_back(Router *router, Slice context, bool local)
{
	KV_TRY(check_context(context));
	if (local)
		router->client->own.version = get_u64(context.data + OWN_VERSION_AT);
	if (local && context.data[1] != 0)
		http_count(http_client(router->client), context.data[1]);
	router->pending = (context.data[0] & CONTEXT_ELSEWHERE) != 0;
	router->to = get_u16(context.data + 2);
	return ST_OK;
}

/*
 * Returns true if a connection with these first bytes needs a backend of its own: it is for the gateway of etcd's API,
 * or from another node. This implements PoolKind.keeps_backend().
 */
static bool
keeps_backend(Slice came)
{
	return http_begins_gateway(came) || slice_has_prefix(came, slice_str("POST " HTTP_NODE_PATH " "));
}

const PoolKind http_pool_kind = { .put_context = put_context,
								  .take_context = take_context,
								  .keeps_backend = keeps_backend,
								  .recall = http_recall };
