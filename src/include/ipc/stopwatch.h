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
	SPENT_CPU,        /* all that is no wait, and so also the time without a free processor */
	SPENT_DISK,       /* reads of files, and pauses that let compaction catch up */
	SPENT_SYNC,       /* until the log is on the disks of a majority */
	SPENT_CONFLICTS,  /* attempts that had to be repeated, and waits for other transactions */
	SPENT_OTHER,      /* any other wait, mostly for another node */
	SPENT_ON_PURPOSE, /* waits that are the client's own doing. They do not count */
	SPENT_KINDS
} SpentKind;

typedef struct Lap {
	uint64_t ticks[SPENT_KINDS];
} Lap;

typedef struct Stopwatch {
	uint64_t began;
	uint64_t waits_of; /* `waits` counts only if this equals `began`, so a restart is one store */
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
/* All of the lap so far was in vain, because of a conflict. */
void stopwatch_conflict(void);
/* End the lap, and begin the next. */
Lap stopwatch_lap(void);

/* Without SPENT_ON_PURPOSE. */
uint64_t lap_total(const Lap *lap);
void lap_add(Lap *sum, const Lap *more);
/* The time of this kind counts as another from now on. */
void lap_move(Lap *lap, SpentKind from, SpentKind to);
/* The same as stopwatch_conflict(). */
void lap_conflict(Lap *lap);

/* Postmaster, before fork: find the length of a tick. It takes a millisecond. */
void ticks_calibrate(void);
uint64_t ticks_to_us(uint64_t ticks);
uint64_t ticks_of_us(uint64_t us);

#endif
