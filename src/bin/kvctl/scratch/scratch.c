/*
 * scratch.c - starts and stops a temporary kvd for kvctl.
 *
 * Reading keys from a backup, or trying Redis' requests on kvd, takes a server that is not the real one. So kvctl
 * starts a temporary one, here called the *copy* (scratch.h).
 *
 * The copy listens only on the loopback, at a free port, and dies with kvctl where the system supports that. KVD_
 * variables in the environment are meant for the real server, so they are hidden from the copy and from its client,
 * except those that limit the use of this machine's resources.
 */
#include "scratch.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "port/proc.h"

#define TEXT_MAX 65536
#define MORE_MAX 8

extern char **environ; /* NOLINT(readability-redundant-declaration): POSIX has it in no header */

/*
 * Returns true if this environment variable is hidden from the temporary server. Those that limit its memory and disk
 * are kept. HOME is kept only if with_home is set.
 */
static bool
is_hidden(const char *variable, bool with_home)
{
	static const char *const kept[] = {
		"KVD_BLOCK_CACHE_SIZE=", "KVD_MEMTABLE_SIZE=",   "KVD_MEMTABLE_COUNT=",
		"KVD_WAL_BUFFERS=",      "KVD_METADATA_SIZE=",   "KVD_HUGE_PAGES=",
		"KVD_DISK_RESERVE=",     "KVD_MAX_CONNECTIONS=", "KVD_TEST_SYNC_DELAY="
	};
	static const char *const hidden[] = { "KVD_", "NOTIFY_SOCKET=" };
	bool is = !with_home && strncmp(variable, "HOME=", 5) == 0;

	for (size_t i = 0; i < sizeof hidden / sizeof *hidden; i++)
		is = is || strncmp(variable, hidden[i], strlen(hidden[i])) == 0;
	for (size_t i = 0; i < sizeof kept / sizeof *kept; i++)
		is = is && strncmp(variable, kept[i], strlen(kept[i])) != 0;
	return is;
}

/*
 * Returns the environment without the hidden variables, for free(), or NULL if memory is short. with_home keeps
 * HOME, which has the file of passwords but also the configuration of rclone.
 */
static char **
private_environment(bool with_home)
{
	size_t n = 0, kept = 0;
	char **list;

	while (environ[n] != NULL)
		n++;
	list = (char **) calloc(n + 1, sizeof *list);
	for (size_t i = 0; list != NULL && i < n; i++)
		if (!is_hidden(environ[i], with_home))
			list[kept++] = environ[i];
	return list;
}

/* Executes the program in a process group of its own, so that Ctrl-C reaches only kvctl, which then cleans up. */
static _Noreturn void
become(const char *kvd, const char *const *argv, pid_t parent, bool with_home)
{
	char **list = private_environment(with_home);

	proc_never_outlive(parent);
	(void) setpgid(0, 0);
	/* Ignore SIGTTOU, because the child writes its failures to the terminal. */
	(void) signal(SIGTTOU, SIG_IGN);
	if (list != NULL)
		environ = list;
	execvp(kvd, (char *const *) (uintptr_t) argv);
	fprintf(stderr, "kvctl: cannot run %s: %s\n", kvd, strerror(errno));
	_exit(127);
}

static int
cannot_run(Ctl *ctl, const char *kvd)
{
	(void) status_fail_errno(ST_IO_ERROR, "cannot run %s", kvd);
	return ctl_fail_hint(ctl, KV_USAGE, "");
}

