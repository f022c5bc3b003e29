/*
 * stopwatch.h - where the time of a process goes. Each process has one stopwatch.
 *
 * The report of a slow request should name its cause. Only waits are measured, in *ticks* of a cheap clock
 * (port/ticks.h), so a request that does not wait costs next to nothing.
 *
 * Code that waits says so with stopwatch_wait() and stopwatch_waited(). If waits nest, the outermost names the kind.
 * A *lap* is the time since the last restart: in a backend, that of one request (backend/slow.h).
 */
#ifndef IPC_STOPWATCH_H
#define IPC_STOPWATCH_H

#include "common/process_local.h"
#include "port/ticks.h"

typedef enum SpentKind {
	/* All time that is not a wait. This includes the time in which no processor was free. */
	SPENT_CPU,
	/* Reads of files, and pauses that let compaction catch up. */
	SPENT_DISK,
	/* Waits until the log is on the disks of a majority. */
	SPENT_SYNC,
	/* Attempts that had to be repeated, and waits for other transactions. */
	SPENT_CONFLICTS,
	/* Any other wait, mostly for another node. */
	SPENT_OTHER,
	/* Waits that the client itself has caused. They do not count in the total. */
	SPENT_ON_PURPOSE,
	SPENT_KINDS
} SpentKind;

typedef struct Lap {
	uint64_t ticks[SPENT_KINDS];
} Lap;

typedef struct Stopwatch {
	uint64_t began;
	/*
	 * The value of `began` to which `waits` belongs. If the two differ, `waits` is stale, so a restart takes one store.
	 */
	uint64_t waits_of;
	Lap waits;
	uint64_t wait_began;
	int depth;
} Stopwatch;
extern PROCESS_LOCAL Stopwatch stopwatch;

static inline void
stopwatch_restart(void)
{
	stopwatch.began = ticks_now();
}

static inline void
stopwatch_wait(void)
{
	if (stopwatch.depth++ == 0)
		stopwatch.wait_began = ticks_now();
}
void stopwatch_waited(SpentKind kind);
/* Counts all time of the current lap so far as SPENT_CONFLICTS, except for SPENT_ON_PURPOSE. */
void stopwatch_conflict(void);
/* Returns the times since the stopwatch was last restarted, and restarts it. */
Lap stopwatch_lap(void);

/* Returns the sum of a lap's ticks, without SPENT_ON_PURPOSE. */
uint64_t lap_total(const Lap *lap);
void lap_add(Lap *sum, const Lap *more);
/* Moves all of a lap's time of the kind `from` to the kind `to`. */
void lap_move(Lap *lap, SpentKind from, SpentKind to);
/* Moves all of a lap's time to SPENT_CONFLICTS, except for SPENT_ON_PURPOSE. */
void lap_conflict(Lap *lap);

/* Measures the length of a tick, which takes a millisecond. The postmaster calls this before it forks. */
void ticks_calibrate(void);
uint64_t ticks_to_us(uint64_t ticks);
uint64_t ticks_of_us(uint64_t us);

#endif
