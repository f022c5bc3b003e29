/*
 * net_async.c - connections that never make their process wait: begin, finish, poll many.
 *
 * The consensus worker's connections to other nodes (replication/peers.h). No locks. One exception: net_resolve() waits
 * for the name service; who may not has it done by net_lookup.c.
 */
#define _GNU_SOURCE
#include "port/net.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/kv_assert.h"
#include "port/clock.h"
#include "port/conn.h"
#include "port/net_unix.h"

/* An idle connection to a node that is gone is noticed after about 5 + 3 * 2 s. */
#define KEEPALIVE_IDLE_S 5
#define KEEPALIVE_INTERVAL_S 2
#define KEEPALIVE_PROBES 3

static void
set_int(int fd, int level, int option, int value)
{
	(void) setsockopt(fd, level, option, &value, sizeof value); /* costs speed or tidiness, not correctness */
}

static int
ask(const char *host, uint16_t port, int flags, struct addrinfo **list)
{
	struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = flags };
	char service[8];

	snprintf(service, sizeof service, "%u", port);
	return getaddrinfo(host, service, &hints, list);
}

/* What fits of the list, each address once: /etc/hosts may repeat a line. */
static int
take(struct addrinfo *list, NetAddress *out, int max)
{
	int n = 0;

	_Static_assert(sizeof out->bytes >= sizeof(struct sockaddr_in6), "room for any TCP address");
	for (const struct addrinfo *ai = list; ai != NULL && n < max; ai = ai->ai_next) {
		NetAddress a = { .len = (uint32_t) ai->ai_addrlen };
		int k = 0;

		if (ai->ai_addrlen > sizeof a.bytes)
			continue;
		memcpy(a.bytes, ai->ai_addr, ai->ai_addrlen);
		while (k < n && memcmp(&out[k], &a, sizeof a) != 0)
			k++;
		if (k == n)
			out[n++] = a;
	}
	freeaddrinfo(list);
	return n;
}

bool
net_number(const char *host, uint16_t port, NetAddress *out)
{
	struct addrinfo *list;

	return ask(host, port, AI_NUMERICHOST, &list) == 0 && take(list, out, 1) == 1;
}

Status
net_resolve(const char *host, uint16_t port, NetAddress *out, int max, int *n, bool *named)
{
	struct addrinfo *list;
	int rc;

	*n = net_number(host, port, out);
	*named = *n == 0;
	if (!*named)
		return ST_OK;
	rc = ask(host, port, 0, &list);
	if (rc != 0)
		return status_fail(rc == EAI_NONAME ? ST_NOT_FOUND : ST_CANNOT_CONNECT, "cannot resolve \"%s\": %s", host,
						   rc == EAI_SYSTEM ? strerror(errno) : gai_strerror(rc));
	*n = take(list, out, max);
	return *n > 0 ? ST_OK : status_fail(ST_CANNOT_CONNECT, "\"%s\" has no address for TCP", host);
}

Status
net_connect_begin(const NetAddress *to, int *out)
{
	struct sockaddr_storage a = { 0 };
	int fd;

	*out = -1;
	memcpy(&a, to->bytes, to->len);
	fd = socket(a.ss_family, SOCK_STREAM, 0);
	if (fd < 0)
		return status_fail_errno(ST_CANNOT_CONNECT, "cannot make a socket");
	if (fcntl(fd, F_SETFD, FD_CLOEXEC) != 0 || fcntl(fd, F_SETFL, O_NONBLOCK) != 0 ||
		(connect(fd, (struct sockaddr *) &a, (socklen_t) to->len) != 0 && errno != EINPROGRESS &&
		 errno != EINTR)) {
		int saved_errno = errno;

		close(fd);
		errno = saved_errno;
		return status_fail_errno(ST_CANNOT_CONNECT, "cannot connect");
	}
	*out = fd;
	return ST_OK;
}

Status
net_connect_end(int fd)
{
	int err = 0;
	socklen_t len = sizeof err;

	if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &err, &len) != 0)
		err = errno;
	if (err == 0)
		return ST_OK;
	errno = err;
	return status_fail_errno(ST_CANNOT_CONNECT, "cannot connect");
}

