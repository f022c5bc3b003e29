/*
 * net_poller.h - waits for any of very many descriptors to become readable or writable.
 *
 * One process may serve thousands of connections, most of them idle. They are registered once, so that with epoll a
 * wait costs only what is ready. Other systems use poll(). A *tag* is the caller's pointer for a descriptor.
 */
#ifndef PORT_NET_POLLER_H
#define PORT_NET_POLLER_H

#include "common/bytes.h"

typedef struct NetPoller {
	/* The epoll descriptor, or -1 on a system without epoll. */
	int fd;
	/* Without epoll, this is the array of struct pollfd for poll(). */
	ARRAY_OF(struct pollfd) fds;
	/* Without epoll, this is the array of the callers' pointers, in the order of `fds`. */
	ARRAY_OF(void *) tags;
	/* Without epoll, the next search for ready descriptors continues from this index, so that none is starved. */
	size_t next;
} NetPoller;

KV_CHECK Status net_poller_open(NetPoller *p);
/*
 * Registers `fd` for the events in `wanted`: CONN_READ, CONN_WRITE (port/conn.h), or both. A wait returns `tag` for it.
 */
KV_CHECK Status net_poller_add(NetPoller *p, int fd, int wanted, void *tag);
KV_CHECK Status net_poller_change(NetPoller *p, int fd, int wanted, void *tag);
/*
 * Unregisters `fd`. Call it before closing the descriptor, which would stay registered if another process has a copy.
 */
void net_poller_remove(NetPoller *p, int fd);

#define NET_POLLER_READY_MAX 256
/*
 * Waits until registered descriptors are ready, closed or broken, and stores their tags in `ready`. Returns their
 * number, or 0 after timeout_ms or a signal.
 */
int net_poller_wait(NetPoller *p, int timeout_ms, void *ready[NET_POLLER_READY_MAX]);

#endif
