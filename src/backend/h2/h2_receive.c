/*
 * h2_receive.c - the frames that a client sends.
 *
 * This is the parser of HTTP/2, for the gRPC of etcd's clients. It does no I/O: it checks the frames in the bytes that
 * it is given, and reports requests through callbacks (backend/h2.h).
 *
 * A stream that the server has ended is forgotten at once. Frames for it may still be on their way, so frames for any
 * earlier stream that is not open are ignored. They still count for the connection's window and for the table of HPACK.
 */
#include "common/big_endian.h"
#include "h2_internal.h"

#define ID_MASK 0x7fffffffU
#define PRIORITY_BYTES 5
#define FRAME_SIZE_LIMIT 0xffffff

static Status
connection_error(H2 *h, H2Error error, const char *why)
{
	/* Send a GOAWAY with the error, even if an earlier one without an error has been sent. */
	h->leaving = false;
	KV_TRY(h2_go_away(h, error, why));
	return status_fail(ST_PROTOCOL, "HTTP/2: %s", why);
}

static Status
wrong_size(H2 *h)
{
	return connection_error(h, H2_FRAME_SIZE_ERROR, "a frame has a length that its type does not allow");
}

static Status
stream_error(H2 *h, H2Stream *s, H2Error error)
{
	h->events->reset(h->arg, s);
	return h2_reset_stream(h, s, error);
}

/* Find the stream that a frame names. *s is NULL if it is closed. A stream that never began is a connection error. */
static Status
stream_of(H2 *h, const Frame *f, H2Stream **s)
{
	*s = h2_find_stream(h, f->id);
	if (f->id % 2 == 0 || f->id > h->last_id)
		return connection_error(h, H2_PROTOCOL_ERROR, "a frame names a stream that has not begun");
	return ST_OK;
}

/* Take the padding off the payload, and `skip` further bytes off its front. */
static Status
strip_padding(H2 *h, Frame *f, size_t skip)
{
	size_t padded = (f->flags & FLAG_PADDED) != 0,
		   padding = padded && f->payload.len > 0 ? f->payload.data[0] : 0;

	if (padded + skip + padding > f->payload.len)
		return connection_error(h, H2_PROTOCOL_ERROR, "a frame is shorter than its padding");
	f->payload = slice_of(f->payload.data + padded + skip, f->payload.len - padded - skip - padding);
	return ST_OK;
}

/* ---- requests */

static Status
on_data(H2 *h, Frame *f)
{
	uint32_t counted = (uint32_t) f->payload.len;
	H2Stream *s;

	KV_TRY(stream_of(h, f, &s));
	KV_TRY(strip_padding(h, f, 0));
	h->owed += counted;
	if (h->owed > H2_CONNECTION_WINDOW)
		return connection_error(h, H2_FLOW_CONTROL_ERROR, "more data came than the window allows");
	if (s == NULL)
		return ST_OK;
	s->owed += counted;
	if (s->ended || s->owed > H2_STREAM_WINDOW)
		return stream_error(h, s, s->ended ? H2_STREAM_CLOSED : H2_FLOW_CONTROL_ERROR);
	s->ended = (f->flags & FLAG_END_STREAM) != 0;
	return h->events->data(h->arg, s, f->payload);
}

static void
pass_field(void *arg, Slice name, Slice value)
{
	H2 *h = arg;

	h->field_bytes += name.len + value.len + HPACK_ENTRY_OVERHEAD;
	if (h->field_bytes <= H2_FIELDS_MAX)
		h->events->field(h->arg, name, value);
}

/* Handle a second header block on a stream, which has to end the request. Its fields are ignored. */
static Status
on_trailers(H2 *h, H2Stream *s)
{
	if (s == NULL)
		return ST_OK;
	if (s->ended || !h->block_ends)
		return stream_error(h, s, s->ended ? H2_STREAM_CLOSED : H2_PROTOCOL_ERROR);
	s->ended = true;
	return h->events->data(h->arg, s, slice_of(NULL, 0));
}

static Status
on_block(H2 *h, uint32_t id, Slice block)
{
	H2Stream *s = NULL;
	Status st;

	h->block_id = 0;
	h->field_bytes = 0;
	st = hpack_decode(&h->hpack, block, pass_field, h);
	if (st == ST_PROTOCOL)
		return connection_error(h, H2_COMPRESSION_ERROR, "a header block cannot be decoded");
	KV_TRY(st);
	if (id <= h->last_id) {
		h->events->drop_fields(h->arg);
		return on_trailers(h, h2_find_stream(h, id));
	}
	h->last_id = id;
	if (!h->leaving && h->streams < H2_STREAMS_MAX)
		s = h2_add_stream(h, id);
	if (s == NULL) {
		h->events->drop_fields(h->arg);
		return h2_put_reset(h->out, id, H2_REFUSED_STREAM);
	}
	s->ended = h->block_ends;
	return h->events->begin(h->arg, s, h->field_bytes > H2_FIELDS_MAX);
}

