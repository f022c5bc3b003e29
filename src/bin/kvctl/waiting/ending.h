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

/*
 * Returns true if this is a SIGTERM within a second of the first, which does not count. A handler calls it once for
 * each signal.
 */
bool ending_is_duplicate(int signo);
/*
 * Installs a handler: the first signal `signo` calls `handler`, and the second kills kvctl. Interrupted system calls
 * are restarted. *before gets the old action.
 */
void ending_catch(int signo, void (*handler)(int), struct sigaction *before);

#endif
