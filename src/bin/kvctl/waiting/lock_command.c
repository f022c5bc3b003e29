/*
 * lock_command.c - the command that runs under a lock, and the signals of lock and lease keep.
 *
 * The lock of kvctl lock lasts only as long as its *lease*, which expires unless it is renewed. If the lease is lost,
 * the command has to be stopped before another client gets the lock.
 *
 * A thread of libkv renews the lease, so the main thread never waits for the server while the command runs. Signals
 * reach it as bytes in a pipe.
 *
 * The command has a process group of its own, so that its children get the signals, too. It gets the terminal when it
 * asks for it. If it is suspended, kvctl stops as well, and lets it continue only if the lease still lasts.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "commands_lock.h"
#include "common/kv_assert.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/proc.h"

/* The time from SIGTERM to SIGKILL, in percent of the TTL. libkv counts the lease as lost at 85 % of the TTL. */
#define GRACE_PERCENT 15
#define LOOK_MS 100
/* How often kvctl checks whether the command's children have exited. */
#define GROUP_LOOK_MS 5
#define EXIT_CANNOT_RUN 126
#define EXIT_NO_COMMAND 127
#define EXIT_SIGNAL 128

/* The signals that kvctl catches while the command runs. All but SIGCHLD are forwarded to the command. */
static const int signals[] = {
	SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH, SIGTSTP, SIGCHLD
};
#define SIGNALS (sizeof signals / sizeof *signals)
/* The number of signals at the start of `signals` that end kvctl. Only they are caught before the command starts. */
#define ENDINGS 3

static struct sigaction before[SIGNALS];
static size_t installed;
static int events[2];
/* The client whose request a signal cancels. It is NULL while a command runs. */
static kv_client *volatile waiting;
static volatile sig_atomic_t ending;
/* Whether a signal has cancelled a request since lock_signals_guard_release(). */
static volatile sig_atomic_t has_cancelled;
/* Whether the command has been started, so that kvctl has an exit code to report. */
static bool has_started;
/* Why the lease was lost. The renewing thread writes this before it sets has_lost. */
static char lost_why[STATUS_DETAIL_MAX];
static _Atomic bool has_lost;

/* ---- signals */

static bool
is_ending(int signo)
{
	for (size_t i = 0; i < ENDINGS; i++)
		if (signals[i] == signo)
			return true;
	return false;
}

static void
on_signal(int signo)
{
	int saved_errno = errno;

	if (waiting != NULL && is_ending(signo)) {
		ending = signo;
		has_cancelled = 1;
		kv_cancel(waiting);
	}
	child_pipe_put(events[1], (char) signo);
	errno = saved_errno;
}

/* Catches the first `count` of `signals`. One that kvctl was told to ignore stays ignored, except for SIGCHLD. */
static void
install_handlers(size_t count)
{
	for (; installed < count; installed++) {
		int signo = signals[installed];

		if (sigaction(signo, NULL, &before[installed]) == 0 &&
			(before[installed].sa_handler != SIG_IGN || signo == SIGCHLD))
			proc_signal(signo, on_signal);
	}
}

static void
restore_handlers(void)
{
	for (; installed > 0; installed--)
		(void) sigaction(signals[installed - 1], &before[installed - 1], NULL);
}

Status
lock_signals_catch(kv_client *client)
{
	KV_TRY(child_pipe(events));
	ending = 0;
	has_lost = has_started = false;
	waiting = client;
	install_handlers(ENDINGS);
	return ST_OK;
}

bool
lock_signals_ended(void)
{
	return ending != 0;
}

void
lock_signals_guard_release(kv_client *client)
{
	has_cancelled = 0;
	waiting = client;
}

bool
lock_signals_cancelled_release(void)
{
	return has_cancelled != 0;
}

void
lock_signals_release(const Ctl *ctl)
{
	restore_handlers();
	waiting = NULL;
	(void) close(events[0]);
	(void) close(events[1]);
	/* The further lines of a script must not run. A command line ends anyway, with its command's exit code. */
	if (ending == SIGINT && ctl->shell)
		ctl_interrupted = 1;
	else if (ending != 0 && (ctl->shell || !has_started))
		(void) raise(ending);
}

