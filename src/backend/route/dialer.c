/*
 * dialer.c - the first steps of a connection to another node, for a backend that must not wait (dialer.h).
 *
 * A process that serves many clients would stall them all in a name lookup or in connect(). So both are only started
 * here, and the caller polls. A name may have several addresses, and each call of dialer_next() tries a further one.
 */
#include "dialer.h"

#include <stdio.h>

#include "common/kv_assert.h"
#include "names.h"
#include "replication/address.h"

void
dialer_record_failure(Dialer *d)
{
	(void) snprintf(d->why, sizeof d->why, "%s", status_detail());
}

void
dialer_begin(Dialer *d, const char *address)
{
	char instead[sizeof d->host + sizeof ":65535"];
	Status st;

	KV_DEBUG_ASSERT(d->host[0] == '\0' && d->count == 0 && d->tried == 0);
	st = address_split(net_detour(address, instead, sizeof instead), 0, d->host, &d->port);
	if (st == ST_OK && net_number(d->host, d->port, d->addresses))
		d->count = 1;
	else if (st == ST_OK && names_ask(d->host, d->port) == ST_OK)
		d->awaits_name = true;
	else
		dialer_record_failure(d);
}

bool
dialer_is_ready(Dialer *d)
{
	Status st = d->awaits_name ? names_answer(d->host, d->port, d->addresses, &d->count) : ST_OK;

	d->awaits_name = st == ST_BUSY;
	if (st != ST_OK && st != ST_BUSY)
		dialer_record_failure(d);
	return !d->awaits_name;
}

int
dialer_next(Dialer *d)
{
	int fd;

	while (d->tried < d->count) {
		if (net_connect_begin(&d->addresses[d->tried++], &fd) != ST_OK) {
			dialer_record_failure(d);
			continue;
		}
		net_tune(fd, 0, 0);
		net_reset_on_close(fd);
		return fd;
	}
	return -1;
}
