/*
 * net_here.c - does this machine have an address yet?
 *
 * Right after a boot, the address that kvd is to listen on may not be configured yet, and the start waits for it
 * (postmaster/await_network.c). A trial bind() tells. Only failures that can pass give a no, so that other errors are
 * reported at once by the real attempt to listen.
 */
#include <errno.h>
#include <netdb.h>
#include <stddef.h>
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
