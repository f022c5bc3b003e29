/*
 * clocks.c - log time follows the wall clocks of the majority, and a clock that differs is reported (rules T2 and T5).
 *
 * Consensus worker only. Each message of Raft carries its sender's wall clock, and a leader's carries the cluster's
 * time instead. A reading is kept as its distance from the own monotonic clock, so it stays useful while its node is
 * away. All times are milliseconds.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/elog.h"
#include "consensus_internal.h"
#include "ipc/logclock.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "storage/clock_offset.h"
#include "storage/kvstore.h"

#define READING_LASTS_MS 600000
/* A delay makes a clock seem slow. So for this long, only a later time replaces a reading. */
#define BEST_OF_MS 500
/* The own clock is read without delay. It stands for the majority if it is this close. */
#define NEAR_MS 100
/* A difference counts after so many ticks in a row. The leader follows a step before anybody is reported for it. */
#define STEP_TICKS 4
#define WRONG_TICKS 10
#define WRONG_MS (2 * LOGCLOCK_SLEW_MAX_MS)

typedef struct Reading {
	uint64_t id, heard_ms;
	int64_t less_mono_ms;
} Reading;

/* A majority of the voters' clocks shows `earliest` or later, and a majority shows `latest` or earlier. */
typedef struct Span {
	int64_t earliest, latest;
} Span;

static Reading readings[RAFT_NODES_MAX];
static uint64_t last_leader;
static uint64_t led_term; /* the log clock runs for this term */

static int64_t
mono_ms(void)
{
	return (int64_t) (now_us() / 1000);
}

static int64_t
seconds(int64_t ms)
{
	return (imaxabs(ms) + 500) / 1000;
}

static bool
leads(void)
{
	return cons.raft.role == RAFT_LEADER && led_term == cons.raft.vote.term;
}

/* ---- the other nodes' clocks */

/* The node's reading, or else the oldest one. */
static Reading *
place_of(uint64_t id)
{
	Reading *oldest = readings;

	for (Reading *r = readings; r < readings + RAFT_NODES_MAX; r++) {
		if (r->id == id)
			return r;
		if (r->heard_ms < oldest->heard_ms)
			oldest = r;
	}
	return oldest;
}

static bool
read_clock(uint64_t id, int64_t *out)
{
	const Reading *r = place_of(id);
	int64_t mono = mono_ms();

	*out = mono + r->less_mono_ms;
	return id != 0 && r->id == id && (uint64_t) mono - r->heard_ms < READING_LASTS_MS;
}

void
clocks_hear(const RaftMsg *m)
{
	uint64_t mono = (uint64_t) mono_ms();
	Reading *r = place_of(m->from), heard = { m->from, mono, (int64_t) (m->clock_ms - mono) };
	uint64_t age = r->id == m->from ? mono - r->heard_ms : UINT64_MAX;
	bool delayed = mono - cons.sent_after_ns / 1000000 > BEST_OF_MS;

	if (m->clock_ms == 0) /* older releases send none with records */
		return;
	if (heard.less_mono_ms >= r->less_mono_ms || age >= (delayed ? READING_LASTS_MS : BEST_OF_MS))
		*r = heard;
}

uint64_t
clocks_to_send(void)
{
	return leads() ? logclock_to_wall(logclock_now()) : clock_wall_ms();
}

