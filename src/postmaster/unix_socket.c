/*
 * unix_socket.c - the socket of the setting unix_socket, with its mode and group. The postmaster.
 */
#include <grp.h>
#include <stdlib.h>

#include "common/config.h"
#include "common/elog.h"
#include "port/fs.h"
#include "port/net_unix.h"
#include "postmaster_internal.h"
#include "replication/address.h"

static bool is_made;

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

Status
unix_socket_listen(int backlog, int *fd)
{
	unsigned long mode = strtoul(config.unix_socket_mode, NULL, 8);
	gid_t group;

	if (!is_made_of(config.unix_socket_mode, "01234567") || mode > 0777)
		return status_fail(ST_BAD_SETTING, "unix_socket_mode: \"%s\" is not an octal mode such as 0660",
						   config.unix_socket_mode);
	KV_TRY(find_group(&group));
	is_made = net_unix_listen(config.unix_socket, (mode_t) mode, group, backlog, fd) == ST_OK;
	return is_made ? ST_OK : status_prefix(config_blame(ST_BAD_SETTING, "unix_socket"), "unix_socket");
}

void
unix_socket_remove(void)
{
	if (is_made && fs_unlink(config.unix_socket) == ST_IO_ERROR)
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
	is_made = false;
}
