/*
 * fuzz_h2.c - a client's bytes on a connection of HTTP/2, with HPACK and the fields of gRPC.
 *
 * The server echoes each body, so windows and resets meet streams in all states. The input goes in whole and in small
 * pieces, and both must have the same output.
 */
#include "../../backend/grpc/grpc_fields.h"
#include "../../backend/h2/h2_internal.h"
#include "fuzz.h"

static H2 h2;
static GrpcRequest request;

static void
on_field(void *arg, Slice name, Slice value)
{
	fuzz_touch(name);
	fuzz_touch(value);
	grpc_request_add(arg, name, value);
}

static void
on_drop_fields(void *arg)
{
	grpc_request_clear(arg);
}

static Status
on_begin(void *arg, H2Stream *s, bool too_large)
{
	bool served = request.post && !too_large;

	FUZZ_CHECK(request.path_len <= sizeof request.path && request.token_len <= sizeof request.token);
	grpc_request_clear(arg);
	return served ? h2_send_headers(&h2, s, grpc_answer_block())
				  : h2_end_stream(&h2, s, grpc_unsupported_block());
}

static Status
on_data(void *arg, H2Stream *s, Slice bytes)
{
	size_t sent;

	(void) arg;
	KV_TRY(h2_send_data(&h2, s, bytes, &sent));
	FUZZ_CHECK(sent <= bytes.len && h2.window >= 0);
	return s->ended && sent == bytes.len ? h2_end_stream(&h2, s, grpc_success_block())
										 : h2_grant_stream(&h2, s);
}

static void
on_stream(void *arg, H2Stream *s)
{
	(void) arg;
	FUZZ_CHECK(h2_find_stream(&h2, s->id) == s);
}

static void
serve(Slice in, size_t piece, Buf *out)
{
	static const H2Events events = { on_field, on_drop_fields, on_begin, on_data, on_stream, on_stream };
	size_t at = 0, used;
	Status st;

	grpc_request_clear(&request);
	FUZZ_MUST(h2_begin(&h2, &events, &request, out));
	st = h2_receive(&h2, slice_str(H2_PREFACE), &used);
	for (size_t end = 0; st == ST_OK && end < in.len; at += used) {
		end = in.len - end > piece ? end + piece : in.len;
		st = h2_receive(&h2, slice_of(in.data + at, end - at), &used);
		FUZZ_CHECK(used <= end - at && (st == ST_OK || h2.leaving));
	}
	h2_free(&h2);
}

static void
decode_alone(Slice block)
{
	static Hpack decoder;

	hpack_init(&decoder);
	grpc_request_clear(&request);
	for (int i = 0; i < 2 && hpack_decode(&decoder, block, on_field, &request) == ST_OK; i++)
		FUZZ_CHECK(decoder.size <= decoder.limit && decoder.count <= HPACK_ENTRIES_MAX);
	hpack_free(&decoder);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Buf whole = { 0 }, cut = { 0 };

	serve(slice_of(data, size), size, &whole);
	serve(slice_of(data, size), 1 + size % 13, &cut);
	FUZZ_CHECK(slice_eq(slice_buf(&whole), slice_buf(&cut)));
	decode_alone(slice_of(data, size));
	buf_free(&whole);
	buf_free(&cut);
	return 0;
}

#define BYTES(s) { (const uint8_t *) (s), sizeof(s) - 1 }

void
fuzz_seeds(FuzzAdd add)
{
	/* A smaller table, POST, a Huffman string that joins the table, and that entry again. */
	static const char indexed[] = "\x3f\x45\x83\x41\x8c\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff\xbe";
	static const Frame frames[] = {
		{ FRAME_SETTINGS, 0, 0, BYTES("\0\4\0\0\0\2\0\1\0\0\0\0") },
		{ FRAME_HEADERS, FLAG_END_HEADERS, 1, BYTES(indexed) },
		{ FRAME_HEADERS, FLAG_PADDED | FLAG_PRIORITY, 3, BYTES("\1prio.\x83p") },
		{ FRAME_CONTINUATION, FLAG_END_HEADERS, 3, BYTES("\x7e\1v") },
		{ FRAME_DATA, FLAG_PADDED, 1, BYTES("\2some bytespp") },
		{ FRAME_WINDOW_UPDATE, 0, 1, BYTES("\0\0\1\0") },
		{ FRAME_WINDOW_UPDATE, 0, 0, BYTES("\0\0\1\0") },
		{ FRAME_DATA, FLAG_END_STREAM, 1, BYTES("more") },
		{ FRAME_PING, 0, 0, BYTES("12345678") },
		{ FRAME_RST_STREAM, 0, 3, BYTES("\0\0\0\10") },
		{ FRAME_GOAWAY, 0, 0, BYTES("\0\0\0\0\0\0\0\0") },
	};
	Buf bytes = { 0 }, block = { 0 };

	FUZZ_MUST(hpack_put(&block, ":path", slice_str("/etcdserverpb.KV/Put")));
	FUZZ_MUST(hpack_put(&block, "content-type", slice_str("application/grpc")));
	FUZZ_MUST(hpack_put(&block, "grpc-timeout", slice_str("5000m")));
	FUZZ_MUST(hpack_put(&block, "authorization", slice_str("Bearer abc")));
	for (size_t i = 0; i < sizeof frames / sizeof *frames; i++)
		FUZZ_MUST(h2_put_frame(&bytes, frames[i]));
	FUZZ_MUST(h2_put_frame(&bytes, (Frame){ FRAME_HEADERS, FLAG_END_HEADERS, 5, slice_buf(&block) }));
	add(bytes.data, bytes.len);
	add(block.data, block.len);
	add(indexed, sizeof indexed - 1);
	buf_free(&bytes);
	buf_free(&block);
}
