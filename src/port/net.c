/*
 * net.c - TCP sockets.
 *
 * The postmaster listens and accepts; clients (libkv, kvbench) connect. No locks.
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
#include <sys/time.h>
#include <unistd.h>

#include "port/clock.h"
#include "port/proc.h"
#include "port/net_unix.h"

#define PORT_ZERO_TRIES 20 /* a port the system chose for one family may be taken in the other: ask again */
#define CONNECT_ADDRESSES_MAX 16 /* of one name; more share too little time */

static void
set_int(int fd, int level, int option, int value)
{
	/* Failure costs speed or tidiness, not correctness; after accept it also happens when the peer has gone already. */
	(void) setsockopt(fd, level, option, &value, sizeof value);
}

/* /etc/hosts may repeat a line, and then getaddrinfo() repeats the address. */
static bool
came_before(const struct addrinfo *list, const struct addrinfo *ai)
{
	for (const struct addrinfo *a = list; a != ai; a = a->ai_next)
		if (a->ai_addrlen == ai->ai_addrlen && memcmp(a->ai_addr, ai->ai_addr, ai->ai_addrlen) == 0)
			return true;
	return false;
}

static Status
resolve(const char *host, uint16_t port, int flags, struct addrinfo **list)
{
	struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = flags };
	char service[8];
	int rc;

	snprintf(service, sizeof service, "%u", port);
	rc = getaddrinfo(host, service, &hints, list);
	if (rc != 0)
		return status_fail(ST_CANNOT_CONNECT, "cannot resolve \"%s\": %s", host != NULL ? host : "*",
			rc == EAI_SYSTEM ? strerror(errno) : gai_strerror(rc));
	return ST_OK;
}

/*
 * A socket with CLOEXEC, and O_NONBLOCK when asked; -1 with errno. Never 0 to 2: libkv's program may have closed them,
 * and what it prints then must not go to the server.
 */
static int
new_socket(int family, bool nonblocking)
{
#ifdef __linux__
	return proc_above_standard(
		socket(family, SOCK_STREAM | SOCK_CLOEXEC | (nonblocking ? SOCK_NONBLOCK : 0), 0));
#else
	int fd = proc_above_standard(socket(family, SOCK_STREAM, 0));

	if (fd >= 0) {
		fcntl(fd, F_SETFD, FD_CLOEXEC);
		if (nonblocking)
			fcntl(fd, F_SETFL, O_NONBLOCK);
	}
	return fd;
#endif
}

static void
set_port(struct sockaddr *a, uint16_t port)
{
	if (a->sa_family == AF_INET6)
		((struct sockaddr_in6 *) (void *) a)->sin6_port = htons(port);
	else
		((struct sockaddr_in *) (void *) a)->sin_port = htons(port);
}

uint16_t
net_local_port(int fd)
{
	struct sockaddr_storage a;
	socklen_t len = sizeof a;

	if (getsockname(fd, (struct sockaddr *) &a, &len) != 0 || a.ss_family == AF_UNIX)
		return 0;
	if (a.ss_family == AF_INET6)
		return ntohs(((struct sockaddr_in6 *) &a)->sin6_port);
	return ntohs(((struct sockaddr_in *) &a)->sin_port);
}

