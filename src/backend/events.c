/*
 * events.c - the poller of a pool backend, and sends and receives that never wait (backend/events.h).
 *
 * A *pool backend* is a process that serves many connections, so it must not block on any one socket. It waits for all
 * of them here, and calls the callback of each that is ready. Bytes that a socket does not take yet stay in a
 * ByteQueue.
 */
#include "backend/events.h"

#include "port/net_poller.h"
#include "port/secret.h"

#define RECEIVE_BYTES 65536
/* One call sends at most this much, so that a quick reader of a large answer does not delay other clients. */
#define SEND_BYTES_MAX ((size_t) 1 << 20)
#define KEEP_BYTES 65536

static NetPoller poller;

Status
events_open(void)
{
	return net_poller_open(&poller);
}

Status
events_want(EventSource *s, int wanted)
{
	if (wanted == s->wanted)
		return ST_OK;
	if (wanted == 0)
		net_poller_remove(&poller, s->fd);
	else if (s->wanted == 0)
		KV_TRY(net_poller_add(&poller, s->fd, wanted, s));
	else
		KV_TRY(net_poller_change(&poller, s->fd, wanted, s));
	s->wanted = wanted;
	return ST_OK;
}

void
events_forget(EventSource *s)
{
	if (s->wanted != 0)
		net_poller_remove(&poller, s->fd);
	s->wanted = 0;
}

int
events_wait(int timeout_ms)
{
	void *ready[NET_POLLER_READY_MAX];
	int n = net_poller_wait(&poller, timeout_ms, ready);

	for (int i = 0; i < n; i++) {
		EventSource *s = ready[i];

		s->ready(s);
	}
	return n;
}

void
queue_drop(ByteQueue *q, size_t n)
{
	size_t left = q->bytes.len - q->at - n;

	q->at += n;
	if (left > q->at)
		return;
	if (left > 0)
		memmove(q->bytes.data, q->bytes.data + q->at, left);
	else if (q->bytes.cap > KEEP_BYTES)
		buf_free(&q->bytes);
	q->bytes.len = left;
	q->at = 0;
}

Status
queue_take_all(ByteQueue *q, Buf *from)
{
	Buf empty = q->bytes;

	if (q->bytes.len == 0) {
		q->bytes = *from;
		*from = empty;
		return ST_OK;
	}
	KV_TRY(buf_append_slice(&q->bytes, slice_buf(from)));
	buf_clear(from);
	return ST_OK;
}

ssize_t
queue_send(ByteQueue *q, Conn *conn)
{
	Slice all = queue_bytes(q);
	size_t sent = 0;
	ssize_t n = 1;

	while (n > 0 && sent < all.len && sent < SEND_BYTES_MAX) {
		n = conn_send(conn, all.data + sent, all.len - sent);
		sent += n > 0 ? (size_t) n : 0;
	}
	queue_drop(q, sent);
	return n == CONN_BROKEN || n == CONN_END ? -1 : (ssize_t) sent;
}

/*
 * Appends up to RECEIVE_BYTES to `in`, and returns what conn_recv() does. The bytes pass through the stack unless `in`
 * has room anyway, so that an idle connection needs no room for a large request.
 */
static ssize_t
receive_once(Conn *conn, Buf *in)
{
	uint8_t bytes[RECEIVE_BYTES];
	bool has_room = in->cap - in->len >= RECEIVE_BYTES;
	ssize_t n = conn_recv(conn, has_room ? in->data + in->len : bytes, RECEIVE_BYTES);
	Status st;

	if (n <= 0)
		return n;
	if (has_room) {
		in->len += (size_t) n;
		return n;
	}
	st = buf_append(in, bytes, (size_t) n);
	/* Wipe the bytes, because they may contain a password. */
	secret_wipe(bytes, (size_t) n);
	return st == ST_OK ? n : CONN_BROKEN;
}

int
receive_available(Conn *conn, Buf *in, size_t most)
{
	size_t received = 0;
	ssize_t n;

	do {
		n = receive_once(conn, in);
		if (n <= 0)
			return n == CONN_SIGNAL ? CONN_AGAIN : (int) n;
		received += (size_t) n;
	} while (conn_pending(conn) || (n >= RECEIVE_BYTES / 2 && received < most));
	return CONN_AGAIN;
}
