/*
 * no_ipv6.c - as on a kernel that was started without IPv6: no socket of that family can be made.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int
socket(int domain, int type, int protocol)
{
	if (domain != AF_INET6)
		return (int) syscall(SYS_socket, domain, type, protocol);
	errno = EAFNOSUPPORT;
	return -1;
}
