/*
 * own_port.h - ports at which only one protocol is spoken (settings http_port, redis_port and etcd_port).
 *
 * On the common port, a connection's first bytes tell its protocol. On a protocol's *own port*, the port does. So a
 * node has several addresses, and redirects and lists of members have to name the one that suits the client.
 */
#ifndef BACKEND_OWN_PORT_H
#define BACKEND_OWN_PORT_H

#include "backend/client.h"
#include "replication/replstate.h"

/*
 * Writes the "host:port" at which the client `c` can reach a node, or this node if `node` is NULL. That is the own port
 * of the client's protocol if the node has one, and the client came by such a port or the node's common port is closed
 * to the protocol. Otherwise it is the common port. The result is "" if the address is not known, or if the node does
 * not speak the protocol at all.
 */
void op_address_for(const Client *c, const ReplPeer *node, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* Like op_address_for(), for the leader. The result is "" unless another node is known to lead. */
void op_leader_address(const Client *c, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* Returns the protocol at whose own port this socket has arrived, or NULL if the socket's first bytes have to tell. */
const Protocol *own_port_protocol(const Protocol *const *protocols, int fd);
/* Returns true if this socket has arrived at tls_redis_port. */
bool own_port_needs_tls(int fd);

#endif
