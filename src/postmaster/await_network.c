/*
 * await_network.c - waits at the start for the addresses to listen on, which may be missing right after a boot.
 *
 * Listening on an address that the machine does not have yet would fail the start. So kvd waits for its addresses, but
 * only for a limited time, because one may be mistyped.
 *
 * Runs before the node listens anywhere. It never fails: the attempt to listen reports an address that is still wrong.
 */
#include <stdio.h>
#include <string.h>

#include "common/config.h"
#include "common/elog.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/net.h"
#include "postmaster_internal.h"

/* The longest wait for an address, in seconds. DHCP takes seconds, and kvctl start waits for a minute. */
#define WAIT_S 30
#define LOOK_MS 100

static void
await(const char *setting, const char *addresses, uint64_t deadline_ns)
{
	char list[sizeof config.listen_addresses], *save = NULL;

	snprintf(list, sizeof list, "%s", addresses);
	for (const char *host = strtok_r(list, ", ", &save); host != NULL; host = strtok_r(NULL, ", ", &save)) {
		bool told = false;

		while (strcmp(host, "*") != 0 && !net_is_here(host) && clock_mono_ns() < deadline_ns) {
			if (!told)
				elog(LOG_LEVEL_WARNING,
					 "this machine does not have the address %s (%s): waiting for it, at most %d s", host,
					 setting, WAIT_S);
			told = true;
			child_poll(NULL, NULL, 0, LOOK_MS);
		}
	}
}

void
await_network(void)
{
	uint64_t deadline_ns = clock_mono_ns() + UINT64_C(1000000000) * WAIT_S;

	await("listen_addresses", config.listen_addresses, deadline_ns);
	if (config.peer_port != 0)
		await("peer_listen_addresses", config.peer_listen_addresses, deadline_ns);
}
