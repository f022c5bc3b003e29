/*
 * pace.h - how fast a key range is copied to another shard, and how fast clients may write to it meanwhile. Pure.
 *
 * The copy is background work and should not slow clients. So it sleeps after each piece of work for which it had to
 * wait for a CPU. But it also has to catch up with their writes, in *rounds* that each copy what changed during the
 * previous one. The move can end only when a round is short enough to block writes for it.
 *
 * If rounds do not get shorter, the copy stops sleeping. If that does not help, the source shard is asked to throttle
 * writes to the range (STEP_PACE), more and more.
 */
#ifndef SHARD_PACE_H
#define SHARD_PACE_H

#include <stdbool.h>
#include <stdint.h>

/* A STEP_PACE with this value in `version` tells the source that the target accepts large strings in chunks. */
#define PACE_TAKES_CHUNKS UINT64_MAX

/* The state for pacing writes to a range while it moves. Zero-initialise it at the start of a move. */
typedef struct MovePace {
	/* The bytes a second that clients may write to the moving range, or 0 for no limit. */
	uint64_t rate;
	/* The duration of the shortest round since the rate was changed, or 0 if there was none. */
	uint64_t shortest_ns;
	/* The number of copy rounds since the shortest one. */
	int longer;
	/* The copy no longer pauses for clients, because it does not catch up. */
	bool hurry;
} MovePace;

/*
 * Returns how many microseconds the copy should pause, after its last piece of work took worked_ns of CPU time and
 * waited queued_ns for a CPU. Returns 0 if there is enough CPU for both the copy and the clients.
 */
uint64_t pace_rest_us(uint64_t worked_ns, uint64_t queued_ns);

/*
 * Adjusts the pace after a round that has copied `bytes` in took_ns, and was too long to block writes for another like
 * it. Returns false, and resets *p, if even the lowest write rate does not shorten the rounds.
 */
bool pace_after_round(MovePace *p, uint64_t took_ns, uint64_t bytes);

#endif
