/*
 * logclock.h - log time, the only clock the data knows (rules T2 and T5).
 *
 * Log time is the cluster's wall time plus the *clock offset*, in milliseconds. Within a term it follows the monotonic
 * clock, and works off a small difference at up to a tenth of its speed. A larger difference changes the offset
 * instead. It steps only at the start of a term, and only forward. So a clock that is set by a day expires nothing at
 * once and freezes nothing. The offset is 0 unless most clocks have been set at some time.
 *
 * The consensus worker publishes a line (base, rate) a few times a second; everybody computes the time
 * from it and the monotonic clock. Stamps may be slightly out of order, between processes and, when a process is
 * stopped between reading the line and the clock, within one (rule T1: effective log time is the running
 * maximum at apply).
 */
#ifndef IPC_LOGCLOCK_H
#define IPC_LOGCLOCK_H

#include <stddef.h>
#include <stdint.h>

#define LOGCLOCK_SLEW_PERMILLE 100 /* rule T2: at most 10 % */
#define LOGCLOCK_SLEW_MAX_MS 1000  /* a larger difference becomes part of the offset */
#define LOGCLOCK_NEAR_MS 100       /* the own clock has no delay, so it stands for others that are this close */
#define LOGCLOCK_TICK_MS 250       /* how often the consensus worker looks at the wall clock */
/* A line's slew ends here: if the worker is late, time goes on at the monotonic clock's own speed. */
#define LOGCLOCK_HORIZON_NS (UINT64_C(2) * LOGCLOCK_TICK_MS * 1000000)

/* One line. Pure functions over it (any process, tests): */
typedef struct LogLine {
	uint64_t base_ns; /* log time at mono_ns, in nanoseconds: no tick loses a fraction */
	uint64_t mono_ns;
	int32_t rate; /* permille faster (+) or slower (-) than the monotonic clock, until the horizon */
} LogLine;

/*
 * Log time in nanoseconds at the monotonic time mono_ns (times before the line's begin give its base).
 * Never falls.
 */
uint64_t logline_at(const LogLine *l, uint64_t mono_ns);
/* The start of a term: not before last_ms, which is the log's newest time, and else wall time. */
LogLine logline_term(uint64_t last_ms, uint64_t wall_ms, uint64_t mono_ns);
/* Go on from the line without a step, aiming at wall time. */
LogLine logline_tick(const LogLine *l, uint64_t wall_ms, uint64_t mono_ns);
/*
 * The offset for a new term. last_ms is the log's newest time, and `offset` is the one in the log. The majority's
 * clocks show a time from earliest_ms to latest_ms.
 */
int64_t logline_term_offset(uint64_t last_ms, uint64_t earliest_ms, uint64_t latest_ms, int64_t offset);

size_t logclock_shmem_size(void);
void logclock_shmem_init(void *mem);
/* Log time now, ms. REQUIRES that a term was begun since the node started (0 before). Any process. */
uint64_t logclock_now(void);
/*
 * Consensus worker only: step at TERM to aim_ms, but not before last_ms; turn toward aim_ms. Both are log times
 * (rule T2).
 */
void logclock_begin_term(uint64_t last_ms, uint64_t aim_ms);
void logclock_tick(uint64_t aim_ms);

/* ---- wall time, for any process. Every time of day that a client gives or gets is converted (rule T5). */
int64_t logclock_offset(void);
/* Both keep 0, which means "no time". Any other result is from 1 to INT64_MAX. */
uint64_t logclock_to_wall(uint64_t log_ms);
uint64_t logclock_from_wall(uint64_t wall_ms);
/* The same for any shift. */
uint64_t logclock_shift(uint64_t ms, int64_t by_ms);
/* The cluster's time. A leader has it from the log clock. Another node takes its wall clock if that is near enough. */
uint64_t logclock_cluster_us(void);
uint64_t logclock_cluster_ms(void);
/* How far the node's wall clock is ahead of the cluster's time. It is 0 unless the clock is known to be wrong. */
int64_t logclock_error(void);

/* The holder of APPLY stores the offset that the log has. */
void logclock_store_offset(int64_t offset);
int64_t logclock_stored_offset(void);
/* Consensus worker only: a leader's offset is in force before it is applied, and until the node follows again. */
void logclock_lead(int64_t offset);
void logclock_follow(void);
/* Consensus worker only: the cluster's time is cluster_ms now, and the node's clock has this error. */
void logclock_set_error(int64_t error_ms, uint64_t cluster_ms);

#endif
