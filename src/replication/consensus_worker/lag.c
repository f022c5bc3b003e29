/*
 * lag.c - how long ago was a position of the log written?
 *
 * A follower's lag is reported as a time, but its acknowledgements name only log positions. So the consensus worker,
 * which runs Raft, samples where the log ended at which time, and looks positions up in these samples.
 *
 * Three rings of fixed size take a sample every 20 ms, every second and every minute. So little memory gives a short
 * lag precisely, and a lag of hours to the minute. No lag is reported as longer than they reach back. No I/O.
 */
#include "lag.h"

#define SAMPLES 512

typedef struct Ring {
	uint64_t every_us;
	/* The number of samples that were ever taken. */
	unsigned taken;
	struct {
		uint64_t us;
		Lsn end;
	} sample[SAMPLES];
} Ring;

/* The three rings reach back about ten seconds, eight minutes and eight hours. */
static Ring rings[] = { { .every_us = 20000 }, { .every_us = 1000000 }, { .every_us = 60000000 } };
#define RINGS (sizeof rings / sizeof *rings)

void
lag_record(Lsn end, uint64_t us)
{
	for (size_t i = 0; i < RINGS; i++) {
		Ring *r = &rings[i];

		if (r->taken > 0 && us - r->sample[(r->taken - 1) % SAMPLES].us < r->every_us)
			/* A coarser ring takes a sample only when this one does. */
			return;
		r->sample[r->taken % SAMPLES].us = us;
		r->sample[r->taken % SAMPLES].end = end;
		r->taken++;
	}
}

uint64_t
lag_ms(Lsn acked, uint64_t us)
{
	uint64_t since = us;

	for (size_t i = 0; i < RINGS; i++) {
		const Ring *r = &rings[i];
		unsigned n = r->taken < SAMPLES ? r->taken : SAMPLES, at = 0;

		while (at < n && r->sample[(r->taken - n + at) % SAMPLES].end <= acked)
			at++;
		if (at < n && r->sample[(r->taken - n + at) % SAMPLES].us < since)
			since = r->sample[(r->taken - n + at) % SAMPLES].us;
		if (at > 0)
			/* This ring reaches back to before the byte was written, so no coarser one is needed. */
			break;
	}
	return (us - since) / 1000;
}
