/*
 * deadlines.c - a summary of when the entries of a table expire.
 *
 * Expired entries take disk space until their table file is compacted. The summary tells what share has expired at any
 * time, without reading the table (storage/deadlines.h). It consists of the quantiles of a bounded sample, so its size
 * does not depend on the table's.
 *
 * Pure; any process. The same entries always give the same summary.
 */
#include "storage/deadlines.h"

#include <stdlib.h>

#include "common/hash.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "storage/value_file.h"

uint64_t
deadlines_entry_bytes(const Entry *e)
{
	ValueRef ref;

	return e->key.len +
		   (e->kind == ENTRY_VALUE_REF && value_ref_decode(e->value, &ref) ? ref.length : e->value.len);
}

void
deadlines_add(DeadlineSample *s, const Entry *e)
{
	uint64_t slot = s->seen++;

	KV_DEBUG_ASSERT(e->expire_ms != 0);
	s->bytes += deadlines_entry_bytes(e);
	if (s->first == 0 || e->expire_ms < s->first)
		s->first = e->expire_ms;
	if (e->expire_ms > s->last)
		s->last = e->expire_ms;
	/* Reservoir sampling: a fixed stride could match a pattern in the keys. */
	if (slot >= DEADLINE_SAMPLES)
		slot = hash64(&s->seen, sizeof s->seen, 0) % s->seen;
	if (slot < DEADLINE_SAMPLES)
		s->sample[slot] = e->expire_ms;
}

void
deadlines_summarize(DeadlineSample *s, Deadlines *out)
{
	size_t n = s->seen < DEADLINE_SAMPLES ? (size_t) s->seen : DEADLINE_SAMPLES;

	KV_DEBUG_ASSERT(s->seen > 0);
	qsort(s->sample, n, sizeof s->sample[0], u64_order);
	out->bytes = s->bytes;
	out->at[0] = s->first;
	for (size_t i = 1; i < DEADLINE_STEPS; i++)
		out->at[i] = s->sample[i * n / DEADLINE_STEPS];
	out->at[DEADLINE_STEPS] = s->last;
}

double
deadlines_passed(const Deadlines *d, uint64_t now_ms)
{
	int i = 0;

	if (now_ms < d->at[0])
		return 0;
	if (now_ms >= d->at[DEADLINE_STEPS])
		return 1;
	while (d->at[i + 1] <= now_ms)
		i++;
	return (i + (double) (now_ms - d->at[i]) / (double) (d->at[i + 1] - d->at[i])) / DEADLINE_STEPS;
}
