/*
 * events.h - non-blocking I/O for the event loop of a pool backend.
 *
 * A pool backend serves many connections in one process, so it must never block on one socket. An EventSource
 * registers a callback for a socket that becomes ready. A ByteQueue keeps bytes until they can be sent or used.
 */
#ifndef BACKEND_EVENTS_H
#define BACKEND_EVENTS_H

#include <stddef.h>

#include "common/bytes.h"
#include "port/conn.h"

/* The struct of this type whose `field` is at `pointer`. */
#define OWNER_OF(pointer, type, field) ((type *) (void *) ((char *) (pointer) - (offsetof(type, field))))

typedef struct EventSource {
	/* Called when the socket is ready, has ended or is broken. The function must not free any EventSource. */
	void (*ready)(struct EventSource *s);
	int fd;
	/* The events to wait for (CONN_READ and CONN_WRITE), as last given to events_want(). */
	int wanted;
} EventSource;

KV_CHECK Status events_open(void);
KV_CHECK Status events_want(EventSource *s, int wanted);
/* Stops watching the source's socket. Call this before the socket is closed. */
void events_forget(EventSource *s);
/* Waits up to timeout_ms for ready sources, and calls their functions. Returns the number of ready sources. */
int events_wait(int timeout_ms);

/* Bytes that are used up from the front. */
typedef struct ByteQueue {
	Buf bytes;
	size_t at;
} ByteQueue;

static inline Slice
queue_bytes(const ByteQueue *q)
{
	return slice_of(q->bytes.len > 0 ? q->bytes.data + q->at : NULL, q->bytes.len - q->at);
}

void queue_drop(ByteQueue *q, size_t n);
/* Append the bytes of `from`, which is empty afterwards. */
KV_CHECK Status queue_take_all(ByteQueue *q, Buf *from);
/* Sends as much of the queue as the connection takes at once. Returns the bytes sent, or -1 if it is broken. */
ssize_t queue_send(ByteQueue *q, Conn *conn);

/*
 * Appends the bytes that have arrived to `in`, up to about `most`. Returns CONN_AGAIN if the connection is still open,
 * and otherwise CONN_END or CONN_BROKEN.
 */
int receive_available(Conn *conn, Buf *in, size_t most);

#endif
