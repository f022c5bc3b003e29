/*
 * failing_fork.c - a library for LD_PRELOAD that makes fork() fail as it does at a limit on processes.
 *
 * While the file named by FORKS_LEFT exists, its size is the number of forks that still succeed.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* Other programs that this one runs are not limited. */
__attribute__((constructor)) static void
stay_in_this_program(void)
{
	(void) unsetenv("LD_PRELOAD");
}

pid_t
fork(void)
{
	const char *path = getenv("FORKS_LEFT");
	pid_t (*real_fork)(void);
	struct stat st;

	if (path != NULL && stat(path, &st) == 0 && (st.st_size == 0 || truncate(path, st.st_size - 1) != 0)) {
		errno = EAGAIN;
		return -1;
	}
	*(void **) &real_fork = dlsym(RTLD_NEXT, "fork");
	return real_fork();
}
