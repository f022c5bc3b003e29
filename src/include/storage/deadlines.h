/*
 * deadlines.h - when the entries of a table expire, approximately.
 *
 * Expired entries take disk space until their table is compacted. A summary, the quantiles of the deadlines, tells
 * when that compaction pays without reading the table.
 *
 * A summary is no part of the table. It is made while the table is written, or later from a sample of its blocks.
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

/* Of its key and its value, also if that is in a value file. */
uint64_t deadlines_entry_bytes(const Entry *e);
/* REQUIRES e->expire_ms != 0. */
void deadlines_add(DeadlineSample *s, const Entry *e);
/* REQUIRES at least one entry. */
void deadlines_summarize(DeadlineSample *s, Deadlines *out);
/* The share of them that has expired at this log time, 0 to 1. */
double deadlines_passed(const Deadlines *d, uint64_t now_ms);

#endif
