/* fake_conn.c - a connection whose bytes are changed, and which is as awkward as an encrypted one. */
#include "fake_conn.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define ROUNDS 2 /* of the handshake: each side sends a greeting, the next one when it has got the other's */
#define GREETING 3  /* bytes */
#define RECORD 4093 /* the most that travels at once */
#define KEY 0x5a

typedef struct Own {
	bool waits;              /* the socket is blocking */
	bool ready;              /* the handshake is done */
	unsigned turn;           /* makes the pieces odd, the same way in each run */
	unsigned greeted, heard; /* bytes of greetings sent and received */
	size_t in_at, in_len;    /* changed back, not handed out yet */
	size_t out_at, out_len;  /* a record on its way */
	uint8_t in[RECORD], out[RECORD];
} Own;

_Atomic bool fake_conn_on;
_Atomic unsigned fake_conn_handshakes, fake_conn_again, fake_conn_inside;

void __real_conn_open(Conn *c, int fd);
void __wrap_conn_open(Conn *c, int fd);

static void
change(uint8_t *p, size_t n)
{
	for (size_t i = 0; i < n; i++)
		p[i] ^= KEY;
}

static size_t
odd_piece(Own *o, size_t most)
{
	size_t n = 1 + (size_t) o->turn++ * 1237 % RECORD;

	return n < most ? n : most;
}

/* Not now: the socket has to be ready for `needs` first. */
static ssize_t
again(Conn *c, int needs, bool receiving)
{
	if (receiving)
		c->recv_needs = (uint8_t) needs;
	else
		c->send_needs = (uint8_t) needs;
	fake_conn_again++;
	errno = EAGAIN;
	return -1;
}

static ssize_t
failed(Conn *c, int needs, bool receiving)
{
	return errno == EAGAIN || errno == EWOULDBLOCK ? again(c, needs, receiving) : -1;
}

static ssize_t
broken(Conn *c, const char *why)
{
	c->why = why;
	errno = EPROTO;
	return -1;
}

/* 1 when the handshake is done; else what the caller has to return. */
static ssize_t
greet(Conn *c, bool receiving)
{
	static const uint8_t hello[GREETING] = { 'h', 'i', '!' };
	Own *o = c->own;
	uint8_t got;
	ssize_t n;

	while (o->heard < ROUNDS * GREETING) {
		bool mine = o->greeted < ROUNDS * GREETING && o->greeted / GREETING <= o->heard / GREETING;

		if (mine)
			n = send(c->fd, hello + o->greeted % GREETING, 1, MSG_NOSIGNAL);
		else
			n = recv(c->fd, &got, 1, 0);
		if (n == 0)
			return receiving ? 0 : broken(c, "the other side left during the handshake");
		if (n < 0)
			return failed(c, mine ? CONN_WRITE : CONN_READ, receiving);
		if (!mine && got != hello[o->heard % GREETING])
			return broken(c, "the other side does not greet as a fake connection does");
		if (mine)
			o->greeted++;
		else
			o->heard++;
	}
	if (!o->ready) {
		o->ready = true;
		fake_conn_handshakes++;
		c->recv_needs = CONN_READ; /* whichever of the two had to wait for it */
		c->send_needs = CONN_WRITE;
	}
	return 1;
}

static bool
has_room(int fd)
{
	struct pollfd p = { .fd = fd, .events = POLLOUT };

	return poll(&p, 1, 0) == 1 && p.revents == POLLOUT;
}

static ssize_t
fake_recv(Conn *c, void *out, size_t len)
{
	Own *o = c->own;
	ssize_t n = greet(c, true);
	size_t piece;

	if (n != 1)
		return n;
	if (o->in_at == o->in_len) {
		/* As when a key is renewed: to receive, it has to send first. */
		if (!o->waits && o->turn++ % 5 == 0 && has_room(c->fd))
			return again(c, CONN_WRITE, true);
		n = recv(c->fd, o->in, sizeof o->in, 0);
		if (n < 0)
			return failed(c, CONN_READ, true);
		if (n == 0)
			return 0;
		change(o->in, (size_t) n);
		o->in_at = 0;
		o->in_len = (size_t) n;
	}
	c->recv_needs = CONN_READ;
	piece = odd_piece(o, o->in_len - o->in_at < len ? o->in_len - o->in_at : len);
	memcpy(out, o->in + o->in_at, piece);
	o->in_at += piece;
	fake_conn_inside += o->in_at < o->in_len;
	return (ssize_t) piece;
}

