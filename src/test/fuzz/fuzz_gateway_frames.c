/*
 * fuzz_gateway_frames.c - the frames between a gateway and a node. Anybody who reaches a node can send them.
 *
 * t/gateway/random_frames.t sends such frames to a running node.
 */
#include "../../backend/resp/pubsub/resp_scope.h"
#include "backend/gateway_frames.h"
#include "backend/link_frames.h"
#include "fuzz.h"

#define FRAME_MAX 65536

static void
decode_sender(Slice bytes)
{
	GatewaySender s, again;
	Buf encoded = { 0 };

	if (!gateway_read_sender(bytes, &s))
		return;
	FUZZ_CHECK(memchr(s.user, '\0', sizeof s.user) != NULL);
	FUZZ_MUST(gateway_put_sender(&encoded, &s));
	FUZZ_CHECK(encoded.len == bytes.len && gateway_read_sender(slice_buf(&encoded), &again));
	FUZZ_CHECK(strcmp(s.user, again.user) == 0 && s.is_local == again.is_local);
	buf_free(&encoded);
}

static void
decode_status(Slice payload)
{
	GatewayStatus s;

	if (!gateway_read_status(payload, &s))
		return;
	FUZZ_CHECK(s.n >= 0 && s.n <= MEMBERSHIP_NODES_MAX);
	for (const GatewayMember *m = s.member; m < s.member + s.n; m++)
		FUZZ_CHECK(memchr(m->address, '\0', sizeof m->address) != NULL);
}

/* A node checks the login of the sender that it has peeked at, so the whole frame must name the same one. */
static void
decode_request(const Frame *f)
{
	RequestFrame q;
	Slice peeked;

	if (!frame_read_request(f, &q))
		return;
	FUZZ_CHECK(frame_peek_sender(f, &peeked) && peeked.data == q.sender.data && peeked.len == q.sender.len);
	fuzz_touch(q.context);
	fuzz_touch(q.requests);
	decode_sender(q.sender);
}

static void
decode_payload(Slice payload)
{
	static ScopeChannels channels;
	GatewayHello hello;
	GatewayOrigin origin;
	AnswerFrame a;

	if (gateway_read_origin(payload, &origin)) {
		fuzz_touch(origin.address_text);
		fuzz_touch(origin.hello);
	}
	if (gateway_read_hello(payload, &hello))
		fuzz_touch(hello.release);
	if (frame_read_answer(payload, &a)) {
		fuzz_touch(a.context);
		fuzz_touch(a.answers);
	}
	if (scope_read_channels(payload, &channels))
		FUZZ_CHECK((size_t) channels.n <= sizeof channels.prefix / sizeof *channels.prefix);
	decode_status(payload);
}

static bool
is_request(const Frame *f)
{
	return f->kind == FRAME_REQUEST || f->kind == FRAME_IDENTIFIED || f->kind == FRAME_RECALL;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const Slice in = slice_of(data, size);
	Slice sender;
	Frame f;

	decode_payload(in);
	decode_sender(in);
	if (frame_peek(in, &f) && is_request(&f) && frame_peek_sender(&f, &sender))
		fuzz_touch(sender);
	if (!frame_take(in, FRAME_MAX, &f) || f.size == 0)
		return 0;
	FUZZ_CHECK(f.size <= size);
	decode_payload(f.payload);
	if (is_request(&f))
		decode_request(&f);
	return 0;
}

static void
add_and_clear(FuzzAdd add, Buf *bytes)
{
	add(bytes->data, bytes->len);
	buf_clear(bytes);
}

void
fuzz_seeds(FuzzAdd add)
{
	static ScopeChannels channels;
	const GatewaySender who = { .is_local = true, .user = "app", .signature = { 1, 2, 3 } };
	const GatewayStatus status = { .version = GATEWAY_VERSION,
								   .node = 1,
								   .leader = 2,
								   .election_ms = 1000,
								   .settings = { .max_value_size = 1 << 20 },
								   .n = 2,
								   .member = { { 1, true, "db1:7400" }, { 2, true, "db2:7400" } } };
	const GatewayOrigin origin = { .family = 4,
								   .address_text = slice_str("10.0.0.1:5"),
								   .hello = slice_str("\1\1a") };
	const AnswerFrame a = { .context = slice_str("context"), .answers = slice_str("+OK\r\n") };
	RequestFrame q = { .context = slice_str("context"), .requests = slice_str("*1\r\n$4\r\nPING\r\n") };
	Buf bytes = { 0 }, sender = { 0 };

	FUZZ_MUST(gateway_put_hello(&bytes, &(GatewayHello){ GATEWAY_VERSION, slice_str("1.0.0"), true }));
	add_and_clear(add, &bytes);
	FUZZ_MUST(gateway_put_origin(&bytes, &origin));
	add_and_clear(add, &bytes);
	FUZZ_MUST(gateway_put_status(&bytes, &status));
	add_and_clear(add, &bytes);
	FUZZ_MUST(frame_put_answer(&bytes, 1, &a));
	add_and_clear(add, &bytes);
	FUZZ_MUST(gateway_put_sender(&sender, &who));
	q.sender = slice_buf(&sender);
	FUZZ_MUST(frame_put_request(&bytes, 1, &q));
	add_and_clear(add, &bytes);
	(void) scope_add_channel(&channels, slice_str("news"));
	add(channels.prefix, channels.n * sizeof *channels.prefix);
	add_and_clear(add, &sender);
	buf_free(&bytes);
	buf_free(&sender);
}
