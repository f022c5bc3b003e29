/*
 * childsig.h - signals as a child process sees them, and whether its postmaster still lives.
 *
 * childsig_setup() is called for every child before its main function:
 *   SIGTERM  backends: finish and go: child_stop. Others ignore it: whoever shuts a machine or a service down sends it
 *            to all processes at once, and they still have work to do for those who are leaving.
 *   SIGUSR2  the others: finish and go: child_stop. From the postmaster only. Backends: take no more clients, go when
 *            the one that is served has left: child_retire.
 *   SIGHUP   re-read settings: child_reload
 *   SIGQUIT  _exit(2) at once, or after the step that child_before_quit() has named: child_quit
 *   SIGUSR1  open the log file again; else nothing but an interruption of a sleep
 *   SIGURG   backends: ends a wait for the client (procslot_ask_interrupt()). Ignored elsewhere
 *   SIGINT, SIGPIPE ignored (a ^C at a terminal is the postmaster's to handle)
 * The handlers wake the process's own slot, so procslot_prepare_sleep(), look at the flags, procslot_sleep() loses
 * nothing. Someone who blocks elsewhere (recv) gets EINTR, or, if the signal came a moment before, the
 * next one: the postmaster repeats the signal until the child is gone.
 */
#ifndef IPC_CHILDSIG_H
#define IPC_CHILDSIG_H

#include <signal.h>
#include <stdbool.h>

#define CHILDSIG_STOP_BACKEND SIGTERM
#define CHILDSIG_STOP_WORKER SIGUSR2
#define CHILDSIG_RETIRE_BACKEND SIGUSR2
#define CHILDSIG_INTERRUPT SIGURG

extern volatile sig_atomic_t child_stop;
extern volatile sig_atomic_t child_retire;
extern volatile sig_atomic_t child_reload; /* set by the handler, cleared by whoever reloads */

extern volatile sig_atomic_t child_quit;

/*
 * Makes SIGQUIT only set child_quit. The process then calls last_step() and ends in its next child_end_if_quit(), and
 * the postmaster kills it if that takes a second. Shared memory may be damaged by then, so last_step() must not rely on
 * it. With NULL, SIGQUIT ends the process at once again, as does a SIGQUIT that has come before.
 */
void child_before_quit(void (*last_step)(void));
_Noreturn void child_quit_now(void);

static inline void
child_end_if_quit(void)
{
	if (child_quit)
		child_quit_now();
}

/* death_fd: read end of the pipe whose write end only the postmaster has; -1 if the system kills this process with it.
 * report_fd: see child_report(), -1 none. stop_signal: one of CHILDSIG_STOP_*. */
void childsig_setup(int death_fd, int report_fd, int stop_signal);
/*
 * End this process if the postmaster is gone (rule P4). Every loop that waits or serves without a bound calls it;
 * procslot_sleep() does so for its callers. It reads the death pipe at most ten times a second, and includes
 * child_end_if_quit().
 */
void child_end_if_orphaned(void);
/* True if the system does not kill this process with the postmaster. Then no wait may last longer than a second. */
bool child_watches_postmaster(void);
/* All processes shall read the settings again, as if an operator had asked the postmaster. */
void child_ask_reload(void);
/* Has the postmaster disconnect the clients and stop. */
void child_ask_stop(void);

/* Tell the postmaster how far the start or the stop is. Dropped in processes that have no report pipe. */
#define REPORT_MANIFEST_OPEN 'm' /* replay process: the compaction worker may start */
#define REPORT_REPLAYED 'r'      /* replay process: WAL writer and consensus worker may start */
#define REPORT_READY 'g'         /* consensus worker: the gate is open */
#define REPORT_HANDED_OVER 'h'   /* consensus worker of a stopping node: another node leads, or none can */
#define REPORT_FEW_WAIT 'b'      /* backend, mover: few backends wait for the next clients */
#define REPORT_INTERRUPT 'k'     /* backend, compaction worker: backends are to get CHILDSIG_INTERRUPT */
#define REPORT_POOL_WISHED 'p'   /* backend: a connection waits for a pool backend that is not running */
#define REPORT_REAPER_WISHED 'c' /* backend: keys are to be counted. It only wakes the postmaster */
void child_report(char what);

#endif
