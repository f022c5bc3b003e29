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

/* Two connected local sockets. The first does not block, and the second does. */
KV_CHECK Status tunnel_sockets(int pair[2]);
/* Nothing more is sent, and the other side reads the end. */
void tunnel_end_output(int fd);

TunnelTls tunnel_describe(const Conn *c);
/* As conn_open(). The connection counts as encrypted if the client's is. `tls` must outlive it. */
void tunnel_open(Conn *c, int fd, TunnelTls *tls);
/* tls_binding(), also of a tunnel. */
bool conn_binding(const Conn *c, uint8_t out[TLS_BINDING]);

#endif
