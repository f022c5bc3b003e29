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
	/* The process id of the watchdog, or 0 if none runs. */
	pid_t pid;
	int line;
} Keeper;

typedef struct KeeperWork {
	/* The watchdog calls this every `every_ms` while its owner lives. It may be NULL. */
	void (*renew)(const void *arg);
	int every_ms;
	void (*clean_up)(const void *arg);
	const void *arg;
} KeeperWork;

/*
 * Forks a watchdog that calls work->clean_up when this process exits or calls keeper_end(). The watchdog has a copy of
 * this process's memory, none of its descriptors, and a session of its own.
 */
KV_CHECK Status keeper_start(Keeper *k, const KeeperWork *work);
/* Makes the watchdog clean up now, and waits until it has exited. It does nothing if none runs. */
void keeper_end(Keeper *k);

/*
 * Returns a hash of the host name, the boot and the pid namespace. Processes with the same hash can see each other's
 * process ids.
 */
uint32_t keeper_machine(void);
/* Writes this machine's host name to `out`, for messages. */
void keeper_host(char *out, size_t size);
bool keeper_owner_is_gone(pid_t owner);

#endif
