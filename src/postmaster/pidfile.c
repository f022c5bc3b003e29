/*
 * pidfile.c - postmaster.pid: what kvctl and people may know without connecting.
 *
 * Postmaster only. Text, one item a line, replaced as a whole:
 *   1 process id   2 port   3 start, ms since 1970   4 data directory   5 starting | ready | stopping |
 *     waiting (for a cluster)   6 listen_addresses; if that is empty, the Unix socket, which begins with / or ./
 *   7 "hold", only if the environment holds the feature level
 *   last "service", only if a service manager has started the server
 * And postmaster.opts: the settings of the command line, a line NAME=VALUE each, for kvctl restart.
 * It is no lock (that is kvd.lock): after a kill -9 it stays and is stale. Nor is it synced: after a power failure
 * there is no server that it could speak of.
 *
 * After an immediate stop or a failure, postmaster.pid stays as postmaster.aborted, for the log of the next start.
 */
#include <inttypes.h>
#include <stdio.h>

#include "backend/first_auth.h"
#include "common/config.h"
#include "common/elog.h"
#include "port/child.h"
#include "port/fs.h"
#include "port/net_unix.h"
#include "port/supervisor.h"
#include "postmaster_internal.h"
#include "replication/address.h"

#define PIDFILE_TMP PIDFILE ".tmp"
#define ABORTED_FILE "postmaster.aborted"
#define OPTIONS_FILE "postmaster.opts"

static Status
put_settings(Buf *out)
{
	for (int i = 0; i < config_count(); i++) {
		ConfigItem item;

		config_item(i, &item);
		if (item.source == SOURCE_COMMAND_LINE)
			KV_TRY(buf_printf(out, "%s=%s\n", item.name, item.value));
	}
	return ST_OK;
}

static Status
replace(const char *name, Slice text)
{
	Status st, closed;
	int fd;

	KV_TRY(fs_open(PIDFILE_TMP, FS_CREATE, &fd));
	st = fs_truncate(fd, 0);
	if (st == ST_OK)
		st = fs_pwrite(fd, text.data, text.len, 0);
	closed = fs_close(fd);
	KV_TRY(st);
	KV_TRY(closed);
	return fs_rename(PIDFILE_TMP, name);
}

/* Once for each start: they do not change. */
static Status
write_options(void)
{
	static bool written;
	Buf text = { 0 };
	Status st = written ? ST_OK : put_settings(&text);

	if (st == ST_OK && !written)
		st = replace(OPTIONS_FILE, slice_buf(&text));
	written = st == ST_OK;
	buf_free(&text);
	return st;
}

/* kvctl restart must keep that. It is not in postmaster.opts, because it came from kvd.hold or the environment. */
static bool
environment_holds_level(void)
{
	ConfigItem item;

	config_item(config_find("feature_level"), &item);
	return item.source == SOURCE_ENV && config.feature_level == FEATURE_LEVEL_HOLD;
}

Status
pidfile_write(const char *dir, uint64_t started_ms, int port, const char *state)
{
	Buf text = { 0 };
	bool by_tcp = address_has_tcp() && !config.redis_only;
	const char *listens = by_tcp ? config.listen_addresses : unix_socket_path();
	const char *dot = by_tcp || net_unix_is_path(listens) ? "" : "./";
	Status st = buf_printf(&text, "%ld\n%d\n%" PRIu64 "\n%s\n%s\n%s%s\n%s", (long) child_self(), port, started_ms, dir,
	                       state, dot, listens, environment_holds_level() ? "hold\n" : "");

	if (st == ST_OK && supervisor_is_there())
		st = buf_printf(&text, "service\n");
	if (st == ST_OK)
		st = replace(PIDFILE, slice_buf(&text));
	buf_free(&text);
	return st == ST_OK ? write_options() : st;
}

static void
warn_unless_absent(Status st)
{
	if (st != ST_OK && st != ST_NOT_FOUND)
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
}

void
pidfile_remove(bool stopped_in_order)
{
	warn_unless_absent(stopped_in_order ? fs_unlink(ABORTED_FILE) : fs_rename(PIDFILE, ABORTED_FILE));
	warn_unless_absent(fs_unlink(PIDFILE));
	warn_unless_absent(fs_unlink(OPTIONS_FILE));
}

void
pidfile_log_last_run(void)
{
	if (fs_is_file(PIDFILE))
		elog(LOG_LEVEL_LOG, "the last run did not stop in order: it was killed, or its machine went down");
	else if (fs_is_file(ABORTED_FILE))
		elog(LOG_LEVEL_LOG, "the last run did not stop in order: it ended with an immediate stop or a failure");
	else if (fs_is_file(ADMIN_KEY_FILE)) /* without that file, no server has run here */
		elog(LOG_LEVEL_LOG, "the last run stopped in order");
}