/* ---- the lease */

/* The kv_lease_lost callback, which runs in the renewing thread and records the loss. */
static void
on_lost(uint64_t lease, void *arg)
{
	(void) lease;
	(void) arg;
	snprintf(lost_why, sizeof lost_why, "%s", kv_error());
	has_lost = true;
}

int
lock_keep_lease(Ctl *ctl, uint64_t lease)
{
	KV_DEBUG_ASSERT(installed > 0);
	return kv_lease_keep(ctl->client, lease, on_lost, NULL);
}

static Status
lease_is_lost(void)
{
	return status_fail(ST_LEASE_GONE, "%s", has_lost ? lost_why : "the lease could not be renewed in time");
}

/*
 * Returns the next signal, or 0 if none has come in time. After a timeout it reads admin.key again, because a server
 * that restarts writes a new one, which the renewals need.
 */
static int
next_signal(Ctl *ctl, int timeout_ms)
{
	bool ready;
	char signo;

	child_poll(events, &ready, 1, timeout_ms);
	if (child_pipe_get(events[0], &signo, 1) == 1)
		return signo;
	(void) ctl_renew_key(ctl);
	return 0;
}

int
lock_await_loss(Ctl *ctl)
{
	KV_DEBUG_ASSERT(installed > 0);
	while (!has_lost && ending == 0)
		(void) next_signal(ctl, LOOK_MS);
	return ending != 0 ? KV_OK : (int) lease_is_lost();
}

/* ---- the command */

typedef struct Job {
	Ctl *ctl;
	/* The id of the command's process, and of its process group. */
	pid_t pid;
	/* A descriptor of /dev/tty, or -1 if there is no terminal. */
	int terminal;
	bool has_terminal, suspended, ended;
	/* The command's status, as waitpid() gives it. */
	int status;
	uint64_t lease, grace_ns;
	/* The time until which the lease lasts, by the monotonic clock. */
	uint64_t lost_ns;
} Job;

static _Noreturn void
execute(char *const *command, pid_t parent)
{
	int error;

	(void) setpgid(0, 0);
	proc_never_outlive(parent);
	restore_handlers();
	child_unblock_signals();
	execvp(command[0], command);
	error = errno;
	terminal_printf(stderr, "kvctl: lock: cannot run %s: %s\n", command[0], strerror(error));
	child_exit(error == ENOENT ? EXIT_NO_COMMAND : EXIT_CANNOT_RUN);
}

/*
 * Makes the command's process group, or kvctl's, the terminal's foreground group. SIGTTOU is blocked, because it would
 * stop a process that does this from the background.
 */
static void
give_terminal(Job *job, bool to_command)
{
	sigset_t stop, mask;

	sigemptyset(&stop);
	sigaddset(&stop, SIGTTOU);
	(void) pthread_sigmask(SIG_BLOCK, &stop, &mask);
	job->has_terminal = tcsetpgrp(job->terminal, to_command ? job->pid : getpgrp()) == 0 && to_command;
	(void) pthread_sigmask(SIG_SETMASK, &mask, NULL);
}

/*
 * Stops kvctl because the command was suspended. If the command had the terminal, the rest of the shell's job is
 * stopped too.
 */
static void
suspend(Job *job, int signo)
{
	struct sigaction handler, stop = { .sa_handler = SIG_DFL };
	bool whole_job = job->has_terminal;

	if (job->has_terminal)
		give_terminal(job, false);
	(void) sigaction(signo, &stop, &handler);
	(void) kill(whole_job ? 0 : getpid(), signo);
	(void) sigaction(signo, &handler, NULL);
}

static void
reap(Job *job)
{
	int signo;

	if (waitpid(job->pid, &job->status, WNOHANG | WUNTRACED) != job->pid)
		return;
	job->ended = !WIFSTOPPED(job->status);
	signo = job->ended ? 0 : WSTOPSIG(job->status);
	job->suspended = signo == SIGTSTP || signo == SIGTTIN || signo == SIGTTOU;
	if (job->suspended && signo != SIGTSTP && job->terminal >= 0 && tcgetpgrp(job->terminal) == getpgrp())
		give_terminal(job, true);
	else if (job->suspended)
		suspend(job, signo);
}

