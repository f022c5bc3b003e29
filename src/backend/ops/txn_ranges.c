/*
 * txn_ranges.c - writes a group only if the ranges that were walked are unchanged, and resolves repeated conflicts.
 *
 * Run by backends of a leader, for transactions of the server (op_txn.c) and of clients (op_write_seen.c).
 */
#include "txn_ranges.h"

#include "ops_internal.h"
#include "port/clock.h"
#include "txn_turn.h"

/* After so many conflicts a request takes the turn. */
#define CONFLICTS_FREE 2
/* It takes the turn at most so often, because other writers pay for it. */
#define TURNS_MAX 2
/* A turn lasts TURN_MS and twice as long as the last run took, but at most so long. */
#define TURN_MS_MAX 10000
#define NS_PER_MS UINT64_C(1000000)

void
ranges_begin(Client *c, RangeRuns *runs, RangeCheck *check)
{
	/* Where keys expire all the time, the clock would be ahead of the log in each run (rule X8). */
	if (runs->time_advanced)
		c->snapshot.now = c->snapshot.log_time;
	range_check_begin(check, &c->snapshot);
	c->walked = check;
}

Status
ranges_write(Client *c, RangeCheck *check, WriteOutcome *out, Status (*look)(void *arg, uint64_t version),
			 void *arg)
{
	Status st = range_check_applied(check, wal_generation());

	if (st != ST_OK) {
		write_run_reset(&c->run);
		*out = (WriteOutcome){ .status = st };
		return ST_OK;
	}
	c->run.check = check;
	return op_write_one(c, out, look, arg);
}

bool
ranges_have_turn(const RangeRuns *runs)
{
	return runs->turn_ns != 0 && clock_mono_ns() < runs->turn_ns;
}

static void
take_turn(RangeRuns *runs, RangeCheck *check)
{
	uint64_t lasts_ns = TURN_MS * NS_PER_MS + 2 * (clock_mono_ns() - runs->began_ns);
	size_t n;
	const CheckedRange *ranges = range_check_ranges(check, &n);

	/* Any write advances the log time and takes the end of the log, so all of them have to wait. */
	runs->stops_all |= check->conflict == CONFLICT_OTHER;
	if (!ranges_have_turn(runs)) {
		ranges_end(runs);
		if (runs->turns++ >= TURNS_MAX)
			return;
		runs->turn_ns = turn_take_ranges(
			lasts_ns < TURN_MS_MAX * NS_PER_MS ? lasts_ns : TURN_MS_MAX * NS_PER_MS, runs->deadline_ns);
	}
	if (runs->turn_ns != 0)
		turn_insist_on_ranges(ranges, runs->stops_all ? 0 : n);
}

void
ranges_after_conflict(RangeRuns *runs, RangeCheck *check)
{
	AheadMark tail;

	if (++runs->conflicts >= CONFLICTS_FREE)
		take_turn(runs, check);
	tail.generation = wal_generation();
	tail.term = wal_term();
	tail.end = wal_inserted();
	if (wal_generation_open(tail.generation))
		(void) !ahead_wait(&tail,
						   runs->deadline_ns); /* the next run meets the same failure, and reports it */
	runs->began_ns = clock_mono_ns();
}

void
ranges_end(RangeRuns *runs)
{
	if (runs->turn_ns != 0)
		turn_release(TURN_RANGES);
	runs->turn_ns = 0;
}