static void
set_up_stream(int fd)
{
	set_int(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	set_int(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
}

/* One listening socket; -1 with errno. */
static int
listen_one(const struct addrinfo *ai, int backlog)
{
	int fd = new_socket(ai->ai_family, true);
	int saved_errno;

	if (fd < 0)
		return -1;
	set_int(fd, SOL_SOCKET, SO_REUSEADDR, 1);
	set_up_stream(fd); /* for what is accepted: see net_accept() */
	if (ai->ai_family == AF_INET6)
		set_int(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1); /* IPv4 has a socket of its own */
	if (bind(fd, ai->ai_addr, ai->ai_addrlen) == 0 && listen(fd, backlog) == 0)
		return fd;
	saved_errno = errno;
	close(fd);
	errno = saved_errno;
	return -1;
}

static bool
family_is_missing(int err)
{
	return err == EAFNOSUPPORT || err == EADDRNOTAVAIL || err == EPROTONOSUPPORT;
}

/* Does one of these sockets listen there already, itself or for all addresses of the family? The port is the same. */
static bool
listens_there(const int *fds, int n, const struct sockaddr *want)
{
	for (int i = 0; i < n; i++) {
		struct sockaddr_storage a = { 0 };
		socklen_t len = sizeof a;

		if (getsockname(fds[i], (struct sockaddr *) &a, &len) != 0 || a.ss_family != want->sa_family)
			continue;
		if (a.ss_family == AF_INET6) {
			const struct in6_addr *is = &((struct sockaddr_in6 *) &a)->sin6_addr;

			if (IN6_IS_ADDR_UNSPECIFIED(is) ||
				memcmp(is, &((const struct sockaddr_in6 *) (const void *) want)->sin6_addr, sizeof *is) == 0)
				return true;
		} else {
			in_addr_t is = ((struct sockaddr_in *) &a)->sin_addr.s_addr;

			if (is == htonl(INADDR_ANY) || is == ((const struct sockaddr_in *) (const void *) want)->sin_addr.s_addr)
				return true;
		}
	}
	return false;
}

/*
 * Listen on every address of the list, but once on each. Those of a family the machine does not have are passed over
 * while another one works; any other failure closes what was opened. 0, or errno.
 */
static int
listen_all(const struct addrinfo *list, int backlog, int *fds, int max, int *n, uint16_t *port)
{
	int missing = 0;
	int before = *n;
	int saved_errno;
	bool served = false;

	for (const struct addrinfo *ai = list; ai != NULL && *n < max; ai = ai->ai_next) {
		int fd;

		if (listens_there(fds, *n, ai->ai_addr)) {
			served = true;
			continue;
		}
		set_port(ai->ai_addr, *port);
		fd = listen_one(ai, backlog);
		if (fd < 0) {
			saved_errno = errno;
			if (family_is_missing(saved_errno)) {
				missing = saved_errno;
				continue;
			}
			while (*n > before)
				close(fds[--*n]);
			return saved_errno;
		}
		fds[(*n)++] = fd;
		*port = net_local_port(fd);
	}
	return served || *n > before ? 0 : missing;
}

Status
net_listen_more(const char *host, uint16_t port, int backlog, int *fds, int max, int *n, uint16_t *bound_port)
{
	struct addrinfo *list;
	int err = 0;

	KV_TRY(resolve(strcmp(host, "*") == 0 ? NULL : host, port, AI_PASSIVE, &list));
	for (int try = 0; try < PORT_ZERO_TRIES; try++) {
		*bound_port = port;
		err = listen_all(list, backlog, fds, max, n, bound_port);
		if (err != EADDRINUSE || port != 0)
			break;
	}
	freeaddrinfo(list);
	if (err == 0)
		return ST_OK;
	if (err == EADDRINUSE)
		return status_fail(ST_CANNOT_CONNECT,
						   "cannot listen on %s port %u: %s; "
						   "end the program that listens there, or choose another port",
						   host, port, strerror(err));
	errno = err;
	return status_fail_errno(ST_CANNOT_CONNECT, "cannot listen on %s port %u", host, port);
}

Status
net_listen(const char *host, uint16_t port, int backlog, int *fds, int max, int *n, uint16_t *bound_port)
{
	*n = 0;
	return net_listen_more(host, port, backlog, fds, max, n, bound_port);
}

/*
 * Errors of accept() that concern one connection only, which has gone. accept(2) names them: Linux hands over what the
 * network said of a connection that nobody has taken yet, EPERM is a firewall's refusal. The last are "may be seen".
 */
static bool
connection_is_gone(int err)
{
	static const int gone[] = { EAGAIN, EWOULDBLOCK, ECONNABORTED, EINTR, EPROTO, ENETDOWN, ENOPROTOOPT, EHOSTUNREACH,
		EOPNOTSUPP, ENETUNREACH, EPERM, EPROTONOSUPPORT, ETIMEDOUT,
#ifdef EHOSTDOWN
		EHOSTDOWN,
#endif
#ifdef ENONET
		ENONET,
#endif
#ifdef ENOSR
		ENOSR,
#endif
#ifdef ESOCKTNOSUPPORT
		ESOCKTNOSUPPORT,
#endif
	};

	for (size_t i = 0; i < sizeof gone / sizeof gone[0]; i++)
		if (err == gone[i])
			return true;
	return false;
}

Status
net_accept(int listen_fd, int *fd)
{
#ifdef __linux__
	/* The new socket is a copy of the listening one (net/core/sock.c, sk_clone()), options included. */
	*fd = accept4(listen_fd, NULL, NULL, SOCK_CLOEXEC);
#else
	*fd = accept(listen_fd, NULL, NULL);
	if (*fd >= 0) {
		fcntl(*fd, F_SETFD, FD_CLOEXEC);
		fcntl(*fd, F_SETFL, 0);
		set_up_stream(*fd);
	}
#endif
	if (*fd >= 0)
		return ST_OK;
	*fd = -1;
	if (connection_is_gone(errno))
		return ST_OK;
	if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM)
		return status_fail_errno(ST_BUSY, "cannot accept a connection");
	return status_fail_errno(errno == EINVAL ? ST_CLOSED : ST_IO_ERROR, "cannot accept a connection");
}

bool
net_stop_listening(int listen_fd)
{
	int listens = 1;
	socklen_t len = sizeof listens;

	return shutdown(listen_fd, SHUT_RD) == 0 && getsockopt(listen_fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &len) == 0 &&
		!listens;
}

/* Wait until a connection under way is made; 0 or its error. */
static int
await_connected(int fd, uint64_t deadline_ns)
{
	for (;;) {
		struct pollfd p = { .fd = fd, .events = POLLOUT };
		uint64_t now = clock_mono_ns();
		int ms = now >= deadline_ns ? 0 : (int) ((deadline_ns - now + 999999) / 1000000);
		int rc = poll(&p, 1, ms);
		int err = 0;
		socklen_t len = sizeof err;

		if (rc < 0 && errno == EINTR)
			continue;
		if (rc < 0)
			return errno;
		if (rc == 0) {
			if (ms == 0)
				return ETIMEDOUT;
			continue;
		}
		return getsockopt(fd, SOL_SOCKET, SO_ERROR, &err, &len) != 0 ? errno : err;
	}
}

/* Connect to one address; 0 with *out, or the error. */
static int
connect_one(const struct addrinfo *ai, uint64_t deadline_ns, int *out)
{
	int fd = new_socket(ai->ai_family, true);
	int err = 0;

	if (fd < 0)
		return errno;
	if (connect(fd, ai->ai_addr, ai->ai_addrlen) != 0)
		err = errno == EINPROGRESS || errno == EINTR ? await_connected(fd, deadline_ns) : errno;
	if (err != 0) {
		close(fd);
		return err;
	}
	set_int(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	*out = fd;
	return 0;
}

/*
 * Each address of the list once, beginning with number `first` of them; 0 with *fd, or the last error. Each gets a fair
 * part of the time that is left: one that swallows packets leaves time for the others (RFC 8305 does not wait for one
 * either).
 */
static int
connect_any(const struct addrinfo *list, unsigned first, uint64_t deadline_ns, int *fd)
{
	const struct addrinfo *one[CONNECT_ADDRESSES_MAX];
	unsigned n = 0;
	int err = EADDRNOTAVAIL;

	for (const struct addrinfo *ai = list; ai != NULL && n < CONNECT_ADDRESSES_MAX; ai = ai->ai_next)
		if (!came_before(list, ai))
			one[n++] = ai;
	for (unsigned i = 0; i < n; i++) {
		uint64_t now = clock_mono_ns(), left = deadline_ns > now ? deadline_ns - now : 0;

		err = connect_one(one[(first + i) % n], now + left / (n - i), fd);
		if (err == 0)
			break;
	}
	return err;
}

Status
net_connect_from(const char *host, uint16_t port, unsigned first, int timeout_ms, int *fd)
{
	uint64_t deadline = clock_mono_ns() + (uint64_t) (timeout_ms > 0 ? timeout_ms : 0) * 1000000;
	struct addrinfo *list;
	int err;

	*fd = -1;
	KV_TRY(resolve(host, port, 0, &list));
	err = connect_any(list, first, deadline, fd);
	freeaddrinfo(list);
	if (err == 0)
		return ST_OK;
	if (err == ETIMEDOUT)
		return status_fail(ST_TIMEOUT, "cannot connect to %s port %u within %d ms", host, port, timeout_ms);
	errno = err;
	return status_fail_errno(ST_CANNOT_CONNECT, "cannot connect to %s port %u", host, port);
}

static void
name_of_end(int fd, bool peer, char *out, size_t size)
{
	struct sockaddr_storage a;
	socklen_t len = sizeof a;
	char host[NI_MAXHOST], service[NI_MAXSERV];

	if ((peer ? getpeername(fd, (struct sockaddr *) &a, &len) : getsockname(fd, (struct sockaddr *) &a, &len)) != 0)
		a.ss_family = AF_UNSPEC;
	if (a.ss_family == AF_UNIX && net_unix_accepted(fd, out, size - 2)) { /* as Redis names it */
		memcpy(out + strlen(out), ":0", sizeof ":0");
		return;
	}
	if (a.ss_family == AF_UNSPEC ||
		getnameinfo((struct sockaddr *) &a, len, host, sizeof host, service, sizeof service,
			NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
		snprintf(out, size, "unknown");
		return;
	}
	snprintf(out, size, a.ss_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, service);
}

void
net_peer_name(int fd, char *out, size_t size)
{
	name_of_end(fd, true, out, size);
}

void
net_local_name(int fd, char *out, size_t size)
{
	name_of_end(fd, false, out, size);
}

static void
set_timeout(int fd, int option, int ms)
{
	struct timeval t = { ms / 1000, ms % 1000 * 1000 };

	(void) setsockopt(fd, SOL_SOCKET, option, &t, sizeof t);
}

void
net_set_waiting(int fd, bool waits)
{
	(void) fcntl(fd, F_SETFL, waits ? 0 : O_NONBLOCK);
}

void
net_set_timeouts(int fd, int recv_ms, int send_ms)
{
	set_timeout(fd, SO_RCVTIMEO, recv_ms);
	set_timeout(fd, SO_SNDTIMEO, send_ms);
}
