/*
 * program.c - runs another program and collects what it prints.
 *
 * Backups reach remote storage by running rclone. No shell is involved, so arguments need no quoting. Input and output
 * are unlinked temporary files, because a pipe would block the program when nobody reads it (port/program.h).
 *
 * For programs that are no server.
 */
#include "port/program.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "port/child.h"
#include "port/fs.h"
#include "port/proc.h"

#define PIECE 65536

const char *
program_temp_dir(void)
{
	const char *dir = getenv("TMPDIR");

	if (dir != NULL && dir[0] != '\0')
		return dir;
	return access("/var/tmp", W_OK) == 0 ? "/var/tmp" : "/tmp";
}

Status
program_make_temp_dir(char *path)
{
	return mkdtemp(path) != NULL ? ST_OK : status_fail_errno(ST_IO_ERROR, "cannot make \"%s\"", path);
}

static Status
open_nameless(const char *temp, int *fd)
{
	char path[FS_PATH_MAX];

	snprintf(path, sizeof path, "%.480s/kvd-XXXXXX", temp);
	*fd = mkstemp(path);
	if (*fd < 0 || unlink(path) != 0 || fcntl(*fd, F_SETFD, FD_CLOEXEC) != 0)
		return status_fail_errno(ST_IO_ERROR, "cannot make a temporary file in \"%s\"", temp);
	return ST_OK;
}

/* Closes *fd unless it is -1. A failure is ignored, because nothing that matters was written through it. */
static void
close_if_open(int *fd)
{
	if (*fd >= 0)
		(void) close(*fd);
	*fd = -1;
}

static bool
set_variables(Slice variables)
{
	for (size_t at = 0; at < variables.len;) {
		const char *name = (const char *) variables.data + at, *value = name + strlen(name) + 1;

		if (setenv(name, value, 1) != 0)
			return false;
		at += strlen(name) + strlen(value) + 2;
	}
	return true;
}

/* Executes the program in the forked child. If that fails, it writes errno to the pipe `report` and exits. */
static _Noreturn void
become(const Program *p, const char *const *argv, const char *dir, Slice variables, int in, int report)
{
	int err;

	child_unblock_signals();
	/* The files that the program creates may contain keys and values. */
	child_private_umask();
	if (set_variables(variables) && dup2(in, STDIN_FILENO) >= 0 && dup2(p->out, STDOUT_FILENO) >= 0 &&
		dup2(p->err, STDERR_FILENO) >= 0) {
		/* A failure is ignored: only relative names need the directory, and the program reports those. */
		(void) !chdir(dir);
		execvp(argv[0], (char *const *) (uintptr_t) argv);
	}
	err = errno;
	(void) !write(report, &err, sizeof err);
	child_exit(127);
}

static Status
launch(Program *p, const char *const *argv, const char *dir, Slice variables, int in)
{
	pid_t parent = child_self();
	int report[2], err = 0;
	Status st;

	if (pipe(report) != 0)
		return status_fail_errno(ST_IO_ERROR, "cannot make a pipe");
	/* fcntl() cannot fail on a new descriptor. */
	(void) fcntl(report[0], F_SETFD, FD_CLOEXEC);
	(void) fcntl(report[1], F_SETFD, FD_CLOEXEC);
	st = child_fork(&p->pid);
	if (st == ST_OK && p->pid == 0) {
		proc_never_outlive(parent);
		become(p, argv, dir, variables, in, report[1]);
	}
	close_if_open(&report[1]);
	while (read(report[0], &err, sizeof err) < 0 && errno == EINTR)
		;
	close_if_open(&report[0]);
	if (st != ST_OK || err == 0)
		return st;
	errno = err;
	return status_fail_errno(err == ENOENT ? ST_NOT_FOUND : ST_IO_ERROR, "cannot run %s", argv[0]);
}

Status
program_start(Program *p, const char *const *argv, const char *dir, const char *temp, Slice variables,
			  Slice input)
{
	int in = -1;
	Status st = open_nameless(temp, &in);

	*p = (Program){ .out = -1, .err = -1 };
	if (st == ST_OK && input.len > 0)
		st = fs_pwrite(in, input.data, input.len, 0);
	if (st == ST_OK)
		st = open_nameless(temp, &p->out);
	if (st == ST_OK)
		st = open_nameless(temp, &p->err);
	if (st == ST_OK)
		st = launch(p, argv, dir, variables, in);
	close_if_open(&in);
	if (st != ST_OK) {
		program_kill(p);
		close_if_open(&p->out);
		close_if_open(&p->err);
	}
	return st;
}

static Status
collect(int fd, Buf *into)
{
	size_t got = PIECE;

	for (uint64_t at = 0; got == PIECE; at += got) {
		KV_TRY(buf_reserve(into, PIECE));
		KV_TRY(fs_pread(fd, into->data + into->len, PIECE, at, &got));
		into->len += got;
	}
	return ST_OK;
}

Status
program_errors(const Program *p, Buf *err)
{
	return collect(p->err, err);
}

static Status
reap(Program *p, int *code)
{
	int end = 0;
	pid_t pid;

	while ((pid = waitpid(p->pid, &end, 0)) < 0 && errno == EINTR)
		;
	p->pid = 0;
	*code = WIFEXITED(end) ? WEXITSTATUS(end) : -WTERMSIG(end);
	return pid > 0 ? ST_OK : status_fail_errno(ST_IO_ERROR, "cannot learn how a program has ended");
}

bool
program_has_ended(const Program *p)
{
	siginfo_t end;

	memset(&end, 0, sizeof end);
	return waitid(P_PID, (id_t) p->pid, &end, WEXITED | WNOHANG | WNOWAIT) != 0 || end.si_pid != 0;
}

Status
program_wait(Program *p, Buf *out, Buf *err, int *code)
{
	Status st = reap(p, code);

	if (st == ST_OK)
		st = collect(p->out, out);
	if (st == ST_OK)
		st = collect(p->err, err);
	close_if_open(&p->out);
	close_if_open(&p->err);
	return st;
}

void
program_kill(Program *p)
{
	if (p->pid == 0)
		return;
	child_signal(p->pid, SIGKILL);
	while (waitpid(p->pid, NULL, 0) < 0 && errno == EINTR)
		;
	p->pid = 0;
	close_if_open(&p->out);
	close_if_open(&p->err);
}

void
program_sync_disks(void)
{
	sync();
}
