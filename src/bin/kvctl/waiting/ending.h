/*
 * ending.h - signals for the commands that finish their work at the first signal, and give up at the second.
 *
 * One request to stop often arrives as two SIGTERMs: timeout(1) signals the command, and then its process group. So a
 * SIGTERM within a second of the first is a *duplicate*, and does not count. A second Ctrl-C always counts.
 */
#ifndef ENDING_H
#define ENDING_H

#include <signal.h>
#include <stdbool.h>

/* For a signal handler, which calls it once for each signal. */
bool ending_is_duplicate(int signo);
/* The first such signal calls `handler`, and the second kills kvctl. Interrupted system calls are restarted. */
void ending_catch(int signo, void (*handler)(int), struct sigaction *before);

#endif