static Status
on_headers(H2 *h, Frame *f)
{
	if (f->id % 2 == 0)
		return connection_error(h, H2_PROTOCOL_ERROR, "a client's streams have odd numbers");
	KV_TRY(strip_padding(h, f, (f->flags & FLAG_PRIORITY) != 0 ? PRIORITY_BYTES : 0));
	h->block_ends = (f->flags & FLAG_END_STREAM) != 0;
	if ((f->flags & FLAG_END_HEADERS) != 0)
		return on_block(h, f->id, f->payload);
	h->block_id = f->id;
	return buf_set(&h->block, f->payload);
}

static Status
on_continuation(H2 *h, Frame *f)
{
	if (h->block_id == 0)
		return connection_error(h, H2_PROTOCOL_ERROR, "a CONTINUATION continues nothing");
	if (h->block.len + f->payload.len > H2_BLOCK_MAX)
		return connection_error(h, H2_ENHANCE_YOUR_CALM, "a header block has more than 64 KB");
	KV_TRY(buf_append_slice(&h->block, f->payload));
	return (f->flags & FLAG_END_HEADERS) != 0 ? on_block(h, f->id, slice_buf(&h->block)) : ST_OK;
}

static Status
on_reset(H2 *h, Frame *f)
{
	H2Stream *s;

	if (f->payload.len != 4)
		return wrong_size(h);
	KV_TRY(stream_of(h, f, &s));
	if (s != NULL) {
		h->events->reset(h->arg, s);
		h2_remove_stream(h, s);
	}
	return ST_OK;
}

static Status
on_priority(H2 *h, Frame *f)
{
	if (f->id == 0)
		return connection_error(h, H2_PROTOCOL_ERROR, "a PRIORITY names no stream");
	return f->payload.len == PRIORITY_BYTES ? ST_OK : wrong_size(h);
}

/* ---- windows and settings */

static Status
window_overflows(H2 *h)
{
	return connection_error(h, H2_FLOW_CONTROL_ERROR, "a window would exceed 2^31 - 1");
}

static Status
on_window_update(H2 *h, Frame *f)
{
	uint32_t more;
	H2Stream *s;

	if (f->payload.len != 4)
		return wrong_size(h);
	more = get_big_u32(f->payload.data) & ID_MASK;
	if (f->id != 0) {
		KV_TRY(stream_of(h, f, &s));
		if (s != NULL && (more == 0 || !h2_widen(h, s, more)))
			return stream_error(h, s, more == 0 ? H2_PROTOCOL_ERROR : H2_FLOW_CONTROL_ERROR);
		return ST_OK;
	}
	if (more == 0)
		return connection_error(h, H2_PROTOCOL_ERROR, "a WINDOW_UPDATE adds nothing");
	h->window += more;
	if (h->window > WINDOW_MAX)
		return window_overflows(h);
	h2_wake_starved(h);
	return ST_OK;
}

/* Apply a new initial window size. The difference also changes the windows of the open streams. */
static Status
set_initial_window(H2 *h, uint32_t window)
{
	int64_t more = (int64_t) window - h->initial_window;
	bool fits = window <= WINDOW_MAX;

	h->initial_window = window;
	for (uint32_t i = 0; i < h->nbuckets && more != 0; i++)
		for (H2Stream *s = h->buckets[i]; s != NULL; s = s->same_hash)
			fits &= h2_widen(h, s, more);
	return fits ? ST_OK : window_overflows(h);
}

/* Applies one setting of the client's SETTINGS frame. Unknown settings are ignored. */
static Status
apply_setting(H2 *h, unsigned name, uint32_t value)
{
	if ((name == SETTING_PUSH && value > 1) ||
		(name == SETTING_FRAME_SIZE && (value < H2_FRAME_MAX || value > FRAME_SIZE_LIMIT)))
		return connection_error(h, H2_PROTOCOL_ERROR, "a setting has an impossible value");
	h->owes_table_size |= name == SETTING_TABLE_SIZE;
	return name == SETTING_WINDOW ? set_initial_window(h, value) : ST_OK;
}

