/*
 * many_addresses.c - a library for LD_PRELOAD with which connections to 127.0.0.1 come from many loopback addresses.
 *
 * A server takes these clients for other machines, so it demands TLS and counts their limits separately.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <unistd.h>

#define FIRST_ADDRESS 0x7f000101 /* 127.0.1.1 */
#define ADDRESSES 250

static int
bind_next_address(int fd)
{
	static atomic_uint connections;
	struct sockaddr_in from = { .sin_family = AF_INET };

	from.sin_addr.s_addr = htonl(FIRST_ADDRESS + ((unsigned) getpid() + connections++) % ADDRESSES);
	return bind(fd, (struct sockaddr *) &from, sizeof from);
}

int
connect(int fd, const struct sockaddr *addr, socklen_t len)
{
	int (*real)(int, const struct sockaddr *, socklen_t);
	const struct sockaddr_in *to = (const void *) addr;

	/* EINVAL means that the socket has an address already. */
	if (addr->sa_family == AF_INET && to->sin_addr.s_addr == htonl(INADDR_LOOPBACK) &&
		bind_next_address(fd) != 0 && errno != EINVAL)
		return -1;
	*(void **) &real = dlsym(RTLD_NEXT, "connect");
	return real(fd, addr, len);
}
