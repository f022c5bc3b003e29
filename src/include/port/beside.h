/*
 * beside.h - runs a function in a forked child while the caller continues, and later returns its Status.
 *
 * Backups and restores use it to work on several things at once without threads. An exit code cannot carry the text of
 * an error, so the result comes back in shared memory.
 */
#ifndef PORT_BESIDE_H
#define PORT_BESIDE_H

#include <stdbool.h>
#include <sys/types.h>

#include "common/status.h"

typedef struct Beside {
	/* The process id of the child, or 0 if no work is running. */
	pid_t pid;
	/* The shared memory in which the child leaves its result. It is NULL before the first beside_start(). */
	struct BesideOutcome *shared;
} Beside;

/*
 * Forks a child that runs work(arg) and exits. The child has a copy of this process's memory and descriptors, so only
 * the Status of work() and its detail come back. REQUIRES that `b` runs no other work.
 */
KV_CHECK Status beside_start(Beside *b, Status (*work)(void *arg), void *arg);
/* Returns whether the child is still running, so that beside_wait() would block. */
bool beside_is_running(const Beside *b);
/*
 * Waits for the child, and returns the Status of its work, with its detail. Returns OK if no work was started, and
 * INTERNAL if the child was killed.
 */
KV_CHECK Status beside_wait(Beside *b);
/* Kills the child if it still runs, and frees the shared memory. */
void beside_end(Beside *b);

#endif
