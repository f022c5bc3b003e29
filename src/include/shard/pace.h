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

/* As `version` of STEP_PACE: the target takes strings in chunks. */
#define PACE_TAKES_CHUNKS UINT64_MAX

typedef struct MovePace { /* zero-initialise */
	uint64_t rate;        /* bytes a second that clients may write; 0: as fast as they can */
	uint64_t shortest_ns; /* of the rounds since the rate was changed; 0: none */
	int longer;           /* rounds since then */
	bool hurry;           /* the copy does not rest any more */
} MovePace;

/*
 * A piece of the copy took a process so much work, and others kept it from the processors for so long: how long to rest
 * before the next piece, in microseconds. 0: there is room for both.
 */
uint64_t pace_rest_us(uint64_t worked_ns, uint64_t queued_ns);

/*
 * A round has brought so many bytes, and was too long for writes to wait for one like it. False: it does not help that
 * they are slowed. Then *p is as at the beginning.
 */
bool pace_after_round(MovePace *p, uint64_t took_ns, uint64_t bytes);

#endif
