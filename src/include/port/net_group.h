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
	/* The descriptor for the caller to poll, or -1 if the group is not open. */
	int fd;
	int timer;
} NetGroup;

/* Creates an empty group. Returns IO_ERROR, with g->fd -1, if no descriptor is left or the system has no epoll. */
KV_CHECK Status net_group_open(NetGroup *g);
void net_group_close(NetGroup *g);
/* Discards the events so far, and makes g->fd become readable at the monotonic time until_ns. */
void net_group_reset(NetGroup *g, uint64_t until_ns);
/*
 * Makes g->fd also become readable, once, when `socket` is ready for `needs` (CONN_READ, CONN_WRITE). Call it again
 * after each reset.
 */
void net_group_add(NetGroup *g, int socket, int needs);

#endif
