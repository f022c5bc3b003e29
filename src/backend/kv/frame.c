/*
 * frame.c - the requests in a client's input, frame by frame.
 *
 * A request of the binary protocol is a *frame*: a header with a length and a checksum, and a payload. A client must
 * not make the server buffer what it would refuse anyway. So sizes are checked as soon as they arrive, and the rest of
 * an oversized frame is discarded. A wrong checksum closes the connection, because the length cannot be trusted.
 */
#include "backend/login.h"
#include "backend/value_size.h"
#include "common/config.h"
#include "port/clock.h"
#include "kv_client.h"

/* The longest first request that is waited for, so that a new client gets no large buffer. Any HELLO is shorter. */
#define HELLO_LENGTH_MAX LOGIN_REQUEST_MAX
/* Where doc/dev/protocol.md puts the sizes inside an operation. */
enum { AT_OP_KEY = 4, AT_OP_VALUE = 8 };

/*
 * Checks the sizes in the first `have` bytes of a payload, so that a request can be refused before all of it has come.
 */
static Status
early_size_check(const ProtoHeader *h, const uint8_t *payload, size_t have)
{
	bool single = h->type == PROTO_PUT || h->type == PROTO_DELETE || h->type == PROTO_INCR;
	const uint8_t *op = payload + PROTO_WRITE_PREFIX;

	if (h->type == PROTO_GET && h->length > PROTO_READ_PREFIX + KV_KEY_MAX)
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %d bytes", KV_KEY_MAX);
	if (!single || have < PROTO_WRITE_PREFIX)
		return ST_OK;
	op += (payload[1] & PROTO_WRITE_STAMPED) != 0 ? PROTO_STAMP : 0;
	if (have < (size_t) (op - payload) + PROTO_OP_HEADER)
		return ST_OK;
	if (get_u32(op + AT_OP_KEY) > KV_KEY_MAX)
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %d bytes, this one %u", KV_KEY_MAX,
						   get_u32(op + AT_OP_KEY));
	/* The value of a range deletion is the range's end, so the limit for keys applies. */
	if (op[0] == PROTO_OP_DELETE_RANGE)
		return get_u32(op + AT_OP_VALUE) <= KV_KEY_MAX
				   ? ST_OK
				   : status_fail(ST_KEY_TOO_LARGE, "a key has at most %d bytes, this one %u", KV_KEY_MAX,
								 get_u32(op + AT_OP_VALUE));
	return value_size_check(get_u32(op + AT_OP_VALUE));
}

/* Has a refused frame discarded, including the part that is still to come. Returns `state`. */
static FrameState
discard_refused(Client *c, const ProtoHeader *h, FrameState state)
{
	c->receiving.discard = (uint64_t) PROTO_HEADER_SIZE + h->length;
	c->receiving.request_since_ns = 0;
	(void) client_discard(c);
	return state;
}

/*
 * Handles a request that has arrived only in part: refuses it at once if its sizes are wrong, and otherwise waits for
 * the rest.
 */
static FrameState
frame_incomplete(KvClient *k, const ProtoHeader *h, const uint8_t *payload, size_t have, Status *why)
{
	Client *c = &k->client;

	*why = k->hello_done ? early_size_check(h, payload, have) : ST_OK;
	if (*why != ST_OK)
		return discard_refused(c, h, FRAME_REFUSED);
	if (c->receiving.request_since_ns == 0)
		c->receiving.request_since_ns = clock_mono_ns();
	return FRAME_NONE;
}

/* Can the length in the header be believed? */
static Status
check_length(const KvClient *k, const ProtoHeader *h)
{
	if (h->length > KV_FRAME_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "a frame has at most %d bytes of payload, this one %u",
						   KV_FRAME_MAX, h->length);
	if (!k->hello_done && h->length > HELLO_LENGTH_MAX)
		return status_fail(ST_BAD_REQUEST, "the first request must be HELLO");
	if (my_client->door.needs_login && h->length > LOGIN_REQUEST_MAX)
		return status_fail(ST_LOGIN_NEEDED, "log in first: until then a request has at most %d bytes",
						   LOGIN_REQUEST_MAX);
	return ST_OK;
}

FrameState
next_frame(KvClient *k, Request *r, Status *why)
{
	Client *c = &k->client;
	uint8_t *p;
	size_t have;

	if (!client_discard(c) || c->closing || c->in.len == c->in_at)
		return FRAME_NONE;
	p = c->in.data + c->in_at;
	have = c->in.len - c->in_at;
	if (have < PROTO_HEADER_SIZE) {
		if (c->receiving.request_since_ns == 0)
			c->receiving.request_since_ns = clock_mono_ns();
		return FRAME_NONE;
	}
	proto_get_header(p, &r->header);
	*why = check_length(k, &r->header);
	if (*why != ST_OK)
		return discard_refused(c, &r->header, FRAME_BROKEN);
	if (have - PROTO_HEADER_SIZE < r->header.length)
		return frame_incomplete(k, &r->header, p + PROTO_HEADER_SIZE, have - PROTO_HEADER_SIZE, why);
	if (!proto_crc_ok(p, &r->header)) {
		*why = status_fail(ST_BAD_REQUEST, "wrong checksum: the connection can't be trusted any more");
		return discard_refused(c, &r->header, FRAME_BROKEN);
	}
	c->receiving.request_since_ns = 0;
	r->payload = p + PROTO_HEADER_SIZE;
	c->in_at += PROTO_HEADER_SIZE + (size_t) r->header.length;
	return FRAME_WHOLE;
}
