/*
 * net_signal.c - sockets that raise a signal when they are ready, for a process that sleeps on something else.
 *
 * A process that waits for changes of keys sleeps until another process wakes it, and cannot poll() its client at the
 * same time. The signal tells it that the client has sent something or left. Without the signal, the caller has to
 * look at intervals.
 *
 * SIGIO is not part of POSIX, but Linux and the BSDs have it.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "common/process_local.h"
#include "port/net.h"
#include "port/proc.h"

#if defined(SIGIO) && defined(FIOASYNC)

bool
net_signal_ready(int fd, void (*handler)(int signo))
{
	static CLIENT_STATE void (*installed)(int signo);
	static CLIENT_STATE pid_t self;
	int on = handler != NULL;

	if (on && handler != installed) {
		proc_signal(SIGIO, handler);
		installed = handler;
		self = getpid();
	}
	return (!on || fcntl(fd, F_SETOWN, self) == 0) && ioctl(fd, FIOASYNC, &on) == 0;
}

#else

bool
net_signal_ready(int fd, void (*handler)(int signo))
{
	(void) fd;
	(void) handler;
	return false;
}

#endif
