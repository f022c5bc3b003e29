/*
 * net_pass.c - hand a socket to another process; send and look without blocking; leave.
 *
 * Descriptors travel as SCM_RIGHTS (POSIX 2008 TC1 names it) over a local datagram pair.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "port/clock.h"
#include "port/net.h"

#define FINISH_NS UINT64_C(2000000000)
#define FINISH_SILENCE_MS 500
#define MESSAGES_BYTES 262144

#ifndef MSG_CMSG_CLOEXEC
#define MSG_CMSG_CLOEXEC 0
#endif

typedef union Control {
	struct cmsghdr align;
	char room[CMSG_SPACE(NET_PASS_FDS * sizeof(int))];
} Control;

static bool
set_flags(int fd)
{
	int room = MESSAGES_BYTES;

	/* Some systems begin with room for 2 KiB. Where this fails, the usual room remains. */
	(void) setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &room, sizeof room);
	(void) setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &room, sizeof room);
	return fcntl(fd, F_SETFD, FD_CLOEXEC) == 0 && fcntl(fd, F_SETFL, O_NONBLOCK) == 0;
}

Status
net_socket_pair(int pair[2])
{
	if (socketpair(AF_UNIX, SOCK_DGRAM, 0, pair) != 0)
		return status_fail_errno(ST_INTERNAL, "cannot make a pair of local sockets");
	if (set_flags(pair[0]) && set_flags(pair[1]))
		return ST_OK;
	(void) status_fail_errno(ST_INTERNAL, "cannot set up a pair of local sockets");
	net_close_pair(pair);
	return ST_INTERNAL;
}

void
net_close_pair(int pair[2])
{
	for (int i = 0; i < 2; i++) {
		if (pair[i] >= 0)
			(void) close(pair[i]);
		pair[i] = -1;
	}
}

bool
net_pass(int pair_end, const int fds[NET_PASS_FDS], const void *data, size_t len)
{
	struct iovec iov = { (void *) (uintptr_t) data, len };
	size_t bytes = (fds[1] >= 0 ? 2 : 1) * sizeof *fds;
	Control control = { 0 };
	struct msghdr msg = { .msg_iov = &iov, .msg_iovlen = 1, .msg_control = control.room };
	struct cmsghdr *c;

	msg.msg_controllen = (socklen_t) CMSG_SPACE(bytes);
	c = CMSG_FIRSTHDR(&msg);
	c->cmsg_level = SOL_SOCKET;
	c->cmsg_type = SCM_RIGHTS;
	c->cmsg_len = (socklen_t) CMSG_LEN(bytes);
	memcpy(CMSG_DATA(c), fds, bytes);
	return sendmsg(pair_end, &msg, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t) len;
}

size_t
net_take(int pair_end, int fds[NET_PASS_FDS], void *data, size_t size)
{
	struct iovec iov = { data, size };
	Control control = { 0 };
	struct msghdr msg = { .msg_iov = &iov, .msg_iovlen = 1, .msg_control = control.room };
	struct cmsghdr *c;
	ssize_t n;

	msg.msg_controllen = sizeof control.room;
	while ((n = recvmsg(pair_end, &msg, MSG_DONTWAIT | MSG_CMSG_CLOEXEC)) < 0 && errno == EINTR)
		continue;
	fds[0] = fds[1] = -1;
	if (n <= 0)
		return 0;
	c = CMSG_FIRSTHDR(&msg);
	if (c != NULL && c->cmsg_level == SOL_SOCKET && c->cmsg_type == SCM_RIGHTS)
		memcpy(fds, CMSG_DATA(c), c->cmsg_len - CMSG_LEN(0));
	return (size_t) n;
}

bool
net_pass_fd(int pair_end, int fd, uint64_t number)
{
	return net_pass(pair_end, (int[NET_PASS_FDS]){ fd, -1 }, &number, sizeof number);
}

bool
net_take_fd(int pair_end, int *fd, uint64_t *number)
{
	int fds[NET_PASS_FDS];

	/* Out of descriptors here: the message comes without one. Its sender does without. */
	while (net_take(pair_end, fds, number, sizeof *number) == sizeof *number)
		if ((*fd = fds[0]) >= 0)
			return true;
	return false;
}

int
net_receive_some(int fd, void *out, size_t len)
{
	ssize_t n = recv(fd, out, len, MSG_DONTWAIT);

	if (n >= 0)
		return (int) n;
	return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR ? -1 : -2;
}

int
net_send_some(int fd, const void *data, size_t len)
{
	for (;;) {
		ssize_t n = send(fd, data, len, MSG_DONTWAIT | MSG_NOSIGNAL);

		if (n >= 0)
			return (int) n;
		if (errno == EAGAIN || errno == EWOULDBLOCK || errno == ENOBUFS)
			return 0;
		if (errno != EINTR)
			return -1;
	}
}

int
net_peek(int fd, void *out, size_t len)
{
	ssize_t n;

	do
		n = recv(fd, out, len, MSG_PEEK | MSG_DONTWAIT);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return errno == EAGAIN || errno == EWOULDBLOCK ? -1 : 0;
	return (int) n;
}

void
net_finish(int fd)
{
	uint64_t until_ns = clock_mono_ns() + FINISH_NS;
	char dropped[4096];

	net_set_timeouts(fd, FINISH_SILENCE_MS, FINISH_SILENCE_MS);
	if (shutdown(fd, SHUT_WR) != 0)
		return;
	while (recv(fd, dropped, sizeof dropped, 0) > 0 && clock_mono_ns() < until_ns)
		;
}

void
net_shutdown(int fd)
{
	(void) shutdown(fd, SHUT_RDWR); /* fails only when the connection is gone, which is what is wanted */
}

void
net_close(int fd)
{
	(void) close(fd); /* a socket: no data of ours depends on the result */
}
