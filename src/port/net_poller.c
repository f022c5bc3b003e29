/*
 * net_poller.c - epoll on Linux, where a wait costs only what is ready. Elsewhere poll(), which looks at all.
 *
 * One process may serve thousands of connections, most of them idle, and has to find those with work. Each descriptor
 * is registered once with a *tag*, a pointer of the caller's, which a wait returns (port/net_poller.h).
 */
#define _GNU_SOURCE
#include "port/net_poller.h"
#include "port/conn.h"

#include <poll.h>

#if defined(__linux__)
#include <sys/epoll.h>

Status
net_poller_open(NetPoller *p)
{
	*p = (NetPoller){ .fd = epoll_create1(EPOLL_CLOEXEC) };
	return p->fd >= 0 ? ST_OK : status_fail_errno(ST_BUSY, "cannot make a set of connections");
}

static Status
control(const NetPoller *p, int operation, int fd, int wanted, void *tag)
{
	struct epoll_event e = { .data.ptr = tag };

	e.events = ((wanted & CONN_READ) != 0 ? EPOLLIN : 0U) | ((wanted & CONN_WRITE) != 0 ? EPOLLOUT : 0U);
	if (epoll_ctl(p->fd, operation, fd, &e) != 0)
		return status_fail_errno(ST_BUSY, "cannot watch another connection");
	return ST_OK;
}

Status
net_poller_add(NetPoller *p, int fd, int wanted, void *tag)
{
	return control(p, EPOLL_CTL_ADD, fd, wanted, tag);
}

Status
net_poller_change(NetPoller *p, int fd, int wanted, void *tag)
{
	return control(p, EPOLL_CTL_MOD, fd, wanted, tag);
}

void
net_poller_remove(NetPoller *p, int fd)
{
	/* This fails only if the descriptor is not in the set. */
	(void) epoll_ctl(p->fd, EPOLL_CTL_DEL, fd, NULL);
}

int
net_poller_wait(NetPoller *p, int timeout_ms, void *ready[NET_POLLER_READY_MAX])
{
	struct epoll_event events[NET_POLLER_READY_MAX];
	int n = epoll_wait(p->fd, events, NET_POLLER_READY_MAX, timeout_ms);

	for (int i = 0; i < n; i++)
		ready[i] = events[i].data.ptr;
	return n > 0 ? n : 0;
}

#else

Status
net_poller_open(NetPoller *p)
{
	*p = (NetPoller){ .fd = -1 };
	return ST_OK;
}

Status
net_poller_change(NetPoller *p, int fd, int wanted, void *tag)
{
	net_poller_remove(p, fd);
	return net_poller_add(p, fd, wanted, tag);
}

Status
net_poller_add(NetPoller *p, int fd, int wanted, void *tag)
{
	short events =
		(short) (((wanted & CONN_READ) != 0 ? POLLIN : 0) | ((wanted & CONN_WRITE) != 0 ? POLLOUT : 0));

	KV_TRY(buf_reserve(&p->tags.buf, sizeof tag));
	KV_TRY(buf_append(&p->fds.buf, &(struct pollfd){ .fd = fd, .events = events }, sizeof(struct pollfd)));
	return buf_append(&p->tags.buf, &tag, sizeof tag);
}

void
net_poller_remove(NetPoller *p, int fd)
{
	struct pollfd *fds = p->fds.items;
	void **tags = p->tags.items;
	size_t n = ARRAY_COUNT(p->fds);

	for (size_t i = 0; i < n; i++)
		if (fds[i].fd == fd) {
			fds[i] = fds[n - 1];
			tags[i] = tags[n - 1];
			p->fds.buf.len -= sizeof *fds;
			p->tags.buf.len -= sizeof *tags;
			return;
		}
}

int
net_poller_wait(NetPoller *p, int timeout_ms, void *ready[NET_POLLER_READY_MAX])
{
	struct pollfd *fds = p->fds.items;
	void **tags = p->tags.items;
	size_t all = ARRAY_COUNT(p->fds);
	int n = 0;

	if (poll(fds, (nfds_t) all, timeout_ms) <= 0)
		return 0;
	for (size_t examined = 0; examined < all && n < NET_POLLER_READY_MAX; examined++) {
		p->next = (p->next + 1) % all;
		if (fds[p->next].revents != 0)
			ready[n++] = tags[p->next];
	}
	return n;
}

#endif