/* Updates job->lost_ns. Returns false if the lease is lost or about to expire, so that the command has to end. */
static bool
lease_lasts(Job *job)
{
	uint64_t now = clock_mono_ns(), left_ms;

	if (kv_lease_left(job->ctl->client, job->lease, &left_ms) != KV_OK)
		return false;
	job->lost_ns = now + left_ms * MS_NS;
	return job->ended || left_ms * MS_NS > job->grace_ns;
}

static int
ms_until(uint64_t ns, int most)
{
	uint64_t now = clock_mono_ns(), ms = ns > now ? (ns - now) / MS_NS + 1 : 0;

	return ms < (uint64_t) most ? (int) ms : most;
}

/* Waits for the command to exit, and forwards signals to it. Returns false if the lease was lost first. */
static bool
supervise(Job *job)
{
	while (lease_lasts(job)) {
		int signo;

		if (job->ended)
			return true;
		if (job->suspended)
			(void) kill(-job->pid, SIGCONT);
		job->suspended = false;
		signo = next_signal(job->ctl, ms_until(job->lost_ns - job->grace_ns, LOOK_MS));
		if (signo != 0 && signo != SIGCHLD)
			(void) kill(-job->pid, signo);
		reap(job);
	}
	return false;
}

static void
end_group(Job *job)
{
	uint64_t kill_ns = clock_mono_ns() + job->grace_ns;

	if (job->lost_ns < kill_ns)
		kill_ns = job->lost_ns;
	if (clock_mono_ns() < kill_ns) {
		(void) kill(-job->pid, SIGTERM);
		(void) kill(-job->pid, SIGCONT);
	}
	while (clock_mono_ns() < kill_ns) {
		job->ended = job->ended || waitpid(job->pid, &job->status, WNOHANG) == job->pid;
		if (job->ended && kill(-job->pid, 0) != 0)
			return;
		clock_nap_us((uint32_t) ms_until(kill_ns, GROUP_LOOK_MS) * 1000);
	}
	(void) kill(-job->pid, SIGKILL);
	if (job->ended)
		return;
	/* Also kill the command itself, because it may have left its process group. */
	(void) kill(job->pid, SIGKILL);
	while (waitpid(job->pid, &job->status, 0) < 0 && errno == EINTR)
		;
}

int
lock_command_run(Ctl *ctl, char *const *command, uint64_t lease, uint64_t ttl_ms, bool *lost)
{
	Job job = { .ctl = ctl, .lease = lease, .grace_ns = ttl_ms * (MS_NS / 100 * GRACE_PERCENT) };
	pid_t parent = child_self();

	KV_DEBUG_ASSERT(installed > 0);
	waiting = NULL;
	install_handlers(SIGNALS);
	*lost = !lease_lasts(&job);
	if (*lost)
		return ctl_fail_hint(ctl, lease_is_lost(), "the command was not started");
	if (ending != 0)
		return EXIT_SIGNAL + ending;
	(void) fflush(NULL);
	input_translate_enter();
	if (child_fork(&job.pid) != ST_OK)
		return ctl_fail(ctl, ST_USAGE);
	if (job.pid == 0)
		execute(command, parent);
	has_started = true;
	/* The child sets its process group, too, because either process may run first. */
	(void) setpgid(job.pid, job.pid);
	job.terminal = open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY);
	*lost = !supervise(&job);
	if (*lost)
		end_group(&job);
	if (job.has_terminal)
		give_terminal(&job, false);
	if (job.terminal >= 0)
		(void) close(job.terminal);
	/* As in sh, a Ctrl-C that has killed the command also ends the script or the \watch that runs it. */
	if (!*lost && ctl->shell && WIFSIGNALED(job.status) && WTERMSIG(job.status) == SIGINT)
		ctl_interrupted = 1;
	if (!*lost)
		return WIFEXITED(job.status) ? WEXITSTATUS(job.status) : EXIT_SIGNAL + WTERMSIG(job.status);
	(void) ctl_fail_hint(ctl, lease_is_lost(),
						 "the lock is lost, and the command may not have finished its work");
	return EXIT_UNKNOWN;
}
