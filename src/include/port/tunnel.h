/*
 * tunnel.h - a connection whose TLS ends in another process of this server, which copies its bytes.
 *
 * A socket can be handed to another process, but OpenSSL's state cannot. So the first process keeps the client, and
 * relays the plain bytes over a local socket. Logins still have to know whether the client encrypts, and its
 * *binding*, a value that identifies its TLS connection, so these are passed along.
 */
#ifndef PORT_TUNNEL_H
#define PORT_TUNNEL_H

#include "port/tls.h"

typedef struct TunnelTls {
	bool encrypted, bound;
	uint8_t binding[TLS_BINDING];
} TunnelTls;

/* Creates a pair of connected local sockets. The first does not block, and the second does. */
KV_CHECK Status tunnel_sockets(int pair[2]);
/* Shuts down sending on the socket, so that the other side reads the end of its input. */
void tunnel_end_output(int fd);

TunnelTls tunnel_describe(const Conn *c);
/*
 * Opens a connection on the local socket `fd`, as conn_open() does. It counts as encrypted if the relayed client's
 * connection is. `tls` must outlive it.
 */
void tunnel_open(Conn *c, int fd, TunnelTls *tls);
/*
 * Works like tls_binding(), but for a relayed connection it gives the channel binding of the client's TLS connection.
 */
bool conn_binding(const Conn *c, uint8_t out[TLS_BINDING]);

#endif
