/*
 * net_acceptor.c - processes that wait for connections at the same listening sockets, each for the next one.
 *
 * Several idle server processes accept clients directly. A new connection should wake only one of them, and must not
 * be lost if that one dies. It stays in the kernel's queue until a process accepts it.
 *
 * Linux wakes one waiter (EPOLLEXCLUSIVE, since 4.5: epoll_ctl(2)). A process is registered only until it has a
 * client, so busy ones cost nothing. Elsewhere poll() wakes all, and those that get no connection wait again.
 *
 * If the woken process dies, the kernel wakes no other (fs/eventpoll.c, ep_poll()). So waits must be short, and after
 * a timeout a process registers again, which makes the kernel check the queue.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>
#if defined(__linux__)
#include <sys/epoll.h>
#endif

#include "port/net.h"

void
net_acceptor_init(NetAcceptor *a, const int *listeners, int n)
{
	a->waiter = a->also = -1;
	a->registered = 0;
	a->n = n < NET_LISTENERS_MAX ? n : NET_LISTENERS_MAX;
	memcpy(a->listeners, listeners, (size_t) a->n * sizeof *listeners);
}

/* Returns listener number i, or NetAcceptor.also for the index after the last listener. */
static int
descriptor(const NetAcceptor *a, int i)
{
	return i < a->n ? a->listeners[i] : a->also;
}

#if defined(EPOLLEXCLUSIVE)

void
net_acceptor_leave(NetAcceptor *a)
{
	while (a->registered > 0)
		(void) epoll_ctl(a->waiter, EPOLL_CTL_DEL, descriptor(a, --a->registered), NULL);
}

/* Waits for the descriptors, and sets ready[i] for those that are readable. Returns their number, or -1 with errno. */
static int
wait_for_one(NetAcceptor *a, int timeout_ms, bool *ready)
{
	struct epoll_event events[NET_LISTENERS_MAX + 1];
	int n = 0, err = 0;

	if (a->waiter < 0)
		a->waiter = epoll_create1(EPOLL_CLOEXEC);
	if (a->waiter < 0)
		return -1;
	while (a->registered < a->n + (a->also >= 0) && err == 0) {
		struct epoll_event e = { .events = EPOLLIN | EPOLLEXCLUSIVE, .data.u32 = (uint32_t) a->registered };

		if (epoll_ctl(a->waiter, EPOLL_CTL_ADD, descriptor(a, a->registered), &e) == 0)
			a->registered++;
		else
			err = errno;
	}
	if (err == 0) {
		n = epoll_wait(a->waiter, events, NET_LISTENERS_MAX + 1, timeout_ms);
		err = n < 0 ? errno : 0;
	}
	for (int i = 0; i < n; i++)
		ready[events[i].data.u32] = true;
	if (n <= 0)
		net_acceptor_leave(a);
	errno = err;
	return err == 0 ? n : -1;
}

#else

void
net_acceptor_leave(NetAcceptor *a)
{
	(void) a;
}

static int
wait_for_one(NetAcceptor *a, int timeout_ms, bool *ready)
{
	struct pollfd p[NET_LISTENERS_MAX + 1];
	int n;

	for (int i = 0; i <= a->n; i++)
		p[i] = (struct pollfd){ .fd = descriptor(a, i), .events = POLLIN };
	n = poll(p, (nfds_t) a->n + 1, timeout_ms);
	for (int i = 0; i <= a->n; i++)
		ready[i] = n > 0 && p[i].revents != 0;
	return n;
}

#endif

Status
net_acceptor_next(NetAcceptor *a, int timeout_ms, int *fd, bool *silent)
{
	bool ready[NET_LISTENERS_MAX + 1] = { false };
	int n = wait_for_one(a, timeout_ms, ready);

	*fd = -1;
	*silent = n == 0;
	a->also_is_ready = ready[a->n];
	if (n < 0 && errno != EINTR)
		return status_fail_errno(ST_BUSY, "cannot wait for connections");
	for (int i = 0; i < a->n && *fd < 0 && !ready[a->n]; i++)
		if (ready[i])
			KV_TRY(net_accept(a->listeners[i], fd));
	return ST_OK;
}

void
net_acceptor_await_bytes(const NetAcceptor *a, int fd, int timeout_ms)
{
	struct pollfd p[NET_LISTENERS_MAX + 1];
	int n = a->n;

	for (int i = 0; i <= n; i++)
		p[i] = (struct pollfd){ .fd = i < n ? a->listeners[i] : fd, .events = POLLIN };
	/* After a failure, the connection counts as silent. */
	(void) poll(p, (nfds_t) n + 1, timeout_ms);
}
