/*
 * names.h - the addresses of other nodes' names, as this process has last looked them up.
 *
 * A machine that fails often takes a name server with it, so a failover must not depend on one. Each new connection
 * still asks the name service. But if that is silent or fails, the addresses of its last answer are used. Only the
 * answer that there is no such name ends that, because the addresses may then belong to another node. But they stay
 * while a connection that was made to them is still answered.
 */
#ifndef BACKEND_ROUTE_NAMES_H
#define BACKEND_ROUTE_NAMES_H

#include "port/net.h"

/* Begins to look the name up, unless a look-up of it is still under way. */
KV_CHECK Status names_ask(const char *host, uint16_t port);
/*
 * Copies the name's addresses after names_ask(). Returns BUSY while it is worth waiting for the name service, and
 * CANNOT_CONNECT with the reason if there are none.
 */
KV_CHECK Status names_answer(const char *host, uint16_t port, NetAddress out[NET_LOOKUP_ADDRESSES], int *n);
/* Records that the node of this name has answered on a connection. */
void names_record_answer(const char *host, uint16_t port);

#endif
