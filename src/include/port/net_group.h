/*
 * net_group.h - one descriptor that stands for several sockets and a time, for the event loop of another program.
 *
 * A watch of libkv has a socket for each shard, replaces them when it reconnects, and has timeouts. The program should
 * not have to follow that, so it polls one descriptor that stays the same. Only Linux has this.
 */
#ifndef PORT_NET_GROUP_H
#define PORT_NET_GROUP_H

#include <stdint.h>

#include "common/status.h"

typedef struct NetGroup {
	int fd; /* -1: not open */
	int timer;
} NetGroup;

/* IO_ERROR: no descriptor is left, or the system has no such descriptors. Then g->fd is -1. */
KV_CHECK Status net_group_open(NetGroup *g);
void net_group_close(NetGroup *g);
/* Forget what has happened so far. g->fd becomes readable at until_ns (monotonic). */
void net_group_reset(NetGroup *g, uint64_t until_ns);
/* Until the next reset, g->fd also becomes readable when this socket is ready for `needs`: CONN_READ, CONN_WRITE. */
void net_group_add(NetGroup *g, int socket, int needs);

#endif
