/*
 * h2.h - the server's side of an HTTP/2 connection (RFC 9113): frames, streams and flow control. Pure.
 *
 * Clients of etcd's API use gRPC, which runs on HTTP/2. This code does no I/O, so its caller decides when to wait,
 * and tests need no socket.
 *
 * Bytes go into h2_receive(), which tells its user of requests by H2Events. All frames are appended to H2.out. There is
 * no push, priorities are ignored, and the server sends no PING.
 *
 * A stream lives from H2Events.begin() until its user ends it (h2_end_stream(), h2_reset_stream()), or until
 * H2Events.reset() returns. An event may end its own stream, but no other one.
 */
#ifndef BACKEND_H2_H
#define BACKEND_H2_H

#include "backend/hpack.h"

#define H2_PREFACE "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
#define H2_FRAME_HEAD 9
/* The largest payload of a frame in bytes, in both directions. */
#define H2_FRAME_MAX 16384
#define H2_STREAMS_MAX 65536
/* The most bytes that a request's header fields may have, as the RFC counts them. */
#define H2_FIELDS_MAX 16384
/* The longest header block in bytes. A longer one is not decoded, and closes the connection. */
#define H2_BLOCK_MAX 65536
#define H2_STREAM_WINDOW (1 << 20)
#define H2_CONNECTION_WINDOW (16 << 20)

typedef enum H2Error {
	H2_NO_ERROR = 0,
	H2_PROTOCOL_ERROR = 1,
	H2_FLOW_CONTROL_ERROR = 3,
	H2_STREAM_CLOSED = 5,
	H2_FRAME_SIZE_ERROR = 6,
	H2_REFUSED_STREAM = 7,
	H2_CANCEL = 8,
	H2_COMPRESSION_ERROR = 9,
	H2_ENHANCE_YOUR_CALM = 11
} H2Error;

typedef struct H2Stream {
	uint32_t id;
	/* True if the client has sent all of its request. */
	bool ended;
	/* True if a header block has been sent. */
	bool answered;
	/* The user of this module may keep its own pointers here. */
	void *owner, *translator;

	/* The remaining fields are private to the HTTP/2 module. */
	/* The bytes that may still be sent on the stream. A lower window setting can make this negative. */
	int64_t window;
	/* The bytes received that have not yet been added to the client's flow-control window again. */
	uint32_t owed;
	/* True if the stream has data that waits for its own window. */
	bool waits;
	struct H2Stream *same_hash;
	/* Link the streams that wait for the connection's window. starved_link is NULL if this stream does not wait. */
	struct H2Stream *next_starved, **starved_link;
} H2Stream;

/* The callbacks by which h2_receive() reports requests. If one of them fails, the connection ends. */
typedef struct H2Events {
	/* A field of the next request. Either begin() or drop_fields() follows the last one. */
	HpackVisit field;
	void (*drop_fields)(void *arg);
	/* A request has begun. too_large says that its fields exceed H2_FIELDS_MAX, and the last ones were left out. */
	Status (*begin)(void *arg, H2Stream *s, bool too_large);
	/*
	 * More bytes of a request's body have arrived. `bytes` is empty if only H2Stream.ended is new. Call
	 * h2_grant_stream() when more is wanted.
	 */
	Status (*data)(void *arg, H2Stream *s, Slice bytes);
	/* The client has reset the stream, or has broken a rule on it. */
	void (*reset)(void *arg, H2Stream *s);
	/* h2_send_data() has left bytes over, and may take more now. The callback must neither send nor end the stream. */
	void (*writable)(void *arg, H2Stream *s);
} H2Events;

typedef struct H2 {
	const H2Events *events;
	void *arg;
	Buf *out;
	/* The number of open streams. */
	uint32_t streams;
	/* True if a GOAWAY has been sent, so that new streams are refused. */
	bool leaving;

	/* The remaining fields are private to the HTTP/2 module. */
	bool has_preface, has_settings;
	/*
	 * True if the client has limited the table that it keeps for our header fields, and still has to be told its size.
	 */
	bool owes_table_size;
	/* The id of the newest stream. */
	uint32_t last_id;
	int64_t window, initial_window;
	uint32_t owed;
	H2Stream **buckets;
	uint32_t nbuckets;
	H2Stream *starved, **starved_end;
	/* The stream whose header block is incomplete, or 0. */
	uint32_t block_id;
	/* True if the incomplete header block ends its stream. */
	bool block_ends;
	Buf block;
	size_t field_bytes;
	Hpack hpack;
} H2;

/* Appends the server's settings. h2_free() is needed also after a failure. */
KV_CHECK Status h2_begin(H2 *h, const H2Events *events, void *arg, Buf *out);
/* Frees all streams of the connection, without reporting events for them. */
void h2_free(H2 *h);
/*
 * Handles all whole frames of `in`, and sets *used to their size. After a failure the output has a GOAWAY: send that,
 * and close the connection.
 */
KV_CHECK Status h2_receive(H2 *h, Slice in, size_t *used);

/* Open the stream's or the connection's window again by the bytes received. Small amounts wait for a later call. */
KV_CHECK Status h2_grant_stream(H2 *h, H2Stream *s);
KV_CHECK Status h2_grant_connection(H2 *h);

/* Sends a block of header fields, which must have less than H2_FRAME_MAX bytes. */
KV_CHECK Status h2_send_headers(H2 *h, H2Stream *s, Slice block);
/* Send what the windows allow. If *sent is less than all, H2Events.writable() follows when they open. */
KV_CHECK Status h2_send_data(H2 *h, H2Stream *s, Slice bytes, size_t *sent);
/* End a stream with a last header block, without one, or with a reset. All three free the stream, even if they fail. */
KV_CHECK Status h2_end_stream(H2 *h, H2Stream *s, Slice block);
KV_CHECK Status h2_end_data(H2 *h, H2Stream *s);
KV_CHECK Status h2_reset_stream(H2 *h, H2Stream *s, H2Error error);

/* Say that no new stream is served. Only the first call sends something. */
KV_CHECK Status h2_go_away(H2 *h, H2Error error, const char *why);
/* Append all that a client gets whose connection is not served at all. */
KV_CHECK Status h2_refuse(Buf *out, const char *why);

#endif
