/*
 * unix_socket.c - the postmaster listens on the Unix sockets that the settings unix_socket and unix_socket_redis name.
 *
 * Local clients can connect through a socket file, whose mode and group decide who may. This file also refuses
 * settings with which kvctl or other nodes could not reach the server.
 *
 * Under kvd-redis-server (the setting redis_only), the ports speak only Redis' protocol, so kvctl needs a *private*
 * socket in the data directory. Some file systems cannot hold a socket. A *substitute* is then made in a temporary
 * folder, and postmaster.pid says where.
 */
#include <grp.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/config.h"
#include "common/crc32c.h"
#include "common/elog.h"
#include "port/fs.h"
#include "port/net_unix.h"
#include "postmaster_internal.h"
#include "replication/address.h"
#include "replication/membership.h"

static struct {
	const char *setting, *path;
	bool is_made;
} sockets[] = { { "unix_socket", config.unix_socket, false },
				{ "unix_socket_redis", config.unix_socket_redis, false } };

/* The path of kvctl's socket and of its folder, if the data directory cannot contain a socket. */
static char substitute[sizeof config.unix_socket], substitute_dir[sizeof substitute - sizeof "/kvctl.sock"];

static bool
is_made_of(const char *text, const char *digits)
{
	return text[0] != '\0' && text[strspn(text, digits)] == '\0';
}

static Status
find_group(gid_t *id)
{
	const char *name = config.unix_socket_group;
	const struct group *group = name[0] != '\0' ? getgrnam(name) : NULL;

	*id = (gid_t) -1;
	if (group != NULL)
		*id = group->gr_gid;
	else if (is_made_of(name, "0123456789"))
		*id = (gid_t) strtoul(name, NULL, 10);
	else if (name[0] != '\0')
		return status_fail(ST_BAD_SETTING, "unix_socket_group: there is no group \"%s\"", name);
	return ST_OK;
}

/* Does the file of members list other nodes? If it cannot be read, the start fails later anyway. */
static bool
has_other_members(void)
{
	Membership members;
	Lsn at;

	return membership_file_read(&members, &at) == ST_OK && members.n > 1;
}

static Status
check_redis_only(void)
{
	if (config.tls_redis_port != 0 && (!config.redis_only || config.tls == TLS_OFF))
		return status_fail(ST_BAD_SETTING, "tls_redis_port needs the settings redis_only and tls");
	if (!config.redis_only)
		return ST_OK;
	if (config.peer_port != 0 || config.shards[0] != '\0' || has_other_members())
		return status_fail(ST_BAD_SETTING,
						   "other nodes cannot reach a server with redis_only, which kvd-redis-server sets: "
						   "start a node of a cluster with kvd -D DIR, and without that setting");
	if (config.unix_socket[0] == '\0')
		return status_fail(ST_BAD_SETTING, "with redis_only, kvctl needs a socket: set unix_socket");
	return ST_OK;
}

Status
unix_socket_check_alone(void)
{
	const struct {
		const char *name;
		bool is_set;
	} needs_tcp[] = { { "peer_port", config.peer_port != 0 },
					  { "shards", config.shards[0] != '\0' },
					  { "http_port", config.http_port != 0 },
					  { "redis_port", config.redis_port != 0 },
					  { "etcd_port", config.etcd_port != 0 } };

	KV_TRY(check_redis_only());
	if (address_has_tcp())
		return ST_OK;
	if (config.unix_socket[0] == '\0')
		return config_blame(
			status_fail(ST_BAD_SETTING,
						"listen_addresses names no address: set one, or * for all, or set unix_socket"),
			"listen_addresses");
	for (size_t i = 0; i < sizeof needs_tcp / sizeof *needs_tcp; i++)
		if (needs_tcp[i].is_set)
			return status_fail(ST_BAD_SETTING,
							   "listen_addresses names no address, but a server with %s needs one: set it",
							   needs_tcp[i].name);
	return ST_OK;
}

