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

/* Does a client mean a socket by this host? */
static inline bool
net_unix_is_path(const char *host)
{
	return host[0] == '/' || (host[0] == '.' && host[1] == '/');
}

/*
 * A listening, non-blocking socket. It replaces a socket at which nobody listens, and no other file. group -1: the
 * usual one. BAD_SETTING.
 */
KV_CHECK Status net_unix_listen(const char *path, mode_t mode, gid_t group, int backlog, int *fd);
/* Is this file a socket? A link to one is not, since /dev/stdin can be such a link. */
bool net_unix_is_socket(const char *path);
/* A connected, non-blocking socket. CANNOT_CONNECT. */
KV_CHECK Status net_unix_connect(const char *path, int *fd);
/* Was this connection accepted at such a socket? Then `out` gets its path, unless size is 0. Async-signal-safe. */
bool net_unix_accepted(int fd, char *out, size_t size);

#endif
