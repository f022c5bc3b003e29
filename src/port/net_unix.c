/*
 * net_unix.c - Unix sockets that have a path (port/net_unix.h). The postmaster listens, and clients connect.
 *
 * They serve local clients, with the file's permissions as access control. A killed server leaves its socket file
 * behind, and bind() then fails. So an old socket is removed, but only if a trial connection shows that nobody listens
 * there.
 */
#include "port/net_unix.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "port/proc.h"

typedef union Address {
	struct sockaddr any;
	struct sockaddr_un local;
} Address;

static int
close_with_errno(int fd)
{
	int saved = errno;

	(void) close(fd);
	errno = saved;
	return -1;
}

/* Returns a non-blocking socket that is bound (with `binds`) or connected to the path, or -1 with errno. */
static int
open_at(const char *path, bool binds)
{
	Address a = { .local.sun_family = AF_UNIX };
	int fd;

	errno = ENAMETOOLONG;
	if (strlen(path) >= sizeof a.local.sun_path)
		return -1;
	memcpy(a.local.sun_path, path, strlen(path) + 1);
	fd = proc_above_standard(socket(AF_UNIX, SOCK_STREAM, 0));
	if (fd < 0)
		return -1;
	if (fcntl(fd, F_SETFD, FD_CLOEXEC) != 0 || fcntl(fd, F_SETFL, O_NONBLOCK) != 0 ||
		(binds ? bind(fd, &a.any, sizeof a.local) : connect(fd, &a.any, sizeof a.local)) != 0)
		return close_with_errno(fd);
	return fd;
}

static Status
remove_abandoned(const char *path)
{
	struct stat file;
	int fd;

	if (lstat(path, &file) != 0)
		return ST_OK;
	if (!S_ISSOCK(file.st_mode))
		return status_fail(ST_BAD_SETTING, "\"%s\" exists, and is not a socket: name the socket's own file",
						   path);
	fd = open_at(path, false);
	if (fd < 0 && errno == ECONNREFUSED)
		return unlink(path) == 0
				   ? ST_OK
				   : status_fail_errno(ST_BAD_SETTING, "cannot remove the old socket \"%s\"", path);
	if (fd >= 0)
		(void) close(fd);
	return status_fail(ST_BAD_SETTING,
					   "another program uses the socket \"%s\": end it, or choose another path", path);
}

/* No client can connect before listen(), so the permissions are set in time. */
Status
net_unix_listen(const char *path, mode_t mode, gid_t group, int backlog, int *fd)
{
	Status st = ST_OK;

	KV_TRY(remove_abandoned(path));
	*fd = open_at(path, true);
	if (*fd < 0) {
		bool is_taken = errno == EADDRINUSE;

		st = status_fail_errno(ST_BAD_SETTING, "cannot make the socket \"%s\"", path);
		if (!is_taken)
			/* exfat-fuse leaves a plain file instead of a socket. Usually there is nothing to remove. */
			(void) unlink(path);
		return st;
	}
	if (group != (gid_t) -1 && chown(path, (uid_t) -1, group) != 0)
		st = status_fail_errno(
			ST_BAD_SETTING, "cannot give \"%s\" to its group, of which kvd's user has to be a member", path);
	else if (chmod(path, mode) != 0 || listen(*fd, backlog) != 0)
		st = status_fail_errno(ST_BAD_SETTING, "cannot listen on \"%s\"", path);
	if (st != ST_OK) {
		(void) unlink(path);
		*fd = close_with_errno(*fd);
	}
	return st;
}

bool
net_unix_is_socket(const char *path)
{
	struct stat file;

	return lstat(path, &file) == 0 && S_ISSOCK(file.st_mode);
}

Status
net_unix_connect(const char *path, int *fd)
{
	*fd = open_at(path, false);
	return *fd >= 0 ? ST_OK : status_fail_errno(ST_CANNOT_CONNECT, "cannot connect to the socket %s", path);
}

/* The ends of a socketpair() have no path, so they do not count. They may carry the bytes of a remote client. */
bool
net_unix_accepted(int fd, char *out, size_t size)
{
	Address a = { .local.sun_family = AF_UNSPEC };
	socklen_t len = sizeof a - 1;
	size_t n;

	if (getsockname(fd, &a.any, &len) != 0 || a.any.sa_family != AF_UNIX || a.local.sun_path[0] == '\0')
		return false;
	if (size > 0) {
		n = strnlen(a.local.sun_path, size <= sizeof a.local.sun_path ? size - 1 : sizeof a.local.sun_path);
		memcpy(out, a.local.sun_path, n);
		out[n] = '\0';
	}
	return true;
}
