/*
 * keeper.c - a process that cleans up after its owner, also after kill -9.
 *
 * A killed program cannot remove its temporary files or its lock, but the kernel closes its sockets. So it forks a
 * *keeper* to do that, which ignores the signals that stop the owner (port/keeper.h).
 *
 * For programs that are no server. The keeper waits for the end of a socket whose other side the owner holds.
 */
#define _GNU_SOURCE
#include "port/keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/syscall.h>
#endif

#include "common/crc32c.h"
#include "port/child.h"
#include "port/proc.h"

#define LINE 3 /* The watchdog moves its end of the socket to this descriptor. */

/*
 * Closes all descriptors but `line`. Otherwise the owner's connections and pipes would stay open as long as the
 * watchdog lives.
 */
static void
keep_only(int line)
{
	int null = open("/dev/null", O_RDWR);
	long most = sysconf(_SC_OPEN_MAX);

	for (int fd = 0; null >= 0 && fd < LINE; fd++)
		/* dup2() cannot fail, because both descriptors are open. */
		(void) dup2(null, fd);
	(void) dup2(line, LINE);
#ifdef SYS_close_range
	if (syscall(SYS_close_range, LINE + 1, ~0U, 0) == 0)
		return;
#endif
	for (int fd = LINE + 1; fd < most; fd++)
		(void) close(fd);
}

static _Noreturn void
keep(int line, const KeeperWork *work)
{
	struct pollfd owner = { .fd = LINE, .events = POLLIN };
	int ready;

	/* setsid() cannot fail, because a new child leads no process group. */
	(void) setsid();
	proc_signal(SIGINT, SIG_IGN);
	/* A service manager sends SIGTERM to all processes at once. */
	proc_signal(SIGTERM, SIG_IGN);
	proc_signal(SIGHUP, SIG_IGN);
	child_unblock_signals();
	keep_only(line);
	while ((ready = poll(&owner, 1, work->renew != NULL ? work->every_ms : -1)) <= 0)
		if (ready == 0 && work->renew != NULL)
			work->renew(work->arg);
	work->clean_up(work->arg);
	child_exit(0);
}

Status
keeper_start(Keeper *k, const KeeperWork *work)
{
	int line[2];
	Status st;

	if (socketpair(AF_UNIX, SOCK_STREAM, 0, line) != 0)
		return status_fail_errno(ST_IO_ERROR, "cannot make a pair of sockets");
	/* fcntl() cannot fail on a new descriptor. */
	(void) fcntl(line[0], F_SETFD, FD_CLOEXEC);
	st = child_fork(&k->pid);
	if (st == ST_OK && k->pid == 0)
		keep(line[1], work);
	(void) close(line[1]);
	k->line = line[0];
	if (st != ST_OK)
		(void) close(line[0]);
	return st;
}

void
keeper_end(Keeper *k)
{
	if (k->pid == 0)
		return;
	/* close() alone would not be noticed, because children may have the descriptor, too. */
	(void) shutdown(k->line, SHUT_RDWR);
	(void) close(k->line);
	while (waitpid(k->pid, NULL, 0) < 0 && errno == EINTR)
		;
	k->pid = 0;
}

void
keeper_host(char *out, size_t size)
{
	memset(out, 0, size);
	if (gethostname(out, size - 1) != 0 && out[0] == '\0')
		snprintf(out, size, "an unknown host");
}

/* Containers may share a host name, so on Linux the boot id and the pid namespace are hashed, too. */
uint32_t
keeper_machine(void)
{
	char host[256], boot[64];
	int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
	ssize_t n = fd >= 0 ? read(fd, boot, sizeof boot) : 0;
	struct stat space;
	uint32_t sum;

	if (fd >= 0)
		(void) close(fd);
	keeper_host(host, sizeof host);
	sum = crc32c(0, host, strlen(host));
	if (n > 0)
		sum = crc32c(sum, boot, (size_t) n);
	return stat("/proc/self/ns/pid", &space) == 0 ? crc32c(sum, &space.st_ino, sizeof space.st_ino) : sum;
}

bool
keeper_owner_is_gone(pid_t owner)
{
	return owner > 0 && kill(owner, 0) != 0 && errno == ESRCH;
}