/*
 * Makes kvctl's socket in a temporary folder, and returns whether that has worked. The folder's name follows from the
 * data directory, so the next start cleans up after a server that was killed.
 */
static bool
listen_elsewhere(int backlog, int *fd)
{
	const char *const temp_dirs[] = { getenv("TMPDIR"), "/tmp", "/dev/shm" };
	char here[PATH_MAX];

	if (getcwd(here, sizeof here) == NULL)
		return false;
	for (size_t i = 0; i < sizeof temp_dirs / sizeof *temp_dirs; i++) {
		if (temp_dirs[i] == NULL || temp_dirs[i][0] != '/' ||
			(size_t) snprintf(substitute_dir, sizeof substitute_dir, "%s/kvd-%ld-%08x", temp_dirs[i],
							  fs_my_user(),
							  (unsigned) crc32c(0, here, strlen(here))) >= sizeof substitute_dir ||
			!fs_make_private_dir(substitute_dir))
			continue;
		(void) snprintf(substitute, sizeof substitute, "%s/kvctl.sock", substitute_dir);
		if (net_unix_listen(substitute, 0600, (gid_t) -1, backlog, fd) == ST_OK) {
			sockets[0].path = substitute;
			return true;
		}
	}
	return false;
}

/*
 * Listens on the socket that only kvctl and the launcher use. It may be outside the data directory, since
 * postmaster.pid tells them where it is.
 */
static Status
listen_privately(gid_t group, int backlog, int *fd)
{
	char why[STATUS_DETAIL_MAX];
	Status st = net_unix_listen(config.unix_socket, 0600, group, backlog, fd);

	if (st == ST_OK || net_unix_is_path(config.unix_socket) || net_unix_is_socket(config.unix_socket) ||
		fs_is_file(config.unix_socket))
		return st;
	(void) snprintf(why, sizeof why, "%s", status_detail());
	if (!listen_elsewhere(backlog, fd))
		return status_fail(st, "%s, nor one in /tmp or /dev/shm: set TMPDIR to a folder that allows sockets",
						   why);
	elog(LOG_LEVEL_LOG, "%s. So kvctl's socket is %s", why, substitute);
	return ST_OK;
}

const char *
unix_socket_path(void)
{
	return sockets[0].path;
}

Status
unix_socket_listen(int backlog, int *fds, int *n)
{
	unsigned long mode = strtoul(config.unix_socket_mode, NULL, 8);
	gid_t group;

	if (!is_made_of(config.unix_socket_mode, "01234567") || mode > 0777)
		return status_fail(ST_BAD_SETTING, "unix_socket_mode: \"%s\" is not an octal mode such as 0660",
						   config.unix_socket_mode);
	KV_TRY(find_group(&group));
	for (size_t i = 0; i < sizeof sockets / sizeof *sockets; i++) {
		bool is_private = config.redis_only && sockets[i].path == config.unix_socket;

		if (sockets[i].path[0] == '\0')
			continue;
		if ((is_private ? listen_privately(group, backlog, &fds[*n])
						: net_unix_listen(sockets[i].path, (mode_t) mode, group, backlog, &fds[*n])) != ST_OK)
			return status_prefix(config_blame(ST_BAD_SETTING, sockets[i].setting), "%s", sockets[i].setting);
		sockets[i].is_made = true;
		++*n;
	}
	return ST_OK;
}

void
unix_socket_remove(void)
{
	for (size_t i = 0; i < sizeof sockets / sizeof *sockets; i++) {
		if (sockets[i].is_made && fs_unlink(sockets[i].path) == ST_IO_ERROR)
			elog(LOG_LEVEL_WARNING, "%s", status_detail());
		if (sockets[i].is_made && sockets[i].path == substitute && fs_rmdir(substitute_dir) == ST_IO_ERROR)
			elog(LOG_LEVEL_WARNING, "%s", status_detail());
		sockets[i].is_made = false;
	}
}
