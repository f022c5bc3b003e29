/*
 * ticks.h - a clock for short durations that costs one instruction where the processor has one.
 *
 * The server times its requests to report the slow ones, so reading the clock has to be cheap. On x86-64 a *tick* is a
 * unit of the time stamp counter, and elsewhere a nanosecond. Compare with clock_mono_ns() to learn its length.
 *
 * Ticks are only for measurements. No decision about data depends on them, because they may jump when a virtual
 * machine moves.
 */
#ifndef PORT_TICKS_H
#define PORT_TICKS_H

#include "port/clock.h"

static inline uint64_t
ticks_now(void)
{
#if defined(__x86_64__) && defined(__GNUC__)
	return __builtin_ia32_rdtsc();
#else
	return clock_mono_ns();
#endif
}

/* Returns the ticks from `from` to `to`, or 0 if the clock has gone back. */
static inline uint64_t
ticks_between(uint64_t from, uint64_t to)
{
	return to > from ? to - from : 0;
}

#endif
