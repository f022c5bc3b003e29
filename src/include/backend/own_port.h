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
 * "host:port" of a node (NULL: this one) for a client that came as this one did: if by the port that its protocol has
 * for itself, and the node has such a port too, that one. The same if the common port there is closed to its protocol.
 * "": not known, or the protocol is not spoken there at all.
 */
void op_address_for(const Client *c, const ReplPeer *node, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* The same of the leader, if that is another node. */
void op_leader_address(const Client *c, char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* The protocol whose own port this client has come by; NULL: the one where its first bytes tell. */
const Protocol *own_port_protocol(const Protocol *const *protocols, int fd);
/* Has this client come by tls_redis_port? */
bool own_port_needs_tls(int fd);

#endif