static int
by_time(const void *a, const void *b)
{
	const int64_t *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

/* Returns false if too few clocks are known. The span is the own clock then. */
static bool
majority(Span *out)
{
	const RaftConfig *c = &cons.raft.config;
	int64_t own = (int64_t) clock_wall_ms(), times[RAFT_NODES_MAX];
	int n = 0, needed = raft_voters(c) / 2 + 1;

	for (int i = 0; i < c->n; i++) {
		times[n] = own;
		if (c->member[i].voter &&
			(c->member[i].id == cons.raft.self || read_clock(c->member[i].id, &times[n])))
			n++;
	}
	*out = (Span){ own, own };
	if (n < needed)
		return false;
	qsort(times, (size_t) n, sizeof *times, by_time);
	if (own + NEAR_MS < times[needed - 1] || own - NEAR_MS > times[n - needed])
		*out = (Span){ times[n - needed], times[needed - 1] };
	return true;
}

/* ---- the leader */

static void
set_offset(int64_t offset, int64_t before)
{
	if (offset != before)
		elog(LOG_LEVEL_WARNING,
			 "the wall clock%s has been set %s by %" PRId64 " s: times of day follow it, and TTLs keep their "
			 "lengths. If this was no correction, check the time service. Then make a new backup",
			 raft_voters(&cons.raft.config) > 1 ? " of most nodes" : "", offset > before ? "back" : "forward",
			 seconds(offset - before));
	logclock_lead(offset);
}

void
clocks_begin_term(uint64_t last_ms)
{
	int64_t before = logclock_offset(), offset;
	Span span;

	(void) majority(&span);
	offset = logline_term_offset(last_ms, (uint64_t) span.earliest, (uint64_t) span.latest, before);
	set_offset(offset, before);
	logclock_begin_term(last_ms, logclock_from_wall((uint64_t) span.earliest));
	led_term = cons.raft.vote.term;
}

void
clocks_log_offset(void)
{
	static uint32_t generation;
	static Lsn end; /* of the last record of that generation */
	int64_t offset;

	if (!leads()) {
		logclock_follow();
		return;
	}
	offset = logclock_offset();
	if (!cons.gate_open || offset == logclock_stored_offset() || wal_out_of_space() ||
		(generation == wal_generation() && kvstore_applied() < end))
		return;
	if (clock_offset_insert(wal_generation(), offset, &end) != ST_OK) {
		elog(LOG_LEVEL_DEBUG, "cannot log the clock offset yet: %s", status_detail());
		return;
	}
	generation = wal_generation();
	procslot_wake(PROC_WALWRITER);
}

/* Returns the wall time that log time is to approach, if it shows `now`. */
static int64_t
steer(int64_t now)
{
	static int ticks_apart;
	int64_t aim, offset;
	Span span;

	aim = !majority(&span)      ? now
		  : now < span.earliest ? span.earliest
		  : now > span.latest   ? span.latest
								: now;
	ticks_apart = imaxabs(now - aim) > LOGCLOCK_SLEW_MAX_MS ? ticks_apart + 1 : 0;
	if (ticks_apart < STEP_TICKS)
		return ticks_apart == 0 ? aim : now;
	ticks_apart = 0;
	offset = logclock_offset() + now - aim;
	set_offset(imaxabs(offset) > LOGCLOCK_SLEW_MAX_MS ? offset : 0, logclock_offset());
	return aim;
}

/* ---- every node */

static void
check_own_clock(int64_t cluster_ms)
{
	static int ticks_wrong;
	int64_t error = (int64_t) clock_wall_ms() - cluster_ms;
	bool reported = ticks_wrong >= WRONG_TICKS;

	if (imaxabs(error) <= (reported ? WRONG_MS / 2 : WRONG_MS)) {
		if (reported)
			elog(LOG_LEVEL_LOG, "the wall clock of this node agrees with the cluster's time again");
		ticks_wrong = 0;
	} else if (!reported && ++ticks_wrong == WRONG_TICKS) {
		elog(LOG_LEVEL_WARNING,
			 "the wall clock of this node is %" PRId64
			 " s %s the cluster's time: check this machine's time service",
			 seconds(error), error > 0 ? "ahead of" : "behind");
	}
	logclock_set_error(ticks_wrong >= WRONG_TICKS ? error : 0, (uint64_t) cluster_ms);
}

void
clocks_describe(uint64_t id, char *out, size_t size)
{
	int64_t error = id == cons.raft.self ? logclock_error() : 0, time;

	if (id != cons.raft.self && leads() && read_clock(id, &time))
		error = time - (int64_t) clocks_to_send();
	if (imaxabs(error) > WRONG_MS)
		snprintf(out, size, "its clock is %" PRId64 " s %s", seconds(error), error > 0 ? "ahead" : "behind");
}

void
clocks_tick(void)
{
	int64_t now;

	if (cons.raft.leader != 0)
		last_leader = cons.raft.leader;
	if (leads()) {
		logclock_tick(logclock_from_wall((uint64_t) steer((int64_t) logclock_to_wall(logclock_now()))));
		now = (int64_t) logclock_to_wall(logclock_now());
	} else if (!read_clock(last_leader, &now)) {
		now = (int64_t) logclock_cluster_ms();
	}
	check_own_clock(now);
}
