/*
 * net_dial.c - opens a TCP connection within a time limit that includes the look-up of the host's name.
 *
 * A server process that connects to another node must not hang if the name server is silent, but getaddrinfo() has no
 * timeout. So a child process resolves the name (net_lookup.c), and is killed at the deadline. A numeric address needs
 * no child. Each address of a name gets a share of the remaining time, so a dead one cannot use it all.
 */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"

#define NS_PER_MS 1000000
#define ADDRESS_BYTES 300 /* The size of a buffer for HOST:PORT. */

/*
 * Waits until `fd` is readable (with `read`), writable (without), or broken. Returns false if the deadline comes first.
 */
static bool
ready_before(int fd, bool read, uint64_t deadline_ns)
{
	NetPoll p = { .fd = fd, .read = read, .write = !read };

	do
		net_poll(&p, 1, deadline_ns);
	while (!p.readable && !p.writable && !p.broken && clock_mono_ns() < deadline_ns);
	return p.readable || p.writable || p.broken;
}

static Status
look_up(const char *host, uint16_t port, uint64_t deadline_ns, NetAddress *to, int *n)
{
	NetLookup lookup = { 0 };
	Status st;

	KV_TRY(net_lookup_begin(&lookup, host, port));
	if (ready_before(lookup.fd, true, deadline_ns))
		st = net_lookup_end(&lookup, to, NET_LOOKUP_ADDRESSES, n);
	else
		st = status_fail(ST_TIMEOUT, "no name server answered in time for \"%s\"", host);
	net_lookup_drop(&lookup);
	return st;
}

/* Connects to `to` before the deadline. Returns 0 with the socket in *out, or an errno value. */
static int
connect_before(const NetAddress *to, uint64_t deadline_ns, int *out)
{
	int fd, err = 0;

	if (net_connect_begin(to, &fd) != ST_OK)
		return errno;
	fd = proc_above_standard(fd);
	if (fd < 0)
		return errno;
	if (!ready_before(fd, false, deadline_ns))
		err = ETIMEDOUT;
	else if (net_connect_end(fd) != ST_OK)
		err = errno;
	if (err != 0)
		close(fd);
	else
		*out = fd;
	return err;
}

const char *
net_detour(const char *address, char *instead, size_t size)
{
	const char *at = getenv("KVD_TEST_PEERS");
	size_t len = strlen(address);

	for (; at != NULL && *at != '\0'; at += strspn(at, " ")) {
		size_t n = strcspn(at, " ");

		if (n > len + 1 && n - len - 1 < size && memcmp(at, address, len) == 0 && at[len] == '=') {
			(void) snprintf(instead, size, "%.*s", (int) (n - len - 1), at + len + 1);
			return instead;
		}
		at += n;
	}
	return address;
}

/*
 * If KVD_TEST_PEERS names a proxy for this host and port, returns the proxy's host and changes *port. Otherwise returns
 * `host`.
 */
static const char *
take_detour(const char *host, uint16_t *port, char instead[ADDRESS_BYTES])
{
	char address[ADDRESS_BYTES], *colon;

	if (getenv("KVD_TEST_PEERS") == NULL)
		return host;
	(void) snprintf(address, sizeof address, "%s:%u", host, *port);
	if (net_detour(address, instead, ADDRESS_BYTES) == address || (colon = strrchr(instead, ':')) == NULL)
		return host;
	*colon = '\0';
	*port = (uint16_t) strtoul(colon + 1, NULL, 10);
	return instead;
}

Status
net_connect(const char *host, uint16_t port, int timeout_ms, int *fd)
{
	uint64_t deadline = clock_mono_ns() + (uint64_t) (timeout_ms > 0 ? timeout_ms : 0) * NS_PER_MS;
	NetAddress to[NET_LOOKUP_ADDRESSES];
	char instead[ADDRESS_BYTES];
	int n = 1, one = 1, err = 0;

	*fd = -1;
	host = take_detour(host, &port, instead);
	if (!net_number(host, port, &to[0]))
		KV_TRY(look_up(host, port, deadline, to, &n));
	/* Each address gets a fair share of the remaining time, so that one that drops packets cannot use all of it. */
	for (int i = 0; i < n && *fd < 0; i++) {
		uint64_t now = clock_mono_ns(), left = deadline > now ? deadline - now : 0;

		err = connect_before(&to[i], now + left / (uint64_t) (n - i), fd);
	}
	if (err == ETIMEDOUT)
		return status_fail(ST_TIMEOUT, "cannot connect to %s port %u within %d ms", host, port, timeout_ms);
	if (err != 0) {
		errno = err;
		return status_fail_errno(ST_CANNOT_CONNECT, "cannot connect to %s port %u", host, port);
	}
	/* This cannot fail on an open socket. */
	(void) fcntl(*fd, F_SETFL, 0);
	(void) setsockopt(*fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
	return ST_OK;
}