/* A new record from the front of what is to be sent; or the one under way, which the same bytes must have come for. */
static void
fill(Own *o, const struct iovec *iov, int count)
{
	bool fresh = o->out_len == 0;
	size_t want = fresh ? odd_piece(o, RECORD) : o->out_len, at = 0;

	for (int i = 0; i < count && at < want; i++) {
		size_t n = iov[i].iov_len < want - at ? iov[i].iov_len : want - at;
		const uint8_t *p = iov[i].iov_base;

		for (size_t k = 0; k < n; k++, at++) {
			if (!fresh && o->out[at] != (uint8_t) (p[k] ^ KEY)) {
				(void) fprintf(stderr, "fake_conn: a send that was to be repeated came with other bytes\n");
				abort();
			}
			o->out[at] = (uint8_t) (p[k] ^ KEY);
		}
	}
	if (!fresh && at < want) {
		(void) fprintf(stderr, "fake_conn: a send that was to be repeated came with fewer bytes\n");
		abort();
	}
	o->out_len = at;
}

static ssize_t
fake_sendv(Conn *c, const struct iovec *iov, int count)
{
	Own *o = c->own;
	ssize_t n = greet(c, false);

	if (n != 1)
		return n;
	c->recv_needs = CONN_READ; /* what receiving had to send goes first */
	fill(o, iov, count);
	while (o->out_at < o->out_len) {
		/* Little things go at once, as into any socket that has room. */
		if (!o->waits && o->out_at == 0 && o->out_len > RECORD / 4 && o->turn++ % 7 == 0)
			return again(c, CONN_WRITE, false);
		n = send(c->fd, o->out + o->out_at, o->out_len - o->out_at, MSG_NOSIGNAL);
		if (n < 0 && o->out_at > 0)
			break; /* what has left counts; the next call meets the reason */
		if (n < 0)
			return failed(c, CONN_WRITE, false);
		o->out_at += (size_t) n;
	}
	c->send_needs = CONN_WRITE;
	n = (ssize_t) o->out_at;
	o->out_len -= o->out_at;
	memmove(o->out, o->out + o->out_at, o->out_len);
	o->out_at = 0;
	return n;
}

static ssize_t
fake_send(Conn *c, const void *data, size_t len)
{
	struct iovec iov = { (void *) (uintptr_t) data, len };

	return fake_sendv(c, &iov, 1);
}

static bool
fake_pending(const Conn *c)
{
	const Own *o = c->own;

	return o->in_at < o->in_len;
}

static bool
fake_stale(Conn *c)
{
	return conn_tcp.stale(c);
}

static void
fake_close(Conn *c)
{
	free(c->own);
}

static const ConnKind fake = { .recv = fake_recv,
							   .send = fake_send,
							   .sendv = fake_sendv,
							   .pending = fake_pending,
							   .stale = fake_stale,
							   .close = fake_close };

void
__wrap_conn_open(Conn *c, int fd)
{
	Own *o;

	__real_conn_open(c, fd);
	if (!fake_conn_on)
		return;
	o = calloc(1, sizeof *o);
	if (o == NULL)
		abort();
	o->waits = (fcntl(fd, F_GETFL) & O_NONBLOCK) == 0;
	c->kind = &fake;
	c->own = o;
}

bool
fake_conn_greet(int fd)
{
	char got[GREETING];

	for (int i = 0; fake_conn_on && i < ROUNDS; i++)
		if (send(fd, "hi!", GREETING, MSG_NOSIGNAL) != GREETING ||
			recv(fd, got, GREETING, MSG_WAITALL) != GREETING)
			return false;
	return true;
}

void
fake_conn_change(void *data, size_t len)
{
	if (fake_conn_on)
		change(data, len);
}
