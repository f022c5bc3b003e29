/*
 * announce.c - the server's state, as it changes: in postmaster.pid for kvctl, and to a service manager that asked.
 *
 * Whoever starts a server has to wait until it serves clients, which may follow a long replay of the log. kvctl reads
 * a file for that, and systemd expects a message. One function does both, so they agree.
 *
 * Postmaster only.
 */
#include <string.h>

#include "common/config.h"
#include "common/elog.h"
#include "port/supervisor.h"
#include "postmaster_internal.h"

static const struct {
	const char *state, *lines;
} messages[] = {
	/*
	 * This state reports READY, because the node cannot end its wait by itself, and a package upgrade waits for READY.
	 */
	{ PIDFILE_WAITING, "READY=1\nSTATUS=waiting to become a member of a cluster" },
	{ "starting", "STATUS=starting: replaying the log" },
	{ "ready", "READY=1\nSTATUS=serving clients" },
	{ "stopping", "STOPPING=1\nSTATUS=stopping" },
};

Status
announce_state(const char *dir, uint64_t started_ms, int port, const char *state)
{
	for (size_t i = 0; i < sizeof messages / sizeof *messages; i++)
		if (strcmp(messages[i].state, state) == 0 && supervisor_tell(messages[i].lines) != ST_OK)
			elog(LOG_LEVEL_WARNING, "the service manager does not know that this server is %s: %s", state,
				 status_detail());
	return pidfile_write(dir, started_ms, port, state);
}

int
announce_exit_code(Status st)
{
	return st == ST_BAD_SETTING && supervisor_is_there() ? EXIT_USAGE : EXIT_FATAL;
}
