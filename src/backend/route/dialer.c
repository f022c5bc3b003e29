/*
 * dialer.c - the first steps of a connection to another node, for a backend that must not wait (dialer.h).
 *
 * A process that serves many clients would stall them all in a name lookup or in connect(). So both are only started
 * here, and the caller polls. A name may have several addresses, and each call of dialer_next() tries a further one.
 */
#include "dialer.h"

#include "common/kv_assert.h"
#include "replication/address.h"

void
dialer_begin(Dialer *d, const char *address)
{
	char instead[sizeof d->host + sizeof ":65535"];
	uint16_t port;

	KV_DEBUG_ASSERT(d->host[0] == '\0' && d->count == 0 && d->tried == 0);
	if (address_split(net_detour(address, instead, sizeof instead), 0, d->host, &port) != ST_OK)
		return;
	if (net_number(d->host, port, d->addresses))
		d->count = 1;
	else
		(void) !net_lookup_begin(&d->lookup, d->host, port);
}

bool
dialer_is_ready(Dialer *d)
{
	return !d->lookup.under_way ||
		   net_lookup_end(&d->lookup, d->addresses, NET_LOOKUP_ADDRESSES, &d->count) != ST_BUSY;
}

int
dialer_next(Dialer *d)
{
	int fd;

	net_lookup_drop(&d->lookup);
	while (d->tried < d->count) {
		if (net_connect_begin(&d->addresses[d->tried++], &fd) != ST_OK)
			continue;
		net_tune(fd, 0, 0);
		net_reset_on_close(fd);
		return fd;
	}
	return -1;
}

void
dialer_end(Dialer *d)
{
	net_lookup_drop(&d->lookup);
}
