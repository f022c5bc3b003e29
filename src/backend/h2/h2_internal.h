/*
 * h2_internal.h - the wire constants of HTTP/2 (RFC 9113), and the private functions of its implementation.
 *
 * kvd speaks HTTP/2 for the gRPC of etcd's clients. Receiving and sending share the frame format and the table of
 * streams, which users of backend/h2.h need not see. The enums have the RFC's numbers, so their order is fixed. A
 * stream is *starved* while it waits for the connection's flow-control window.
 */
#ifndef BACKEND_H2_INTERNAL_H
#define BACKEND_H2_INTERNAL_H

#include "backend/h2.h"

typedef enum FrameType {
	FRAME_DATA,
	FRAME_HEADERS,
	FRAME_PRIORITY,
	FRAME_RST_STREAM,
	FRAME_SETTINGS,
	FRAME_PUSH_PROMISE,
	FRAME_PING,
	FRAME_GOAWAY,
	FRAME_WINDOW_UPDATE,
	FRAME_CONTINUATION,
	FRAME_TYPES
} FrameType;

enum { FLAG_END_STREAM = 1, FLAG_ACK = 1, FLAG_END_HEADERS = 4, FLAG_PADDED = 8, FLAG_PRIORITY = 32 };

enum {
	SETTING_TABLE_SIZE = 1,
	SETTING_PUSH,
	SETTING_STREAMS,
	SETTING_WINDOW,
	SETTING_FRAME_SIZE,
	SETTING_FIELDS_SIZE
};
#define SETTING_BYTES 6

#define WINDOW_DEFAULT 65535
#define WINDOW_MAX INT32_MAX

typedef struct Frame {
	uint8_t type, flags;
	uint32_t id;
	Slice payload;
} Frame;

/* ---- h2_streams.c */
H2Stream *h2_find_stream(const H2 *h, uint32_t id);
/* Create a stream, and add it to the connection's table. Returns NULL if there is no memory. */
H2Stream *h2_add_stream(H2 *h, uint32_t id);
void h2_remove_stream(H2 *h, H2Stream *s);
/* Queue the stream to wait for the connection's flow-control window, after those that wait already. */
void h2_starve(H2 *h, H2Stream *s);
void h2_wake_starved(H2 *h);
/*
 * Add to a stream's flow-control window, and call H2Events.writable() if it has waited for that. Returns false if the
 * window overflows.
 */
bool h2_widen(H2 *h, H2Stream *s, int64_t more);

/* ---- h2_send.c */
KV_CHECK Status h2_put_frame(Buf *out, Frame f);
KV_CHECK Status h2_put_reset(Buf *out, uint32_t id, H2Error error);

#endif
