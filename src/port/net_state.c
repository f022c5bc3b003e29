/*
 * net_state.c - looks whether the other end of a socket is still there.
 *
 * The server should not continue to block or work for a client that has left. A read would tell, but would consume the
 * client's next request. So this file only polls and peeks (port/net_state.h).
 */
#define _GNU_SOURCE
#include "port/net_state.h"

#include <poll.h>

#include "port/net.h"

NetState
net_state(int fd)
{
	struct pollfd p = { .fd = fd, .events = POLLIN };
	char next;

#ifdef POLLRDHUP
	p.events |= POLLRDHUP;
#endif
	if (poll(&p, 1, 0) <= 0)
		return NET_OPEN;
	if ((p.revents & (POLLHUP | POLLERR)) != 0)
		return NET_ENDED;
	return (p.revents & ~POLLIN) != 0 || net_peek(fd, &next, 1) == 0 ? NET_INPUT_ENDED : NET_OPEN;
}
