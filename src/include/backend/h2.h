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
#define H2_FRAME_MAX 16384 /* bytes of payload, in both directions */
#define H2_STREAMS_MAX 65536
#define H2_FIELDS_MAX 16384 /* bytes of a request's fields, as the RFC counts them */
#define H2_BLOCK_MAX 65536  /* a longer header block is not decoded, and ends the connection */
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
	bool ended;               /* the client has sent all of its request */
	bool answered;            /* a header block has been sent */
	void *owner, *translator; /* pointers for the user of this module */

	/* Private. */
	int64_t window; /* the bytes that may still be sent; a lower setting can make this negative */
	uint32_t owed;  /* bytes received that the client has not been granted again */
	bool waits;     /* the stream has data that waits for its own window */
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
	uint32_t streams; /* how many are open */
	bool leaving;     /* a GOAWAY has been sent: new streams are refused */

	/* Private. */
	bool has_preface, has_settings;
	bool owes_table_size; /* the client has limited the table that it keeps for our fields */
	uint32_t last_id;     /* the id of the newest stream */
	int64_t window, initial_window;
	uint32_t owed;
	H2Stream **buckets;
	uint32_t nbuckets;
	H2Stream *starved, **starved_end;
	uint32_t block_id; /* the stream whose header block is incomplete, or 0 */
	bool block_ends;   /* that block ends its stream */
	Buf block;
	size_t field_bytes;
	Hpack hpack;
} H2;

/* Appends the server's settings. h2_free() is needed also after a failure. */
KV_CHECK Status h2_begin(H2 *h, const H2Events *events, void *arg, Buf *out);
/* Frees all streams, without events. */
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
