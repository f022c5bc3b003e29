/*
 * plain_files.c - a library for LD_PRELOAD that gives the folder PLAIN_FILES the limits of exFAT.
 *
 * It has no FIFOs, sockets or links, and nobody can change a mode or an owner there.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

/* A relative path counts as the working directory. Sets errno. */
static bool
is_refused(const char *path)
{
	const char *folder = getenv("PLAIN_FILES");
	char here[PATH_MAX];

	if (path[0] != '/')
		path = getcwd(here, sizeof here);
	if (folder == NULL || path == NULL || strncmp(path, folder, strlen(folder)) != 0)
		return false;
	errno = EPERM;
	return true;
}

#define REFUSE(name, path, parameters, arguments)                                                            \
	int name parameters                                                                                      \
	{                                                                                                        \
		__typeof__(name) *real;                                                                              \
                                                                                                             \
		*(void **) &real = dlsym(RTLD_NEXT, #name);                                                          \
		return is_refused(path) ? -1 : real arguments;                                                       \
	}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library uses reserved names */
REFUSE(mkfifo, path, (const char *path, mode_t mode), (path, mode))
REFUSE(link, to, (const char *from, const char *to), (from, to))
REFUSE(symlink, to, (const char *from, const char *to), (from, to))
REFUSE(chmod, path, (const char *path, mode_t mode), (path, mode))
REFUSE(chown, path, (const char *path, uid_t user, gid_t group), (path, user, group))
REFUSE(bind, a.__sockaddr__->sa_family == AF_UNIX ? a.__sockaddr_un__->sun_path : "/",
	   (int fd, __CONST_SOCKADDR_ARG a, socklen_t len), (fd, a, len))
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
