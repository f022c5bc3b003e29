/*
 * net_here.c - does this machine have an address yet, and can only this machine reach it?
 *
 * Right after a boot, the address that kvd is to listen on may not be configured yet, and the start waits for it
 * (postmaster/await_network.c). A trial bind() tells. Only failures that can pass give a no, so that other errors are
 * reported at once by the real attempt to listen.
 */
#include <errno.h>
#include <netdb.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "port/net.h"

/* Tries to bind a socket to the address, with any port. Returns 0 or an errno value. */
static int
bind_error(const struct addrinfo *ai)
{
	int fd = socket(ai->ai_family, SOCK_STREAM, 0), err;

	if (fd < 0)
		return errno;
	err = bind(fd, ai->ai_addr, ai->ai_addrlen) == 0 ? 0 : errno;
	(void) close(fd);
	return err;
}

bool
net_is_here(const char *host)
{
	struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE };
	struct addrinfo *list;
	int rc = getaddrinfo(host, "0", &hints, &list);
	int missing = 0;
	bool here = false;

	if (rc != 0)
		return rc !=
			   EAI_AGAIN; /* Only an unreachable name service is worth waiting for. Other errors are permanent. */
	for (const struct addrinfo *ai = list; ai != NULL; ai = ai->ai_next) {
		int err = bind_error(ai);

		missing += err == EADDRNOTAVAIL;
		here |= err == 0;
	}
	freeaddrinfo(list);
	return here || missing == 0;
}

static bool
is_loopback(Slice address)
{
	const uint8_t *colon = memchr(address.data, ':', address.len);
	Slice host = colon != NULL ? slice_of(address.data, (size_t) (colon - address.data)) : address;

	if (slice_eq(address, slice_str("::1")) || slice_has_prefix(address, slice_str("[::1]")) ||
		slice_eq(host, slice_str("localhost")))
		return true;
	/* 127.example.org is a name. */
	for (size_t i = 0; i < host.len; i++)
		if (host.data[i] != '.' && (host.data[i] < '0' || host.data[i] > '9'))
			return false;
	return slice_has_prefix(host, slice_str("127."));
}

bool
net_is_loopback(Slice addresses)
{
	size_t start = 0;

	for (size_t i = 0; i <= addresses.len; i++) {
		uint8_t c = i < addresses.len ? addresses.data[i] : ',';
		bool ends = c == ',' || c == ' ' || c == '\t';

		if (ends && i > start && !is_loopback(slice_of(addresses.data + start, i - start)))
			return false;
		if (ends || c == '@' || c == '=')
			start = i + 1;
	}
	return true;
}