static void
set_probes(int fd, int idle_s, int interval_s)
{
	set_int(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
#if defined(TCP_KEEPIDLE) && defined(TCP_KEEPINTVL) && defined(TCP_KEEPCNT)
	set_int(fd, IPPROTO_TCP, TCP_KEEPIDLE, idle_s);
	set_int(fd, IPPROTO_TCP, TCP_KEEPINTVL, interval_s);
	set_int(fd, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES);
#else
	(void) idle_s;
	(void) interval_s;
#endif
}

void
net_set_keepalive(int fd, int idle_s)
{
	if (idle_s == 0)
		set_int(fd, SOL_SOCKET, SO_KEEPALIVE, 0);
	else
		set_probes(fd, idle_s, (idle_s + KEEPALIVE_PROBES - 1) / KEEPALIVE_PROBES);
}

void
net_reset_on_close(int fd)
{
	const struct linger at_once = { .l_onoff = 1, .l_linger = 0 };

	(void) setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once); /* fails only if it is gone */
}

bool
net_was_reset(int fd)
{
	struct pollfd p = { .fd = fd };

	return poll(&p, 1, 0) > 0 &&
		   ((p.revents & POLLERR) != 0 || ((p.revents & POLLHUP) != 0 && net_unix_accepted(fd, NULL, 0)));
}

/* A fixed send buffer also bounds the bytes in flight, and so the rate of a long link. It is the last resort. */
static void
limit_unsent(int fd, int bytes)
{
#ifdef TCP_NOTSENT_LOWAT
	if (setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes) == 0)
		return;
#endif
	set_int(fd, SOL_SOCKET, SO_SNDBUF, bytes);
}

void
net_tune(int fd, int send_buffer, int stall_ms)
{
	(void) fcntl(fd, F_SETFL, O_NONBLOCK);
	set_int(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	if (send_buffer > 0)
		limit_unsent(fd, send_buffer);
	set_probes(fd, KEEPALIVE_IDLE_S, KEEPALIVE_INTERVAL_S);
#ifdef __linux__
	if (stall_ms > 0)
		set_int(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, stall_ms);
#else
	(void) stall_ms;
#endif
}

static int
wanted(const NetPoll *e)
{
	return (e->read ? CONN_READ : 0) | (e->write ? CONN_WRITE : 0);
}

/* Bytes that are inside the connection already. */
static bool
inside(const NetPoll *e)
{
	return e->fd >= 0 && e->read && e->conn != NULL && conn_pending(e->conn);
}

static short
events_of(const NetPoll *e)
{
	int needs = e->conn != NULL ? conn_needs(e->conn, wanted(e)) : wanted(e);

	return (short) (((needs & CONN_READ) != 0 ? POLLIN : 0) | ((needs & CONN_WRITE) != 0 ? POLLOUT : 0));
}

static void
take_events(NetPoll *e, int got)
{
	int ready = ((got & POLLIN) != 0 ? CONN_READ : 0) | ((got & POLLOUT) != 0 ? CONN_WRITE : 0);
	int can = e->conn != NULL ? conn_can(e->conn, wanted(e), ready) : ready;
	bool ended = (got & (POLLERR | POLLHUP)) != 0;

	/* An end or an error is found by whoever reads or writes next. */
	e->readable = e->read && (ended || (can & CONN_READ) != 0 || inside(e));
	e->writable = e->write && (ended || (can & CONN_WRITE) != 0);
	e->broken = ended || (got & POLLNVAL) != 0;
}

void
net_poll(NetPoll *list, int n, uint64_t until_ns)
{
	struct pollfd p[NET_POLL_MAX];
	int at[NET_POLL_MAX], used = 0; /* where entry i stands in p; -1: nowhere */
	uint64_t now = clock_mono_ns(), wait = until_ns > now ? until_ns - now : 0;
	int rc;

	KV_ASSERT(n <= NET_POLL_MAX);
	for (int i = 0; i < n; i++) {
		at[i] = list[i].fd >= 0 ? used++ : -1;
		if (at[i] >= 0)
			p[at[i]] = (struct pollfd){ list[i].fd, events_of(&list[i]), 0 };
		if (inside(&list[i]))
			wait = 0;
	}
	if (wait > NET_POLL_NS_MAX)
		wait = NET_POLL_NS_MAX;
#ifdef __linux__
	rc = ppoll(p, (nfds_t) used, &(struct timespec){ (time_t) (wait / 1000000000), (long) (wait % 1000000000) },
			   NULL);
#else
	rc = poll(p, (nfds_t) used, (int) ((wait + 999999) / 1000000));
#endif
	for (int i = 0; i < n; i++)
		take_events(&list[i], rc > 0 && at[i] >= 0 ? p[at[i]].revents : 0);
}
