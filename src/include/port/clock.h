/*
 * clock.h - the two clocks, and the time that processes were at work.
 */
#ifndef PORT_CLOCK_H
#define PORT_CLOCK_H

#include <stdint.h>

#define MS_NS UINT64_C(1000000)
#define SECOND_NS UINT64_C(1000000000)

/* Monotonic nanoseconds; counts suspend where the system can (CLOCK_BOOTTIME). */
uint64_t clock_mono_ns(void);
static inline uint64_t clock_mono_ms(void) { return clock_mono_ns() / MS_NS; }
/* Wall clock, milliseconds since 1970-01-01 UTC. Tests may shift it: KVD_TEST_CLOCK_OFFSET_MS. */
uint64_t clock_wall_ms(void);
uint64_t clock_wall_us(void);
/* CPU time that a process has used, ns; pid 0: this one. 0 where that cannot be told, or when the process is gone. */
uint64_t clock_cpu_ns(int64_t pid);
/* Sleep for so long, or until a signal comes. The system adds some 50 us. */
void clock_nap_us(uint32_t us);

#endif
