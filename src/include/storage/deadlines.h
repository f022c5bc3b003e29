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
/* With this many samples, the error of a share is about 1.5 % of the entries that have a deadline. */
#define DEADLINE_SAMPLES 1024

typedef struct Deadlines {
	/* The bytes of the keys and values that have a deadline, including values in value files. */
	uint64_t bytes;
	/*
	 * By the log time at[i], i / DEADLINE_STEPS of these entries have expired. The first and the last time are exact.
	 */
	uint64_t at[DEADLINE_STEPS + 1];
} Deadlines;

/* A uniform sample of deadlines. Zero-initialise. */
typedef struct DeadlineSample {
	uint64_t seen, bytes, first, last;
	uint64_t sample[DEADLINE_SAMPLES];
} DeadlineSample;

/* Returns the size of an entry's key and value, even if the value is in a value file. */
uint64_t deadlines_entry_bytes(const Entry *e);
/* Adds an entry's deadline to the sample. REQUIRES e->expire_ms != 0. */
void deadlines_add(DeadlineSample *s, const Entry *e);
/* Computes the quantiles of the sampled deadlines. REQUIRES that at least one entry was added. */
void deadlines_summarize(DeadlineSample *s, Deadlines *out);
/* Returns the share of the entries with a deadline that have expired at this log time, from 0 to 1. */
double deadlines_passed(const Deadlines *d, uint64_t now_ms);

#endif
