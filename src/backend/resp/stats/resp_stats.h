/*
 * resp_stats.h - how often each Redis command was sent and each error was answered, for INFO. Shared memory.
 *
 * Monitoring expects the numbers of the whole node, so all processes add to the same tables, with a *row* for each
 * command. Calls are counted exactly. Timing each would slow quick commands down, so most times come from a sample.
 */
#ifndef BACKEND_RESP_STATS_H
#define BACKEND_RESP_STATS_H

#include "common/bytes.h"

/* The postmaster calls these before it forks. The size is a multiple of 64 bytes. */
size_t resp_stats_shmem_size(void);
void resp_stats_shmem_init(void *mem);

/* Counts an error under its first word, for INFO errorstats. */
void resp_stats_count_error(Slice error);
void resp_stats_reset(void);
/* Appends the lines of the section errorstats of INFO. */
KV_CHECK Status resp_stats_put_errors(Buf *out);

/* ---- resp_command_stats.c */

/* These three are only for resp_stats.c. */
size_t resp_command_stats_shmem_size(void);
void resp_command_stats_shmem_init(void *mem);
void resp_command_stats_reset(void);

/*
 * Returns the index of the command's row of statistics, which is never 0. `name` must be the pointer in its
 * RespCommand.
 */
uint32_t resp_stats_row(const char *name);
/*
 * Counts calls of a command. Returns the number of calls that their time is to stand for as a sample. That is mostly 0,
 * which means that they need not be timed.
 */
uint32_t resp_stats_count(uint32_t row, uint32_t calls);
/*
 * Counts a call of the command by a script. This and the next two functions take effect only if the attempt is not
 * repeated (backend/attempt.h).
 */
void resp_stats_count_inner(uint32_t row);
/*
 * Records that `calls` calls took `ticks` together. With calls = 0, this is further time of calls that are already
 * timed.
 */
void resp_stats_time(uint32_t row, uint64_t ticks, uint32_t calls);
/* Notes that a counted call has failed, or with `rejected` that it was refused before it began. */
void resp_stats_count_failure(uint32_t row, bool rejected);

#define RESP_STATS_BUCKETS 28

typedef struct RespCommandStats {
	const char *name;
	uint64_t calls, us, failed, rejected;
	/* bucket[i] counts the calls that took at most 2^i microseconds, and more than half of that. */
	uint64_t bucket[RESP_STATS_BUCKETS];
	/* The sum of the buckets. */
	uint64_t timed;
} RespCommandStats;
/*
 * Gets the statistics of the next command that has been called. *row must be 0 at first. Returns false after the last.
 */
bool resp_stats_next(uint32_t *row, RespCommandStats *out);
/* These append the lines of the sections commandstats and latencystats of INFO. */
KV_CHECK Status resp_stats_put_commands(Buf *out);
KV_CHECK Status resp_stats_put_percentiles(Buf *out);

#endif
