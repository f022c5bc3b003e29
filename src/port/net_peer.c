/*
 * net_peer.c - where the other end of a connection is.
 *
 * Whether a client has to log in, and as whom it may, can depend on its address and on whether it is on this machine.
 * So each client gets one form of address: IPv4 within IPv6 becomes IPv4, and a Unix socket counts as 127.0.0.1.
 */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>

#include "port/net.h"
#include "port/net_unix.h"

typedef union Address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
} Address;

/*
 * Copies the IP address to `out`, and returns its version, 4 or 6, or 0 for another family. An IPv4-mapped address
 * counts as IPv4.
 */
static uint8_t
read_address(const Address *a, uint8_t out[16])
{
	static const uint8_t mapped[12] = { [10] = 0xff, [11] = 0xff };

	memset(out, 0, 16);
	if (a->any.sa_family == AF_INET) {
		memcpy(out, &a->v4.sin_addr, 4);
		return 4;
	}
	if (a->any.sa_family != AF_INET6)
		return 0;
	if (memcmp(&a->v6.sin6_addr, mapped, sizeof mapped) == 0) {
		memcpy(out, a->v6.sin6_addr.s6_addr + sizeof mapped, 4);
		return 4;
	}
	memcpy(out, &a->v6.sin6_addr, 16);
	return 6;
}

uint8_t
net_peer_address(int fd, uint8_t out[16], bool *loopback)
{
	static const uint8_t localhost[4] = { 127, 0, 0, 1 };
	Address a = { .any.sa_family = AF_UNSPEC }, own = { .any.sa_family = AF_UNSPEC };
	socklen_t len = sizeof a, own_len = sizeof own;
	uint8_t self[16], family;

	*loopback = false;
	if (getpeername(fd, &a.any, &len) != 0)
		a.any.sa_family = AF_UNSPEC;
	family = read_address(&a, out);
	if (family == 0 && net_unix_accepted(fd, NULL, 0)) {
		memcpy(out, localhost, sizeof localhost);
		family = 4;
	}
	if (family == 0)
		return 0;
	/*
	 * A client that comes from the address that it connected to is on this machine, too. The rest of 127.0.0.0/8 does
	 * not count: sidecars use such addresses for the connections that they forward from other machines.
	 */
	*loopback = (family == 4 && memcmp(out, localhost, sizeof localhost) == 0) ||
				(family == 6 && IN6_IS_ADDR_LOOPBACK(&a.v6.sin6_addr)) ||
				(getsockname(fd, &own.any, &own_len) == 0 && read_address(&own, self) == family &&
				 memcmp(self, out, sizeof self) == 0);
	return family;
}
