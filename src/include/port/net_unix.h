/*
 * net_unix.h - Unix sockets that have a path. Their connections are used like those of port/net.h.
 *
 * They serve clients on the same machine without a TCP port, and the file's permissions decide who can connect. A
 * client writes the path where it would write a host.
 */
#ifndef PORT_NET_UNIX_H
#define PORT_NET_UNIX_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "common/status.h"

/* Returns whether a client's host name is the path of a Unix socket, which begins with / or ./. */
static inline bool
net_unix_is_path(const char *host)
{
	return host[0] == '/' || (host[0] == '.' && host[1] == '/');
}

/*
 * Creates a non-blocking socket that listens at `path`. It replaces a socket file at which no process listens, but no
 * other file. A `group` of -1 keeps the default group. Returns BAD_SETTING on failure.
 */
KV_CHECK Status net_unix_listen(const char *path, mode_t mode, gid_t group, int backlog, int *fd);
/* Is this file a socket? A link to one is not, since /dev/stdin can be such a link. */
bool net_unix_is_socket(const char *path);
/* Connects a non-blocking socket to the Unix socket at `path`. Returns CANNOT_CONNECT on failure. */
KV_CHECK Status net_unix_connect(const char *path, int *fd);
/*
 * Returns whether the connection `fd` was accepted at a Unix socket with a path. If so, `out` gets that path, unless
 * `size` is 0. It is async-signal-safe.
 */
bool net_unix_accepted(int fd, char *out, size_t size);

#endif
