/*
 * childsig.c - a child's signal handlers, death pipe (rule P4) and report pipe.
 *
 * Every child of the postmaster. No locks. Handlers only set flags and wake the own slot.
 */
#include "common/process_local.h"
#include "ipc/childsig.h"

#include "ipc/procslot.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/log_file.h"
#include "port/proc.h"

#define EXIT_QUIT 2 /* told to go at once */
#define DEATH_LOOK_NS UINT64_C(100000000)

volatile sig_atomic_t child_stop;
volatile sig_atomic_t child_retire;
volatile sig_atomic_t child_reload;
volatile sig_atomic_t child_quit;
static CLIENT_STATE void (*volatile before_quit)(void);
static CLIENT_STATE pid_t postmaster;
static CLIENT_STATE int stopped_by;
static CLIENT_STATE int death_pipe = -1;
static CLIENT_STATE uint64_t death_look_ns; /* The death pipe is not read again before this time. */
static CLIENT_STATE int report_pipe = -1;

static void
on_signal(int signo)
{
	if (signo == SIGQUIT && before_quit == NULL)
		child_exit(EXIT_QUIT);
	if (signo == SIGQUIT)
		child_quit = 1;
	else if (signo == stopped_by)
		child_stop = 1;
	else if (signo == CHILDSIG_RETIRE_BACKEND)
		child_retire = 1;
	if (signo == SIGHUP)
		child_reload = 1;
	if (my_slot_no >= 0)
		procslot_wake(my_slot_no);
}

static void
on_poke(int signo)
{
	log_file_on_signal(signo);
	on_signal(signo);
}

void
childsig_setup(int death_fd, int report_fd, int stop_signal)
{
	postmaster = child_parent();
	death_pipe = death_fd;
	death_look_ns = 0;
	report_pipe = report_fd;
	child_stop = 0;
	child_retire = 0;
	child_reload = 0;
	stopped_by = stop_signal;
	proc_signal(SIGTERM, stop_signal == SIGTERM ? on_signal : SIG_IGN);
	proc_signal(SIGUSR2, on_signal);
	proc_signal(SIGHUP, on_signal);
	proc_signal(SIGQUIT, on_signal);
	proc_signal(SIGUSR1, on_poke);
	proc_signal(SIGINT, SIG_IGN);
	proc_signal(SIGPIPE, SIG_IGN);
	proc_signal(SIGCHLD, SIG_DFL);
}

bool
child_watches_postmaster(void)
{
	return death_pipe >= 0;
}

void
child_before_quit(void (*last_step)(void))
{
	before_quit = last_step;
	child_end_if_quit();
}

void
child_quit_now(void)
{
	void (*last_step)(void) = before_quit;

	before_quit = NULL; /* a wait inside the last step ends the process */
	if (last_step != NULL)
		last_step();
	child_exit(EXIT_QUIT);
}

void
child_end_if_orphaned(void)
{
	uint64_t now;
	char c;

	child_end_if_quit();
	if (death_pipe < 0 || (now = clock_mono_ns()) < death_look_ns)
		return;
	death_look_ns = now + DEATH_LOOK_NS;
	if (child_pipe_get(death_pipe, &c, 1) < 0)
		child_exit(EXIT_QUIT);
}

static void
signal_postmaster(int signo)
{
	/* An orphan has another parent: process 1 of the machine. In a container the postmaster itself may be process 1. */
	if (postmaster > 0 && child_parent() == postmaster)
		child_signal(postmaster, signo);
}

void
child_ask_reload(void)
{
	signal_postmaster(SIGHUP);
}

void
child_ask_stop(void)
{
	signal_postmaster(SIGINT);
}

void
child_report(char what)
{
	if (report_pipe >= 0)
		child_pipe_put(report_pipe, what);
}
