/*
 * watch_command.c - the command that watch runs for each event, and the signals that end a watch.
 *
 * kvctl watch lets a script react to changes of keys. The command gets the event in its environment, and the value,
 * which may be large or binary, on standard input. A signal is noted and raised again later, so that the watch can
 * first flush its output and save its position (commands_watch.h).
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "commands_watch.h"
#include "ending.h"

/* How often to check whether the command has exited, while its pipe is full. */
#define LOOK_MS 20

extern char **environ;

static const int endings[] = { SIGINT, SIGTERM, SIGHUP };
#define ENDINGS (sizeof endings / sizeof *endings)
static struct sigaction before[ENDINGS];
/* The number of the signal that has come, and the process id of the running command. Each is 0 if there is none. */
static volatile sig_atomic_t caught, running;

/* Records a signal, and forwards it to the command. SIGINT is not forwarded, because the terminal sends it to both. */
static void
on_ending(int signo)
{
	int saved_errno = errno;

	caught = signo;
	ctl_interrupted = 1;
	if (running != 0 && signo != SIGINT)
		(void) kill((pid_t) running, signo);
	errno = saved_errno;
}

void
watch_signals_catch(void)
{
	/* A restarted write keeps a line of output whole. The wait for the server is not restarted. */
	caught = 0;
	for (size_t i = 0; i < ENDINGS; i++)
		if (sigaction(endings[i], NULL, &before[i]) == 0 && before[i].sa_handler != SIG_IGN)
			ending_catch(endings[i], on_ending, NULL);
}

void
watch_signals_release(const Ctl *ctl)
{
	for (size_t i = 0; i < ENDINGS; i++)
		(void) sigaction(endings[i], &before[i], NULL);
	if (caught != 0 && (caught != SIGINT || !ctl->shell)) {
		(void) fflush(ctl->out.file);
		(void) raise(caught);
	}
}

static Status
set_escaped(const char *name, kv_bytes bytes)
{
	Buf text = { 0 };
	Status st = escape_tsv(&text, slice_kv(bytes));

	if (st == ST_OK)
		st = buf_append(&text, "", 1);
	if (st == ST_OK && setenv(name, (const char *) text.data, 1) != 0)
		st = status_fail_errno(ST_USAGE, "cannot set %s", name);
	buf_free(&text);
	return st;
}

static Status
set_environment(const char *event_name, const kv_event *e)
{
	char version[24];

	(void) snprintf(version, sizeof version, "%" PRIu64, e->version);
	KV_TRY(set_escaped("KVD_EVENT", kv_str(event_name)));
	KV_TRY(set_escaped("KVD_KEY", e->key));
	KV_TRY(set_escaped("KVD_END", e->end));
	KV_TRY(set_escaped("KVD_TYPE", kv_str(e->kind == KV_EVENT_PUT ? kv_type_name(e->type) : "")));
	return set_escaped("KVD_VERSION", kv_str(version));
}

static void
clear_environment(void)
{
	static const char *const names[] = { "KVD_EVENT", "KVD_KEY", "KVD_END", "KVD_TYPE", "KVD_VERSION" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		(void) unsetenv(names[i]);
}

static Status
start(char *const *command, const int pipe_ends[2], pid_t *pid)
{
	posix_spawn_file_actions_t actions;
	int error = posix_spawn_file_actions_init(&actions);

	if (error == 0) {
		error = posix_spawn_file_actions_adddup2(&actions, pipe_ends[0], STDIN_FILENO);
		for (int i = 0; i < 2 && error == 0; i++)
			error = posix_spawn_file_actions_addclose(&actions, pipe_ends[i]);
		if (error == 0)
			error = posix_spawnp(pid, command[0], &actions, NULL, command, environ);
		(void) posix_spawn_file_actions_destroy(&actions);
	}
	errno = error;
	return error == 0 ? ST_OK : status_fail_errno(ST_USAGE, "cannot run %s", command[0]);
}

static bool
has_ended(pid_t pid)
{
	siginfo_t info = { 0 };

	return waitid(P_PID, (id_t) pid, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid != 0;
}

/*
 * Writes the value to the command's standard input. The command need not read it, so this stops when the command has
 * exited, even if its children keep the pipe open.
 */
static void
write_value(int fd, pid_t pid, Slice value)
{
	void (*on_pipe)(int) = signal(SIGPIPE, SIG_IGN);
	size_t at = 0;

	(void) fcntl(fd, F_SETFL, O_NONBLOCK);
	while (at < value.len) {
		ssize_t n = write(fd, value.data + at, value.len - at);

		if (n >= 0)
			at += (size_t) n;
		else if ((errno != EAGAIN && errno != EINTR) || has_ended(pid))
			break;
		else
			(void) poll(&(struct pollfd){ .fd = fd, .events = POLLOUT }, 1, LOOK_MS);
	}
	(void) signal(SIGPIPE, on_pipe);
}

static Status
await_success(const char *name, pid_t pid, uint64_t version)
{
	int status;

	while (waitpid(pid, &status, 0) < 0)
		if (errno != EINTR)
			return status_fail_errno(ST_USAGE, "cannot wait for %s", name);
	if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
		return ST_OK;
	return status_fail(ST_USAGE, "%s failed with %s %d at the event of version %" PRIu64, name,
					   WIFEXITED(status) ? "exit code" : "signal",
					   WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status), version);
}

Status
watch_command_run(char *const *command, const char *event_name, const kv_event *e)
{
	int pipe_ends[2];
	pid_t pid = 0;
	Status st;

	if (pipe(pipe_ends) != 0)
		return status_fail_errno(ST_USAGE, "cannot make a pipe for %s", command[0]);
	st = set_environment(event_name, e);
	if (st == ST_OK)
		st = start(command, pipe_ends, &pid);
	clear_environment();
	running = st == ST_OK ? pid : 0;
	(void) close(pipe_ends[0]);
	if (st == ST_OK)
		write_value(pipe_ends[1], pid, slice_kv(e->value));
	(void) close(pipe_ends[1]);
	if (st == ST_OK)
		st = await_success(command[0], pid, e->version);
	running = 0;
	return st == ST_OK ? ST_OK : ST_USAGE;
}
