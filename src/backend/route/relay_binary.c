/*
 * relay_binary.c - the beginning of a relay that speaks the binary protocol: HELLO, and for whom it speaks.
 *
 * A *relay* is a connection on which this node forwards one client's requests to another node. relay.c serves all
 * protocols, so the framing and the greeting of the binary one are here. The other node checks the permissions, so AUTH
 * messages first tell it who the client is (relay_login.c).
 */
#include "backend/relay.h"
#include "common/coding.h"
#include "common/limits.h"
#include "relay_internal.h"

/* The offset of the flags in the answer to HELLO. */
#define HELLO_FLAGS_AT 21
#define HELLO_NAME "forward"

bool
relay_binary_frame(Slice in, ProtoHeader *h, size_t *len)
{
	*len = 0;
	if (in.len < PROTO_HEADER_SIZE)
		return true;
	proto_get_header(in.data, h);
	if (h->length > KV_FRAME_MAX)
		return false;
	if (in.len < PROTO_HEADER_SIZE + (size_t) h->length)
		return true;
	*len = PROTO_HEADER_SIZE + (size_t) h->length;
	return proto_crc_ok(in.data, h);
}

Status
relay_binary_put(Buf *out, ProtoCommand command, Slice payload)
{
	size_t at;

	KV_TRY(proto_begin(out, &at));
	KV_TRY(buf_append_slice(out, payload));
	proto_finish(out, at, RELAY_BINARY_ID, (uint8_t) command, 0);
	return ST_OK;
}

Status
relay_binary_put_ask(Buf *out, Slice payload)
{
	return relay_binary_put(out, PROTO_AUTH, payload);
}

/*
 * Sends the request, frees it, and waits for its answer. `made` is the status of building the request. *answer is valid
 * until more is received. Returns false after any failure.
 */
static bool
send_and_await(Relay *r, Buf *request, Status made, uint64_t deadline_ns, ProtoHeader *h, Slice *answer)
{
	size_t len = 0;
	bool ok = made == ST_OK && relay_say(r, slice_buf(request), deadline_ns);

	buf_free(request);
	while (ok && len == 0)
		ok = relay_hear(r, deadline_ns) && relay_binary_frame(relay_heard(r), h, &len);
	if (!ok)
		return false;
	*answer = slice_of(relay_heard(r).data + PROTO_HEADER_SIZE, h->length);
	r->in_at += len;
	return true;
}

bool
relay_binary_ask(Relay *r, Slice payload, Slice *answer, uint64_t deadline_ns)
{
	Buf request = { 0 };
	ProtoHeader h;

	if (!send_and_await(r, &request, relay_binary_put_ask(&request, payload), deadline_ns, &h, answer) ||
		h.type != (PROTO_AUTH | PROTO_ANSWER))
		return false;
	if (h.status != ST_OK)
		*answer = slice_of(NULL, 0);
	return true;
}

Status
relay_binary_put_hello(Buf *out)
{
	/* The letters "vvffnn" reserve room for the version, the flags, and the length of the name. */
	uint8_t hello[] = PROTO_MAGIC "vvffnn" HELLO_NAME;

	put_u16(hello + 4, PROTO_VERSION);
	put_u16(hello + 6, PROTO_HELLO_FORWARDED);
	put_u16(hello + 8, sizeof HELLO_NAME - 1);
	return relay_binary_put(out, PROTO_HELLO, slice_of(hello, sizeof hello - 1));
}

bool
relay_binary_take_hello(Relay *r, const ProtoHeader *h, Slice answer, bool *asked)
{
	if (h->status == ST_TOO_MANY_CONNECTIONS)
		relay_record_full(r);
	*asked = answer.len > HELLO_FLAGS_AT && (answer.data[HELLO_FLAGS_AT] & PROTO_HELLO_LOGIN) != 0;
	return h->status == ST_OK && h->type == (PROTO_HELLO | PROTO_ANSWER);
}

static bool
say_hello(Relay *r, uint64_t deadline_ns, bool *asked)
{
	Buf request = { 0 };
	ProtoHeader h;
	Slice answer;

	return send_and_await(r, &request, relay_binary_put_hello(&request), deadline_ns, &h, &answer) &&
		   relay_binary_take_hello(r, &h, answer, asked);
}

bool
relay_binary_greet(Relay *r, const RelayKind *kind, bool fresh, uint64_t deadline_ns)
{
	bool asked = false;

	return (!fresh || say_hello(r, deadline_ns, &asked)) && relay_speak(r, kind, fresh, asked, deadline_ns);
}
