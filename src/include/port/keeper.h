/*
 * keeper.h - a watchdog process that cleans up after its owner, however that exits.
 *
 * A program that is killed cannot remove its temporary files or its lock. So it forks a *keeper*, which waits for its
 * exit and then calls a function. Until then the keeper can renew something, such as that lock, at intervals.
 */
#ifndef PORT_KEEPER_H
#define PORT_KEEPER_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/status.h"

typedef struct Keeper {
	pid_t pid; /* 0: there is none */
	int line;
} Keeper;

typedef struct KeeperWork {
	void (*renew)(const void *arg); /* NULL: nothing is renewed */
	int every_ms;
	void (*clean_up)(const void *arg);
	const void *arg;
} KeeperWork;

/* The keeper has a copy of this process's memory, none of its descriptors, and a session of its own. */
KV_CHECK Status keeper_start(Keeper *k, const KeeperWork *work);
/* Returns when the keeper has cleaned up. Does nothing if there is none. */
void keeper_end(Keeper *k);

/* Processes that get the same number can see each other's ids. */
uint32_t keeper_machine(void);
/* The name of this machine, for people. */
void keeper_host(char *out, size_t size);
bool keeper_owner_is_gone(pid_t owner);

#endif
