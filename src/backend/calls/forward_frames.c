/*
 * forward_frames.c - encodes and decodes the frames between a follower and its leader (forward_frames.h).
 *
 * A follower forwards many calls of etcd's API on one connection, and the leader answers in any order. So each travels
 * in a message (*frame*) of kvd's binary protocol, whose id matches the answer to it. Fixed fields come first, then
 * two texts, and then etcd's own message, unchanged.
 */
#include "forward_frames.h"

#include "backend/trace.h"
#include "common/coding.h"
#include "common/proto.h"

#define REQUEST_HEAD 18
#define FLAG_TRACE 2
#define ANSWER_HEAD 21
/* The most bytes of a frame besides its message: the fixed fields, with path and token or with text and detail. */
#define TEXTS_MAX 8192

static Status
put_frame(Buf *out, uint32_t id, uint8_t type, Status status, const Slice parts[4])
{
	size_t at;

	KV_TRY(buf_reserve(out, PROTO_HEADER_SIZE + parts[0].len + parts[1].len + parts[2].len + parts[3].len));
	KV_TRY(proto_begin(out, &at));
	for (int i = 0; i < 4; i++)
		KV_TRY(buf_append_slice(out, parts[i]));
	proto_finish(out, at, id, type, (uint16_t) status);
	return ST_OK;
}

Status
forward_put_request(Buf *out, const ForwardRequest *q)
{
	uint8_t head[REQUEST_HEAD + TRACE_BYTES] = { (uint8_t) q->kind, q->gateway };

	put_u16(head + 2, (uint16_t) q->path.len);
	put_u16(head + 4, (uint16_t) q->token.len);
	put_u32(head + 6, q->timeout_ms);
	put_u64(head + 10, q->member);
	if (q->trace.len > 0) {
		head[1] |= FLAG_TRACE;
		memcpy(head + REQUEST_HEAD, q->trace.data, TRACE_BYTES);
	}
	return put_frame(out, q->id, PROTO_ETCD, ST_OK,
					 (Slice[]){ { head, REQUEST_HEAD + q->trace.len }, q->path, q->token, q->message });
}

static Slice
cut_text(Slice text)
{
	return slice_of(text.data, text.len < TEXTS_MAX / 4 ? text.len : TEXTS_MAX / 4);
}

Status
forward_put_answer(Buf *out, const ForwardAnswer *a)
{
	uint8_t head[ANSWER_HEAD] = { a->code };
	Slice text = cut_text(a->text), detail = cut_text(a->detail);

	put_u16(head + 1, (uint16_t) text.len);
	put_u16(head + 3, (uint16_t) detail.len);
	put_u64(head + 5, a->applied);
	put_u64(head + 13, a->revision);
	return put_frame(out, a->id, PROTO_ETCD | PROTO_ANSWER, a->refused ? ST_NOT_LEADER : ST_OK,
					 (Slice[]){ { head, sizeof head }, text, detail, a->message });
}

static Status
malformed_frame(void)
{
	return status_fail(ST_PROTOCOL, "a frame of forwarded calls is malformed");
}

/* Checks the frame at the front of `in`, and sets *len to its size, or to 0 if it is not complete yet. */
static Status
get_frame(Slice in, uint8_t type, size_t max, ProtoHeader *h, size_t *len)
{
	*len = 0;
	if (in.len < PROTO_HEADER_SIZE)
		return ST_OK;
	proto_get_header(in.data, h);
	if (h->type != type || h->length > max + TEXTS_MAX)
		return malformed_frame();
	if (in.len - PROTO_HEADER_SIZE < h->length)
		return ST_OK;
	*len = PROTO_HEADER_SIZE + (size_t) h->length;
	return proto_crc_ok(in.data, h) ? ST_OK : malformed_frame();
}

Status
forward_get_request(Slice in, size_t max, ForwardRequest *q, size_t *len)
{
	size_t path_len, token_len;
	ProtoHeader h;
	uint8_t kind, flags;
	Reader r;

	KV_TRY(get_frame(in, PROTO_ETCD, max, &h, len));
	if (*len == 0)
		return ST_OK;
	r = reader_of(in.data + PROTO_HEADER_SIZE, h.length);
	kind = read_u8(&r);
	flags = read_u8(&r);
	if (kind < FORWARD_CALL || kind > FORWARD_CUTOFF)
		return malformed_frame();
	*q = (ForwardRequest){ .id = h.id, .kind = (ForwardKind) kind, .gateway = (flags & 1) != 0 };
	path_len = read_u16(&r);
	token_len = read_u16(&r);
	q->timeout_ms = read_u32(&r);
	q->member = read_u64(&r);
	q->trace = read_bytes(&r, (flags & FLAG_TRACE) != 0 ? TRACE_BYTES : 0);
	q->path = read_bytes(&r, path_len);
	q->token = read_bytes(&r, token_len);
	q->message = read_bytes(&r, reader_left(&r));
	return reader_ok(&r) ? ST_OK : malformed_frame();
}

Status
forward_get_answer(Slice in, size_t max, ForwardAnswer *a, size_t *len)
{
	size_t text_len, detail_len;
	ProtoHeader h;
	Reader r;

	KV_TRY(get_frame(in, PROTO_ETCD | PROTO_ANSWER, max, &h, len));
	if (*len == 0)
		return ST_OK;
	r = reader_of(in.data + PROTO_HEADER_SIZE, h.length);
	*a = (ForwardAnswer){ .id = h.id, .refused = h.status == ST_NOT_LEADER, .code = read_u8(&r) };
	text_len = read_u16(&r);
	detail_len = read_u16(&r);
	a->applied = read_u64(&r);
	a->revision = read_u64(&r);
	a->text = read_bytes(&r, text_len);
	a->detail = read_bytes(&r, detail_len);
	a->message = read_bytes(&r, reader_left(&r));
	return reader_ok(&r) && (a->refused || h.status == ST_OK) ? ST_OK : malformed_frame();
}