int
scratch_run(Ctl *ctl, const char *const *argv, int fd, Buf *said)
{
	const char *kvd = argv[0];
	char piece[4096];
	int fds[2], status = 0;
	ssize_t n;
	pid_t parent = getpid(), pid;

	if (pipe(fds) != 0)
		return cannot_run(ctl, kvd);
	(void) fflush(NULL);
	pid = fork();
	if (pid < 0) {
		status = cannot_run(ctl, kvd);
		(void) close(fds[0]);
		(void) close(fds[1]);
		return status;
	}
	if (pid == 0) {
		(void) dup2(fds[1], fd);
		(void) close(fds[0]);
		(void) close(fds[1]);
		become(kvd, argv, parent, true);
	}
	(void) close(fds[1]);
	while (!ctl_interrupted && ((n = read(fds[0], piece, sizeof piece)) > 0 || (n < 0 && errno == EINTR)))
		if (n > 0 && said->len < TEXT_MAX && buf_append(said, piece, (size_t) n) != ST_OK)
			break;
	(void) close(fds[0]);
	if (ctl_interrupted) {
		(void) kill(-pid, SIGKILL);
		/* Also kill the child itself, because it may not have its process group yet. */
		(void) kill(pid, SIGKILL);
	}
	while (waitpid(pid, &status, 0) < 0 && errno == EINTR)
		;
	return WIFEXITED(status) && WEXITSTATUS(status) == 0 && buf_append(said, "", 1) == ST_OK ? EXIT_DONE
																							 : EXIT_USAGE;
}

int
scratch_restore(Ctl *ctl, const char *root, const char *dir, const char *const *more, Buf *said)
{
	char kvd[CTL_PATH_MAX];
	const char *argv[MORE_MAX + 6] = { kvd, "-D", dir, "--restore", root };

	kvd_path(ctl, kvd, sizeof kvd);
	for (int i = 0; i < MORE_MAX && more[i] != NULL; i++)
		argv[5 + i] = more[i];
	return scratch_run(ctl, argv, STDOUT_FILENO, said);
}

/* ---- as a server */

static bool
is_ready(const char *dir, PidFile *p)
{
	return pidfile_read(dir, p) == ST_OK && strcmp(p->state, "ready") == 0 && p->port > 0;
}

/*
 * Connects to the temporary server, or returns NULL after a message. That server has the users of the backup, so kvctl
 * logs in with the admin key in its directory.
 */
static kv_client *
connect_to(Ctl *ctl, const char *dir, const PidFile *p)
{
	char uri[80], **own = environ, **list = private_environment(false);
	kv_client *c = NULL;
	int code;

	snprintf(uri, sizeof uri, "kv://127.0.0.1:%d/?timeout=60s&sslmode=disable", p->port);
	environ = list != NULL ? list : own;
	code = kv_open(&c, uri, "kvctl");
	if (code == KV_OK)
		code = ctl_key_login(dir, c);
	if (code == KV_OK)
		code = kv_reconnect(c);
	environ = own;
	free((void *) list);
	if (code == KV_OK)
		return c;
	(void) ctl_fail(ctl, code);
	kv_close(c);
	return NULL;
}

kv_client *
scratch_start(Ctl *ctl, const char *dir, pid_t *pid)
{
	struct timespec nap = { 0, 20000000 };
	pid_t parent = getpid();
	char kvd[CTL_PATH_MAX];
	PidFile p;

	kvd_path(ctl, kvd, sizeof kvd);
	fflush(NULL);
	*pid = fork();
	if (*pid < 0) {
		*pid = 0;
		(void) cannot_run(ctl, kvd);
		return NULL;
	}
	if (*pid == 0) {
		const char *argv[] = { kvd,
							   "-D",
							   dir,
							   "-c",
							   "port=0",
							   "-c",
							   "listen_addresses=127.0.0.1",
							   "-c",
							   "peer_port=0",
							   "-c",
							   "log_level=warning",
							   NULL };

		/* Hide the server's standard output, which announces its port. Failures go to standard error. */
		(void) dup2(open("/dev/null", O_WRONLY), STDOUT_FILENO);
		become(kvd, argv, parent, false);
	}
	while (*pid > 0 && !ctl_interrupted) {
		if (waitpid(*pid, NULL, WNOHANG) == *pid)
			*pid = 0;
		else if (is_ready(dir, &p))
			return connect_to(ctl, dir, &p);
		nanosleep(&nap, NULL);
	}
	(void) status_fail(ST_STARTING, "the temporary copy in \"%s\" did not start", dir);
	if (!ctl_interrupted)
		(void) ctl_fail_hint(ctl, KV_USAGE, "if that is no local disk, name one with --work-dir DIR");
	return NULL;
}

void
scratch_stop(pid_t pid)
{
	if (pid <= 0)
		return;
	(void) kill(pid, SIGINT);
	while (waitpid(pid, NULL, 0) < 0 && errno == EINTR)
		;
}
