/*
 * net_group.c - an epoll descriptor with a timer in it (port/net_group.h). Runs in clients.
 *
 * A program wants one descriptor of a watch for its event loop, but the watch has a socket for each shard, and
 * timeouts. An epoll descriptor is readable whenever one of its members is ready, so it can stand for all of them.
 *
 * Each socket reports only once. Closing a socket does not remove it while a forked child still has a copy (epoll(7)),
 * and it would then keep the descriptor readable.
 */
#include "port/net_group.h"

#ifdef __linux__

#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "port/clock.h"
#include "port/conn.h"
#include "port/proc.h"

#define EVENTS_AT_ONCE 64
#define NS_PER_S 1000000000
#define POLL_NS 20000000 /* If epoll cannot add a socket, the timer fires after this time instead. */

Status
net_group_open(NetGroup *g)
{
	g->fd = proc_above_standard(epoll_create1(EPOLL_CLOEXEC));
	g->timer = proc_above_standard(timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK));
	if (g->fd >= 0 && g->timer >= 0 &&
		epoll_ctl(g->fd, EPOLL_CTL_ADD, g->timer, &(struct epoll_event){ .events = EPOLLIN }) == 0)
		return ST_OK;
	(void) status_fail_errno(ST_IO_ERROR, "cannot make a descriptor to wait for");
	net_group_close(g);
	return ST_IO_ERROR;
}

void
net_group_close(NetGroup *g)
{
	if (g->fd >= 0)
		(void) close(g->fd);
	if (g->timer >= 0)
		(void) close(g->timer);
	*g = (NetGroup){ -1, -1 };
}

/* Sets the timer to fire in `ns` nanoseconds. This also clears an earlier expiry that was not read. */
static void
set_timer(const NetGroup *g, uint64_t ns)
{
	struct itimerspec when = { .it_value = { (time_t) (ns / NS_PER_S), (long) (ns % NS_PER_S) } };

	(void) timerfd_settime(g->timer, 0, &when, NULL);
}

void
net_group_reset(NetGroup *g, uint64_t until_ns)
{
	struct epoll_event events[EVENTS_AT_ONCE];
	uint64_t now = clock_mono_ns();

	while (epoll_wait(g->fd, events, EVENTS_AT_ONCE, 0) == EVENTS_AT_ONCE)
		;
	set_timer(g, until_ns > now ? until_ns - now : 1);
}

void
net_group_add(NetGroup *g, int socket, int needs)
{
	struct epoll_event e = { .events = EPOLLONESHOT | ((needs & CONN_READ) != 0 ? EPOLLIN : 0U) |
									   ((needs & CONN_WRITE) != 0 ? EPOLLOUT : 0U) };

	if (epoll_ctl(g->fd, EPOLL_CTL_MOD, socket, &e) != 0 && epoll_ctl(g->fd, EPOLL_CTL_ADD, socket, &e) != 0)
		set_timer(g, POLL_NS);
}

#else

Status
net_group_open(NetGroup *g)
{
	*g = (NetGroup){ -1, -1 };
	return status_fail(ST_IO_ERROR, "this system has no descriptor that stands for several sockets");
}

void
net_group_close(NetGroup *g)
{
	(void) g;
}

void
net_group_reset(NetGroup *g, uint64_t until_ns)
{
	(void) g;
	(void) until_ns;
}

void
net_group_add(NetGroup *g, int socket, int needs)
{
	(void) g;
	(void) socket;
	(void) needs;
}

#endif
