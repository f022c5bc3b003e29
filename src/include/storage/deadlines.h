/*
 * deadlines.h - when the entries of a table expire, approximately.
 *
 * A summary exists in memory only. It is made while a table is written, or by reading the table after a start.
 */
#ifndef STORAGE_DEADLINES_H
#define STORAGE_DEADLINES_H

#include <stdint.h>

#include "storage/entry.h"

#define DEADLINE_STEPS 32
#define DEADLINE_SAMPLES 1024 /* the error of a share is about 1.5 % of the entries that have a deadline */

typedef struct Deadlines {
	uint64_t bytes; /* of the keys and values that have a deadline, values in value files included */
	/* By at[i], i / DEADLINE_STEPS of them have expired. The first and the last are exact. */
	uint64_t at[DEADLINE_STEPS + 1];
} Deadlines;

/* A uniform sample of deadlines. Zero-initialise. */
typedef struct DeadlineSample {
	uint64_t seen, bytes, first, last;
	uint64_t sample[DEADLINE_SAMPLES];
} DeadlineSample;

/* REQUIRES e->expire_ms != 0. */
void deadlines_add(DeadlineSample *s, const Entry *e);
/* REQUIRES at least one entry. */
void deadlines_summarize(DeadlineSample *s, Deadlines *out);
/* The share of them that has expired at this log time, 0 to 1. */
double deadlines_passed(const Deadlines *d, uint64_t now_ms);

#endif
