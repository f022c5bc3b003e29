/*
 * supervisor.c - one datagram to the socket of the service manager.
 *
 * A server that has started may still replay its log for a while. It tells systemd when it is ready, so that dependent
 * services start only then (port/supervisor.h).
 *
 * The protocol is sd_notify(3)'s. No library is needed for it.
 */
#include "port/supervisor.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/environment.h"

/*
 * Converts a socket's path, or @ and an abstract name of Linux, into an address. Returns its length, or 0 if `name` is
 * neither.
 */
static socklen_t
address_of(const char *name, struct sockaddr_un *out)
{
	size_t len = strlen(name);

	if ((name[0] != '/' && name[0] != '@') || len < 2 || len >= sizeof out->sun_path)
		return 0;
	memset(out, 0, sizeof *out);
	out->sun_family = AF_UNIX;
	memcpy(out->sun_path, name, len);
	if (name[0] == '@')
		out->sun_path[0] = '\0';
	return (socklen_t) (offsetof(struct sockaddr_un, sun_path) + len);
}

bool
supervisor_is_there(void)
{
	const char *name = environment_value("NOTIFY_SOCKET");

	return name != NULL && name[0] != '\0';
}

Status
supervisor_tell(const char *lines)
{
	const struct timeval patience = { .tv_sec = 1 };
	const char *name = environment_value("NOTIFY_SOCKET");
	struct sockaddr_un address;
	socklen_t len;
	Status st = ST_OK;
	int fd;

	if (name == NULL || name[0] == '\0')
		return ST_OK;
	len = address_of(name, &address);
	if (len == 0)
		return status_fail(ST_USAGE, "NOTIFY_SOCKET=%s is not the path of a socket", name);
	fd = socket(AF_UNIX, SOCK_DGRAM, 0);
	if (fd < 0)
		return status_fail_errno(ST_IO_ERROR, "cannot make a socket");
	/* If this fails, the send may only wait longer. */
	(void) setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
	if (sendto(fd, lines, strlen(lines), MSG_NOSIGNAL, (struct sockaddr *) &address, len) < 0)
		st = status_fail_errno(ST_IO_ERROR, "cannot send to the socket %s", name);
	/* The result is ignored, because nothing is buffered in the socket. */
	(void) close(fd);
	return st;
}
