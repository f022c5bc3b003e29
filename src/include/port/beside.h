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
	pid_t pid;                    /* 0: nothing is under way */
	struct BesideOutcome *shared; /* NULL until it is used first */
} Beside;

/*
 * The child has a copy of this process's memory and its descriptors, runs work(arg) and ends; nothing but what work()
 * returns comes back. REQUIRES: nothing is under way.
 */
KV_CHECK Status beside_start(Beside *b, Status (*work)(void *arg), void *arg);
/* Would beside_wait() have to wait? */
bool beside_is_running(const Beside *b);
/* What the work returned, with its words. OK if nothing is under way. INTERNAL: the process was killed. */
KV_CHECK Status beside_wait(Beside *b);
/* Ends what is under way, and frees everything. */
void beside_end(Beside *b);

#endif