static Status
on_settings(H2 *h, Frame *f)
{
	if ((f->flags & FLAG_ACK) != 0)
		return f->payload.len == 0 ? ST_OK : wrong_size(h);
	if (f->payload.len % SETTING_BYTES != 0)
		return wrong_size(h);
	for (size_t at = 0; at < f->payload.len; at += SETTING_BYTES) {
		const uint8_t *p = f->payload.data + at;

		KV_TRY(apply_setting(h, (unsigned) p[0] << 8 | p[1], get_big_u32(p + 2)));
	}
	h->has_settings = true;
	return h2_put_frame(h->out, (Frame){ .type = FRAME_SETTINGS, .flags = FLAG_ACK });
}

static Status
on_ping(H2 *h, Frame *f)
{
	if (f->payload.len != 8)
		return wrong_size(h);
	if ((f->flags & FLAG_ACK) != 0)
		return ST_OK;
	return h2_put_frame(h->out, (Frame){ .type = FRAME_PING, .flags = FLAG_ACK, .payload = f->payload });
}

/*
 * A client's GOAWAY needs no action. The client opens no more streams, and closes the connection when it has its
 * answers.
 */
static Status
on_go_away(H2 *h, Frame *f)
{
	return f->payload.len >= 8 ? ST_OK : wrong_size(h);
}

static Status
on_push(H2 *h, Frame *f)
{
	(void) f;
	return connection_error(h, H2_PROTOCOL_ERROR, "a client cannot push");
}

/* ---- frames */

static const struct {
	Status (*handle)(H2 *h, Frame *f);
	/* The frame concerns the whole connection, so its stream id has to be 0. */
	bool of_connection;
} frame_types[FRAME_TYPES] = {
	[FRAME_DATA] = { on_data, false },
	[FRAME_HEADERS] = { on_headers, false },
	[FRAME_PRIORITY] = { on_priority, false },
	[FRAME_RST_STREAM] = { on_reset, false },
	[FRAME_SETTINGS] = { on_settings, true },
	[FRAME_PUSH_PROMISE] = { on_push, false },
	[FRAME_PING] = { on_ping, true },
	[FRAME_GOAWAY] = { on_go_away, true },
	[FRAME_WINDOW_UPDATE] = { on_window_update, false },
	[FRAME_CONTINUATION] = { on_continuation, false },
};

static Status
on_frame(H2 *h, Frame *f)
{
	if (!h->has_settings && f->type != FRAME_SETTINGS)
		return connection_error(h, H2_PROTOCOL_ERROR, "the first frame must be SETTINGS");
	if (h->block_id != 0 && (f->type != FRAME_CONTINUATION || f->id != h->block_id))
		return connection_error(h, H2_PROTOCOL_ERROR, "another frame interrupts a header block");
	if (f->type >= FRAME_TYPES)
		return ST_OK;
	if (frame_types[f->type].of_connection && f->id != 0)
		return connection_error(h, H2_PROTOCOL_ERROR, "a frame of the connection names a stream");
	return frame_types[f->type].handle(h, f);
}

static Status
take_preface(H2 *h, Slice in, size_t *used)
{
	Slice preface = slice_str(H2_PREFACE);

	if (in.len < preface.len ? !slice_has_prefix(preface, in) : !slice_has_prefix(in, preface))
		return connection_error(h, H2_PROTOCOL_ERROR, "the connection does not begin as HTTP/2 does");
	h->has_preface = in.len >= preface.len;
	*used = h->has_preface ? preface.len : 0;
	return ST_OK;
}

Status
h2_receive(H2 *h, Slice in, size_t *used)
{
	*used = 0;
	if (!h->has_preface)
		KV_TRY(take_preface(h, in, used));
	while (h->has_preface && in.len - *used >= H2_FRAME_HEAD) {
		const uint8_t *p = in.data + *used;
		Frame f = { .type = p[3], .flags = p[4], .id = get_big_u32(p + 5) & ID_MASK };

		f.payload = slice_of(p + H2_FRAME_HEAD, get_big_u32(p) >> 8);
		if (f.payload.len > H2_FRAME_MAX)
			return connection_error(h, H2_FRAME_SIZE_ERROR, "a frame has more than 16 KB");
		if (in.len - *used < H2_FRAME_HEAD + f.payload.len)
			break;
		*used += H2_FRAME_HEAD + f.payload.len;
		KV_TRY(on_frame(h, &f));
	}
	return ST_OK;
}
