/*
 * conn.c - what all connections share, and the plain kind: the socket as it is.
 *
 * Callers should not have to know whether a connection is encrypted. So each *kind* of connection, such as plain TCP
 * or TLS, has a table of functions (port/conn.h). This file calls them, and turns errno into the same results for
 * all.
 */
#define _GNU_SOURCE
#include "port/conn.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "port/clock.h"
#include "port/net.h"

/* ---- plain TCP */

static ssize_t
tcp_sendv(Conn *c, const struct iovec *iov, int n)
{
	struct msghdr m = { .msg_iov = (struct iovec *) iov, .msg_iovlen = (size_t) n };

	return sendmsg(c->fd, &m, MSG_NOSIGNAL);
}

static bool
tcp_stale(Conn *c)
{
	char byte;

	return recv(c->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) >= 0 ||
		   (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR);
}

static void
tcp_close(Conn *c)
{
	/* Closing the socket is all that TCP needs. */
	(void) c;
}

const ConnKind conn_tcp = { .sendv = tcp_sendv, .stale = tcp_stale, .close = tcp_close };

/* ---- all kinds */

void
conn_open(Conn *c, int fd)
{
	*c = (Conn) CONN_NONE;
	c->fd = fd;
}

void
conn_close(Conn *c)
{
	if (c->fd < 0)
		return;
	c->kind->close(c);
	/* The result is ignored, because no data depends on the closing of a socket. */
	(void) close(c->fd);
	*c = (Conn) CONN_NONE;
}

void
conn_finish(Conn *c)
{
	if (c->kind->goodbye != NULL)
		c->kind->goodbye(c);
	net_finish(c->fd);
}

void
conn_shutdown(Conn *c)
{
	if (c->kind->goodbye != NULL)
		c->kind->goodbye(c);
	net_shutdown(c->fd);
}

size_t
conn_sealed_most(const Conn *c, size_t len)
{
	return conn_is_plain(c) ? len : c->kind->sealed_most(c, len);
}

size_t
conn_seal(Conn *c, const void *data, size_t len, uint8_t *out)
{
	if (!conn_is_plain(c))
		return c->kind->seal(c, data, len, out);
	memcpy(out, data, len);
	return len;
}

ssize_t
conn_code(Conn *c, ssize_t n)
{
	if (n >= 0)
		return n;
	if (errno == EAGAIN || errno == EWOULDBLOCK)
		return CONN_AGAIN;
	if (errno == EINTR)
		return CONN_SIGNAL;
	c->error = errno;
	return CONN_BROKEN;
}

ssize_t
conn_recv_other(Conn *c, void *out, size_t len)
{
	return conn_code(c, c->kind->recv(c, out, len));
}

ssize_t
conn_send_other(Conn *c, const void *data, size_t len)
{
	return conn_code(c, c->kind->send(c, data, len));
}

ssize_t
conn_sendv(Conn *c, const struct iovec *iov, int n)
{
	return conn_code(c, c->kind->sendv(c, iov, n));
}

bool
conn_send_now(Conn *c, const void *data, size_t len)
{
	const char *p = data;

	while (len > 0) {
		ssize_t n = conn_send(c, p, len);

		if (n == CONN_SIGNAL)
			continue;
		if (n <= 0)
			return false;
		p += n;
		len -= (size_t) n;
	}
	return true;
}

bool
conn_stale(Conn *c)
{
	return conn_pending(c) || c->kind->stale(c);
}

/* Returns the milliseconds until until_ns, rounded up so that a wait does not end too early. */
static int
ms_until(uint64_t until_ns)
{
	uint64_t now = clock_mono_ns();
	uint64_t ms = until_ns > now ? (until_ns - now + 999999) / 1000000 : 0;

	return ms < INT_MAX ? (int) ms : INT_MAX;
}

int
conn_wait(const Conn *c, int want, uint64_t until_ns)
{
	int inside = (want & CONN_READ) != 0 && conn_pending(c) ? CONN_READ : 0;
	int needs = conn_needs(c, want), ready = 0;
	struct pollfd p = { .fd = c->fd };

	p.events = (short) (((needs & CONN_READ) != 0 ? POLLIN : 0) | ((needs & CONN_WRITE) != 0 ? POLLOUT : 0));
	if (poll(&p, 1, inside != 0 ? 0 : ms_until(until_ns)) < 0)
		return inside != 0 || errno == EINTR ? inside : -1;
	/* An end or an error is found by the next call. */
	if ((p.revents & (POLLERR | POLLHUP | POLLNVAL)) != 0)
		return want;
	ready = ((p.revents & POLLIN) != 0 ? CONN_READ : 0) | ((p.revents & POLLOUT) != 0 ? CONN_WRITE : 0);
	return inside | conn_can(c, want, ready);
}

void
conn_stop_reading(Conn *c)
{
	/* This fails only when the connection is gone, which ends receiving, too. */
	(void) shutdown(c->fd, SHUT_RD);
}

Status
conn_failed(const Conn *c, Status code, const char *fmt, ...)
{
	char text[STATUS_DETAIL_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	if (c->why != NULL)
		return status_fail(code, "%s: %s", text, c->why);
	errno = c->error;
	return status_fail_errno(code, "%s", text);
}
