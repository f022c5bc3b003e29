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
	int fd;      /* the system's own set; -1 where there is none */
	Buf fds;     /* without that: struct pollfd[] ... */
	Buf tags;    /* ... and void *[], in the same order */
	size_t next; /* where the next look begins, so that the last ones get their turn */
} NetPoller;

KV_CHECK Status net_poller_open(NetPoller *p);
/* wanted: CONN_READ, CONN_WRITE (port/conn.h), or both. */
KV_CHECK Status net_poller_add(NetPoller *p, int fd, int wanted, void *tag);
KV_CHECK Status net_poller_change(NetPoller *p, int fd, int wanted, void *tag);
/* Call it before the descriptor is closed: another process may have a copy. */
void net_poller_remove(NetPoller *p, int fd);

#define NET_POLLER_READY_MAX 256
/*
 * The tags of descriptors that are ready, ended or broken. Returns how many they are; 0 after timeout_ms, or after a
 * signal.
 */
int net_poller_wait(NetPoller *p, int timeout_ms, void *ready[NET_POLLER_READY_MAX]);

#endif
