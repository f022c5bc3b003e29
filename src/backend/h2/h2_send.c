/*
 * h2_send.c - encodes the HTTP/2 frames that the server sends, for the gRPC of etcd's clients (backend/h2.h).
 *
 * Frames are only appended to a buffer, so the caller decides when to wait for the socket. Data goes out as far as the
 * client's flow-control windows allow. The client gets its own windows back only when the caller grants them, which
 * slows down a client that sends too fast.
 */
#include <stddef.h>

#include "common/big_endian.h"
#include "common/kv_assert.h"
#include "h2_internal.h"

/* Append a frame's header and room for `len` bytes. Returns where the payload goes, or NULL if there is no memory. */
static uint8_t *
begin_frame(Buf *out, const Frame *f, size_t len)
{
	uint8_t *p;

	if (buf_reserve(out, H2_FRAME_HEAD + len) != ST_OK)
		return NULL;
	p = out->data + out->len;
	put_big_u32(p, (uint32_t) len << 8 | f->type);
	p[4] = f->flags;
	put_big_u32(p + 5, f->id);
	out->len += H2_FRAME_HEAD + len;
	return p + H2_FRAME_HEAD;
}

Status
h2_put_frame(Buf *out, Frame f)
{
	uint8_t *p = begin_frame(out, &f, f.payload.len);

	if (p == NULL)
		return ST_OUT_OF_MEMORY;
	if (f.payload.len > 0)
		memcpy(p, f.payload.data, f.payload.len);
	return ST_OK;
}

static Status
put_number_frame(Buf *out, FrameType type, uint32_t id, uint32_t number)
{
	uint8_t payload[4];

	put_big_u32(payload, number);
	return h2_put_frame(out,
						(Frame){ .type = (uint8_t) type, .id = id, .payload = { payload, sizeof payload } });
}

Status
h2_put_reset(Buf *out, uint32_t id, H2Error error)
{
	return put_number_frame(out, FRAME_RST_STREAM, id, error);
}

/* ---- the connection */

static Status
put_settings(Buf *out)
{
	static const uint32_t settings[][2] = {
		{ SETTING_STREAMS, H2_STREAMS_MAX },
		{ SETTING_WINDOW, H2_STREAM_WINDOW },
		{ SETTING_FIELDS_SIZE, H2_FIELDS_MAX },
	};
	uint8_t payload[sizeof settings / sizeof *settings * SETTING_BYTES] = { 0 };

	for (size_t i = 0; i < sizeof settings / sizeof *settings; i++) {
		payload[i * SETTING_BYTES + 1] = (uint8_t) settings[i][0];
		put_big_u32(payload + i * SETTING_BYTES + 2, settings[i][1]);
	}
	return h2_put_frame(out, (Frame){ .type = FRAME_SETTINGS, .payload = { payload, sizeof payload } });
}

Status
h2_begin(H2 *h, const H2Events *events, void *arg, Buf *out)
{
	/* Clear only up to `hpack`, so that the pages of its table stay untouched until they are used. */
	memset(h, 0, offsetof(H2, hpack));
	hpack_init(&h->hpack);
	h->events = events;
	h->arg = arg;
	h->out = out;
	h->window = h->initial_window = WINDOW_DEFAULT;
	h->starved_end = &h->starved;
	KV_TRY(put_settings(out));
	return put_number_frame(out, FRAME_WINDOW_UPDATE, 0, H2_CONNECTION_WINDOW - WINDOW_DEFAULT);
}

static Status
put_go_away(Buf *out, uint32_t last_id, H2Error error, const char *why)
{
	Slice text = slice_str(why);
	uint8_t *p = begin_frame(out, &(Frame){ .type = FRAME_GOAWAY }, 8 + text.len);

	if (p == NULL)
		return ST_OUT_OF_MEMORY;
	put_big_u32(p, last_id);
	put_big_u32(p + 4, error);
	memcpy(p + 8, text.data, text.len);
	return ST_OK;
}

