/*
 * idle_test.h - what the tests of an idle node share: a clock that the test sets forward, and the background work.
 *
 * A program that includes this is linked with a wrapper of clock_mono_ns() (test.mk).
 */
#ifndef IDLE_TEST_H
#define IDLE_TEST_H

#include "queue_test.h"

static uint64_t ahead_ns;

uint64_t __real_clock_mono_ns(void);
uint64_t __wrap_clock_mono_ns(void);

uint64_t
__wrap_clock_mono_ns(void)
{
	return __real_clock_mono_ns() + ahead_ns;
}

/* The background processes work for so long. No client writes. */
static inline void
pass_seconds(int seconds)
{
	uint32_t ignored;

	for (int i = 0; i < seconds; i++) {
		ahead_ns += UINT64_C(1000000000);
		MUST(kvstore_walwriter_step(&ignored));
		run_compactor();
	}
}

static inline void
flush(void)
{
	ask_for_flush();
	run_compactor();
}

static inline EntrySum
stored(void)
{
	uint8_t first[5], last[5];
	EntrySum sum;
	uint32_t cuts;
	Snapshot s;

	kvstore_begin_read(&s, 0);
	MUST(kvstore_estimate(number_key(0, first), number_key(NO_KEY, last), false, &sum, &cuts));
	kvstore_end_read();
	return sum;
}

#endif
