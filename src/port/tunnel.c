/*
 * tunnel.c - a connection over a local socket to another process of this server, which relays a client's bytes.
 *
 * A client sometimes has to be served by another process. Its socket could be handed over, but OpenSSL's state cannot.
 * So the first process keeps the TLS connection, and relays the plain bytes. For the second process, this *tunnel*
 * still has to count as encrypted, and to give the TLS channel binding for logins (port/tunnel.h). So it is a kind of
 * connection of its own, which does plain I/O and carries these two facts.
 */
#include "port/tunnel.h"

#include <sys/socket.h>

#include "port/net.h"

Status
tunnel_sockets(int pair[2])
{
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
		return status_fail_errno(ST_BUSY, "cannot make a pair of sockets");
	net_set_waiting(pair[0], false);
	return ST_OK;
}

void
tunnel_end_output(int fd)
{
	/* This fails only if the other side has gone. */
	(void) shutdown(fd, SHUT_WR);
}

static ssize_t
tunnel_recv(Conn *c, void *out, size_t len)
{
	return recv(c->fd, out, len, 0);
}

static ssize_t
tunnel_send(Conn *c, const void *data, size_t len)
{
	return send(c->fd, data, len, MSG_NOSIGNAL);
}

static ssize_t
tunnel_sendv(Conn *c, const struct iovec *iov, int n)
{
	return conn_tcp.sendv(c, iov, n);
}

static size_t
never_sealed(const Conn *c, size_t len)
{
	(void) c;
	(void) len;
	return SIZE_MAX;
}

static bool
tunnel_stale(Conn *c)
{
	return conn_tcp.stale(c);
}

static void
tunnel_close(Conn *c)
{
	conn_tcp.close(c);
}

static const ConnKind conn_tunnel = { .recv = tunnel_recv,
									  .send = tunnel_send,
									  .sendv = tunnel_sendv,
									  .sealed_most = never_sealed,
									  .stale = tunnel_stale,
									  .close = tunnel_close };

TunnelTls
tunnel_describe(const Conn *c)
{
	TunnelTls tls = { .encrypted = !conn_is_plain(c) };

	tls.bound = tls_binding(c, tls.binding);
	return tls;
}

void
tunnel_open(Conn *c, int fd, TunnelTls *tls)
{
	conn_open(c, fd);
	if (!tls->encrypted)
		return;
	c->kind = &conn_tunnel;
	c->own = tls;
}

bool
conn_binding(const Conn *c, uint8_t out[TLS_BINDING])
{
	const TunnelTls *tls = c->own;

	if (c->kind != &conn_tunnel)
		return tls_binding(c, out);
	memcpy(out, tls->binding, TLS_BINDING);
	return tls->bound;
}
