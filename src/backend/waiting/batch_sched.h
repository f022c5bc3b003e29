/*
 * batch_sched.h - backends use throughput scheduling only while many clients send many requests (setting sched_batch).
 *
 * A process with SCHED_BATCH does not take the CPU from another one when it is woken (Linux, sched(7)). With many
 * clients that saves many switches: 50 clients get 40 % more GETs. But if other programs use all CPUs, the process then
 * waits for a tick of the scheduler, which takes milliseconds. Many clients have enough requests in flight to use their
 * time slice when it comes. A few clients do not, however fast each one is.
 *
 * So each backend measures how many other backends are active, and how often they receive. It needs both to be high.
 *
 * If all backends used SCHED_BATCH, those that share a CPU with a busy client would wait for the tick. So every fourth
 * keeps ordinary scheduling. When it is woken there, it takes the CPU, and the others run after it. That
 * costs a twentieth of the rate, and cuts the p99 of 50 clients to a third.
 */
#ifndef BACKEND_BATCH_SCHED_H
#define BACKEND_BATCH_SCHED_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A backend takes at most one sample in this time. So the number of samples in it is the number of active backends. */
#define BATCH_SCHED_SAMPLE_NS UINT64_C(10000000)
/* The least number of other active backends for batch scheduling. */
#define BATCH_SCHED_BACKENDS 12
/*
 * The least number of other backends' receives a second for batch scheduling. Below it, the context switches cost a few
 * hundredths of one CPU.
 */
#define BATCH_SCHED_RATE 10000
/* The backends of the slots with a multiple of this number keep ordinary scheduling. */
#define BATCH_SCHED_ORDINARY 4

/* Shared memory. Each backend adds to both fields when it takes a sample. */
typedef struct BatchSchedShared {
	_Alignas(64) _Atomic uint64_t receives;
	_Atomic uint64_t samples;
} BatchSchedShared;

/* What the other backends had added to BatchSchedShared at some time. */
typedef struct BatchSchedSample {
	uint64_t ns, receives, samples;
} BatchSchedSample;

/*
 * The state of one process; all 0 in a new one. A new sample is compared with the one before the last. Writers that
 * share a sync take their samples at the same moments, so a single interval may count each of them twice.
 */
typedef struct BatchSched {
	BatchSchedSample last, earlier;
	/* The receives and samples that this process itself has counted. */
	uint64_t receives, added_receives, samples;
	bool is_batching;
} BatchSched;

/*
 * Counts a receive at now_ns, and returns true if enough other backends are busy for batch scheduling. It changes
 * nothing but its arguments.
 */
bool batch_sched_count(BatchSched *c, BatchSchedShared *shared, uint64_t now_ns);

/* Returns the bytes of shared memory for batch scheduling. The postmaster calls this before it forks. */
size_t batch_sched_shmem_size(void);
void batch_sched_shmem_init(void *mem);
/*
 * Counts that this backend, in process slot `slot`, has received requests. With `schedules`, it also switches batch
 * scheduling on or off as the load demands.
 */
uint64_t batch_sched_count_requests(int slot, bool schedules);

#endif
