/*
 * pace.c - throttles the copy of a range that moves to another shard (shard/pace.h).
 *
 * The copy should not slow clients, so it rests while they need the processors. But it has to catch up with their
 * writes, in rounds. Clients are slowed only if those rounds do not get shorter otherwise.
 */
#include "shard/pace.h"

#define SECOND_NS 1e9
/* A round counts as shorter only if it saves more than 1/SHORTER_PART of the time. */
#define SHORTER_PART 8
#define ROUNDS 3
#define RATE_LEAST 65536
/* When CPUs are scarce, the copy pauses this many times as long as it has waited for one. */
#define REST_QUEUED 8
/* The pause is at most this many times the copy's own CPU time, so the copy always gets a share of a CPU. */
#define REST_WORKED 15
#define REST_MIN_US 500

uint64_t
pace_rest_us(uint64_t worked_ns, uint64_t queued_ns)
{
	uint64_t queued = queued_ns / 1000 * REST_QUEUED, worked = worked_ns / 1000 * REST_WORKED,
			 rest = queued < worked ? queued : worked;

	return rest < REST_MIN_US ? 0 : rest;
}

bool
pace_after_round(MovePace *p, uint64_t took_ns, uint64_t bytes)
{
	uint64_t copied = (uint64_t) ((double) bytes * SECOND_NS / (double) (took_ns + 1));

	if (p->shortest_ns == 0 || took_ns < p->shortest_ns - p->shortest_ns / SHORTER_PART) {
		p->shortest_ns = took_ns;
		p->longer = 0;
		return true;
	}
	p->hurry = true;
	if (++p->longer < ROUNDS)
		return true;
	if (p->rate == RATE_LEAST) {
		*p = (MovePace){ 0 };
		return false;
	}
	/* If clients write at half the rate of the copy, each round has half as much to copy as the one before. */
	*p = (MovePace){ .hurry = true, .rate = (p->rate == 0 || p->rate > copied ? copied : p->rate) / 2 };
	p->rate = p->rate < RATE_LEAST ? RATE_LEAST : p->rate;
	return true;
}
