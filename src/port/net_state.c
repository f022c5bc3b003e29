/*
 * net_state.c - looks whether the other end of a socket is still there.
 *
 * The server should not continue to block or work for a client that has left. A read would tell, but would consume the
 * client's next request. So this file only polls and peeks (port/net_state.h).
 */
#define _GNU_SOURCE
#include "port/net_state.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "port/net.h"
#include "port/net_unix.h"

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

uint64_t
net_input_age_ms(int fd)
{
#ifdef __linux__
	struct tcp_info info;
	socklen_t len = sizeof info;

	if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0)
		return info.tcpi_last_data_recv;
#else
	(void) fd;
#endif
	return 0;
}
