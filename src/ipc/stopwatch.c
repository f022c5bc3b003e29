/*
 * stopwatch.c - adds up the waits of a process by kind. Any process; nothing here is shared.
 *
 * The report of a slow request should say where its time went: to the disk, to a sync, or to conflicts. A *lap* is the
 * time of one request. Only the waits are measured, and the rest counts as CPU time. The unit is the *tick* of a cheap
 * clock, whose length is measured at the start (ipc/stopwatch.h).
 */
#include "ipc/stopwatch.h"

#define CALIBRATION_US 1000
#define READINGS 8

PROCESS_LOCAL CLIENT_STATE Stopwatch stopwatch;

static double ticks_per_us = 1000;

static Lap *
waits(void)
{
	if (stopwatch.waits_of != stopwatch.began)
		stopwatch.waits = (Lap){ 0 };
	stopwatch.waits_of = stopwatch.began;
	return &stopwatch.waits;
}

void
stopwatch_waited(SpentKind kind)
{
	uint64_t from = stopwatch.wait_began > stopwatch.began ? stopwatch.wait_began : stopwatch.began;

	if (--stopwatch.depth == 0)
		waits()->ticks[kind] += ticks_between(from, ticks_now());
}

static Lap
lap_until(uint64_t now)
{
	Lap lap = *waits();

	lap.ticks[SPENT_CPU] +=
		ticks_between(stopwatch.began + lap_total(&lap) + lap.ticks[SPENT_ON_PURPOSE], now);
	return lap;
}

void
stopwatch_conflict(void)
{
	stopwatch.waits = lap_until(ticks_now());
	lap_conflict(&stopwatch.waits);
}

Lap
stopwatch_lap(void)
{
	uint64_t now = ticks_now();
	Lap lap = lap_until(now);

	stopwatch.began = now;
	stopwatch.waits_of = 0;
	return lap;
}

/* ---- laps */

uint64_t
lap_total(const Lap *lap)
{
	uint64_t total = 0;

	for (int i = 0; i < SPENT_ON_PURPOSE; i++)
		total += lap->ticks[i];
	return total;
}

void
lap_add(Lap *sum, const Lap *more)
{
	for (int i = 0; i < SPENT_KINDS; i++)
		sum->ticks[i] += more->ticks[i];
}

void
lap_move(Lap *lap, SpentKind from, SpentKind to)
{
	uint64_t ticks = lap->ticks[from];

	lap->ticks[from] = 0;
	lap->ticks[to] += ticks;
}

void
lap_conflict(Lap *lap)
{
	for (int i = 0; i < SPENT_ON_PURPOSE; i++)
		lap_move(lap, (SpentKind) i, SPENT_CONFLICTS);
}

/* ---- the length of a tick */

/* Reads both clocks at the same time. Of several readings it takes the one that was interrupted least. */
static void
read_both(uint64_t *ticks, uint64_t *ns)
{
	uint64_t best = UINT64_MAX;

	for (int i = 0; i < READINGS; i++) {
		uint64_t before = ticks_now(), now = clock_mono_ns(), took = ticks_now() - before;

		if (took < best) {
			best = took;
			*ticks = before + took / 2;
			*ns = now;
		}
	}
}

void
ticks_calibrate(void)
{
	uint64_t ticks[2] = { 0 }, ns[2] = { 0 };

	read_both(&ticks[0], &ns[0]);
	do {
		clock_nap_us(CALIBRATION_US);
		read_both(&ticks[1], &ns[1]);
	} while (ns[1] - ns[0] < CALIBRATION_US * UINT64_C(1000));
	if (ticks[1] > ticks[0])
		ticks_per_us = (double) (ticks[1] - ticks[0]) * 1000 / (double) (ns[1] - ns[0]);
}

uint64_t
ticks_to_us(uint64_t ticks)
{
	return (uint64_t) ((double) ticks / ticks_per_us + 0.5);
}

uint64_t
ticks_of_us(uint64_t us)
{
	return (uint64_t) ((double) us * ticks_per_us);
}