Status
h2_go_away(H2 *h, H2Error error, const char *why)
{
	if (h->leaving)
		return ST_OK;
	h->leaving = true;
	return put_go_away(h->out, h->last_id, error, why);
}

Status
h2_refuse(Buf *out, const char *why)
{
	KV_TRY(put_settings(out));
	return put_go_away(out, 0, H2_REFUSED_STREAM, why);
}

/* ---- windows for the client */

static Status
grant_window(H2 *h, uint32_t id, uint32_t *owed, uint32_t window)
{
	uint32_t more = *owed;

	if (more < window / 4)
		return ST_OK;
	*owed = 0;
	return put_number_frame(h->out, FRAME_WINDOW_UPDATE, id, more);
}

Status
h2_grant_stream(H2 *h, H2Stream *s)
{
	return s->ended ? ST_OK : grant_window(h, s->id, &s->owed, H2_STREAM_WINDOW);
}

Status
h2_grant_connection(H2 *h)
{
	return grant_window(h, 0, &h->owed, H2_CONNECTION_WINDOW);
}

/* ---- answers */

static Status
put_block(H2 *h, H2Stream *s, Slice block, uint8_t flags)
{
	/* This byte updates the table size to 0, since the encoder uses no table. */
	enum { NO_TABLE = 0x20 };
	const Frame f = { .type = FRAME_HEADERS, .flags = FLAG_END_HEADERS | flags, .id = s->id };
	uint8_t *p = begin_frame(h->out, &f, h->owes_table_size + block.len);

	KV_ASSERT(block.len > 0 && block.len < H2_FRAME_MAX);
	if (p == NULL)
		return ST_OUT_OF_MEMORY;
	if (h->owes_table_size)
		*p++ = NO_TABLE;
	h->owes_table_size = false;
	s->answered = true;
	memcpy(p, block.data, block.len);
	return ST_OK;
}

Status
h2_send_headers(H2 *h, H2Stream *s, Slice block)
{
	return put_block(h, s, block, 0);
}

Status
h2_send_data(H2 *h, H2Stream *s, Slice bytes, size_t *sent)
{
	*sent = 0;
	while (*sent < bytes.len && s->window > 0 && h->window > 0) {
		size_t n = (size_t) (s->window < h->window ? s->window : h->window);

		n = n < H2_FRAME_MAX ? n : H2_FRAME_MAX;
		n = n < bytes.len - *sent ? n : bytes.len - *sent;
		KV_TRY(h2_put_frame(
			h->out, (Frame){ .type = FRAME_DATA, .id = s->id, .payload = { bytes.data + *sent, n } }));
		s->window -= (int64_t) n;
		h->window -= (int64_t) n;
		*sent += n;
	}
	if (*sent < bytes.len && s->window > 0)
		h2_starve(h, s);
	else if (*sent < bytes.len)
		s->waits = true;
	return ST_OK;
}

/* Remove a stream whose last frame was appended with the status `st`. If its request is unfinished, it is reset. */
static Status
after_end(H2 *h, H2Stream *s, Status st)
{
	/* Reset the stream, because the rest of the request is not needed. */
	if (st == ST_OK && !s->ended)
		return h2_reset_stream(h, s, H2_NO_ERROR);
	h2_remove_stream(h, s);
	return st;
}

Status
h2_end_stream(H2 *h, H2Stream *s, Slice block)
{
	return after_end(h, s, put_block(h, s, block, FLAG_END_STREAM));
}

Status
h2_end_data(H2 *h, H2Stream *s)
{
	return after_end(
		h, s, h2_put_frame(h->out, (Frame){ .type = FRAME_DATA, .flags = FLAG_END_STREAM, .id = s->id }));
}

Status
h2_reset_stream(H2 *h, H2Stream *s, H2Error error)
{
	uint32_t id = s->id;

	h2_remove_stream(h, s);
	return h2_put_reset(h->out, id, error);
}
