/*
 * children.c - runs kvd and kvctl, and forwards signals to them. On Linux they end with this process.
 */
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "launcher.h"
#include "port/child.h"
#include "port/proc.h"

#define POLL_MS 60000
#define READY_TEXT " is ready" /* on kvd's standard output */

typedef struct Process {
	const char *name;
	pid_t pid; /* 0: it is not running */
	ChildEnd end;
} Process;

static const int caught[] = { SIGTERM, SIGINT, SIGQUIT, SIGHUP, SIGUSR1, SIGCHLD };
static const char *program_dir = ""; /* with its last slash */
static int signal_pipe[2], server_output[2];
static Process server, tool;
static bool is_ready, is_stopping;

void
children_find_programs(const char *argv0)
{
	char path[PATH_BYTES];

	if (realpath("/proc/self/exe", path) != NULL ||
		(strchr(argv0, '/') != NULL && realpath(argv0, path) != NULL))
		program_dir = text_of("%.*s", (int) (strrchr(path, '/') + 1 - path), path);
}

static void
on_signal(int signo)
{
	child_pipe_put(signal_pipe[1], (char) signo);
}

Status
children_catch_signals(void)
{
	KV_TRY(child_pipe(signal_pipe));
	KV_TRY(child_pipe(server_output));
	for (size_t i = 0; i < sizeof caught / sizeof *caught; i++)
		proc_signal(caught[i], on_signal);
	proc_signal(SIGPIPE, SIG_IGN);
	return ST_OK;
}

bool
children_were_stopped(void)
{
	return is_stopping;
}

/* In the child. Like Redis, it logs to standard output. A service manager hears only from the launcher. */
static _Noreturn void
become(const Words *command)
{
	char *const *argv = (char *const *) (uintptr_t) command->word;

	for (size_t i = 0; i < sizeof caught / sizeof *caught; i++)
		proc_signal(caught[i], SIG_DFL);
	child_unblock_signals();
	if (dup2(STDOUT_FILENO, STDERR_FILENO) >= 0 && dup2(server_output[1], STDOUT_FILENO) >= 0 &&
		unsetenv("NOTIFY_SOCKET") == 0 && setenv("KVCTL_LOG_PROGRESS", "1", 1) == 0) {
		execvp(text_of("%s%s", program_dir, argv[0]), argv);
		execvp(argv[0], argv);
	}
	perror(text_of(PROGRAM ": cannot run %s", argv[0]));
	child_exit(127);
}

static Status
start(Process *p, const Words *command)
{
	pid_t parent = child_self();

	if (is_stopping)
		return ST_SHUTTING_DOWN;
	*p = (Process){ .name = command->word[0] };
	KV_TRY(child_fork(&p->pid));
	if (p->pid == 0) {
		proc_never_outlive(parent);
		become(command);
	}
	return ST_OK;
}

static void
send_signal(const Process *p, int signo)
{
	if (p->pid != 0)
		child_signal(p->pid, signo);
}

/* Redis does not wait for its clients, and neither does kvd after INT. */
static void
forward(int signo)
{
	if (signo == SIGTERM || signo == SIGINT || signo == SIGQUIT) {
		is_stopping = true;
		send_signal(&tool, SIGKILL);
		send_signal(&server, signo == SIGQUIT ? SIGQUIT : SIGINT);
	} else if (signo != SIGCHLD && is_ready) {
		send_signal(&server, signo);
	}
}

/* Process 1 of a container also reaps the orphans of others. */
static void
await_event(void)
{
	const int fds[] = { signal_pipe[0], server_output[0] };
	bool readable[2];
	char got[2 * PATH_BYTES];
	ChildEnd end;
	int n;

	child_poll(fds, readable, 2, POLL_MS);
	while (child_pipe_get(signal_pipe[0], got, 1) > 0)
		forward(got[0]);
	while ((n = child_pipe_get(server_output[0], got, sizeof got - 1)) > 0) {
		got[n] = '\0';
		is_ready |= server.pid != 0 && strstr(got, READY_TEXT) != NULL;
	}
	while (child_reap(&end)) {
		if (end.pid == tool.pid) {
			tool = (Process){ .name = tool.name, .end = end };
		} else if (end.pid == server.pid) {
			server = (Process){ .name = server.name, .end = end };
			send_signal(&tool, SIGKILL); /* it would wait for the server */
		}
	}
}

static Status
await_end(const Process *p)
{
	while (p->pid != 0)
		await_event();
	if (p->end.signal != 0)
		return status_fail(ST_INTERNAL, "%s was ended by signal %d", p->name, p->end.signal);
	if (p->end.code != 0)
		return status_fail(ST_INTERNAL, "%s has failed with exit code %d; the log has the cause", p->name,
						   p->end.code);
	return ST_OK;
}

Status
children_check_system_calls(void)
{
	tool = (Process){ .name = "the check of system calls" };
	KV_TRY(child_fork(&tool.pid));
	if (tool.pid == 0) {
		proc_sched_batch();
		child_exit(0);
	}
	if (await_end(&tool) == ST_OK || tool.end.signal != SIGSYS)
		return ST_OK;
	return status_fail(ST_USAGE,
					   "a filter kills processes that call sched_setscheduler, as kvd does under load. "
					   "Add SystemCallFilter=sched_setscheduler to the systemd unit");
}

Status
children_run(const Words *command)
{
	KV_TRY(start(&tool, command));
	return await_end(&tool);
}

Status
server_start(const char *store, const Words *settings)
{
	Words command = { { "kvd", "-D", store }, 3 };

	words_set(&command, "redis_only", "on");
	words_set(&command, "unix_socket", PRIVATE_SOCKET);
	for (int i = 0; i < settings->n; i++)
		words_add(&command, settings->word[i]);
	is_ready = false;
	KV_TRY(start(&server, &command));
	while (server.pid != 0 && (!is_ready || is_stopping))
		await_event();
	if (is_ready && !is_stopping)
		return ST_OK;
	KV_TRY(await_end(&server));
	return status_fail(ST_SHUTTING_DOWN, "kvd was stopped before it was ready");
}

Status
server_wait(void)
{
	return await_end(&server);
}

Status
server_stop(Status so_far)
{
	const char *cause = text_of("%s", status_detail());
	Status st;

	send_signal(&server, SIGINT);
	st = await_end(&server);
	return so_far == ST_OK ? st : status_fail(so_far, "%s", cause);
}
