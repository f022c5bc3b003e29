/*
 * crowd.h - backends use throughput scheduling only while the node has a crowd of clients (setting sched_batch).
 *
 * A process with SCHED_BATCH that is woken does not take the processor from another one (Linux: sched(7), and
 * wakeup_preempt_fair() in kernel/sched/fair.c). In a crowd that spares many switches: 40 % more GETs with 50 clients.
 * But beside programs that use all processors, each wake-up then waits for a tick of the scheduler. A durable write
 * has three of them, and would take 12 ms instead of 0.2.
 *
 * So a backend looks at how often the other backends receive. Its own client does not count: however quick that one is,
 * it does not compete with itself.
 */
#ifndef BACKEND_CROWD_H
#define BACKEND_CROWD_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* A backend looks at most so often. */
#define CROWD_LOOK_NS UINT64_C(10000000)
/* Receives a second. Below it, a needless switch for each one costs a few hundredths of one processor. */
#define CROWD_RATE 10000

/* Shared memory: receives of all backends. Each of them adds its own when it looks. */
typedef struct CrowdShared {
	_Alignas(64) _Atomic uint64_t receives;
} CrowdShared;

/* Of a process; all 0 in a new one. */
typedef struct Crowd {
	uint64_t looked_ns;
	uint64_t seen; /* CrowdShared.receives after that look */
	uint32_t own;  /* receives since then */
	bool batch;
} Crowd;

/* Count a receive at now_ns (clock_mono_ns()). If a look is due, this may change the scheduling of the process. */
void crowd_receive(Crowd *c, CrowdShared *shared, uint64_t now_ns);

#endif
