/*
 * fuzz_forwarded_calls.c - the frames in which a follower forwards calls, and those of its leader's answers.
 */
#include "../../backend/calls/forward_frames.h"
#include "common/proto.h"
#include "fuzz.h"

#define MESSAGE_MAX 65536

static void
decode(Slice in)
{
	ForwardRequest q;
	ForwardAnswer a;
	size_t len;

	if (forward_get_request(in, MESSAGE_MAX, &q, &len) == ST_OK && len > 0) {
		FUZZ_CHECK(len <= in.len && q.path.len + q.token.len + q.message.len < len);
		fuzz_touch(q.path);
		fuzz_touch(q.token);
		fuzz_touch(q.message);
	}
	if (forward_get_answer(in, MESSAGE_MAX, &a, &len) == ST_OK && len > 0) {
		FUZZ_CHECK(len <= in.len && a.text.len + a.detail.len + a.message.len < len);
		fuzz_touch(a.text);
		fuzz_touch(a.detail);
		fuzz_touch(a.message);
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Buf copy = { 0 };
	ProtoHeader h;

	decode(slice_of(data, size));
	if (size < PROTO_HEADER_SIZE)
		return 0;
	FUZZ_MUST(buf_append(&copy, data, size));
	proto_get_header(data, &h);
	proto_finish(&copy, 0, h.id, h.type, h.status);
	decode(slice_buf(&copy));
	buf_free(&copy);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	const Slice message = slice_of("\0\0\0\0\3\n\1k", 8);
	const ForwardRequest q = { .id = 1,
							   .kind = FORWARD_CALL,
							   .path = slice_str("/etcdserverpb.KV/Range"),
							   .token = slice_str("token"),
							   .message = message };
	const ForwardAnswer a = {
		.id = 1, .text = slice_str("text"), .detail = slice_str("detail"), .message = message
	};
	Buf bytes = { 0 };

	FUZZ_MUST(forward_put_request(&bytes, &q));
	add(bytes.data, bytes.len);
	buf_clear(&bytes);
	FUZZ_MUST(forward_put_answer(&bytes, &a));
	add(bytes.data, bytes.len);
	buf_free(&bytes);
}
