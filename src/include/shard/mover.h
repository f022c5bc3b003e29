/*
 * mover.h - the state machine that chooses the next step in moving a range from a source shard to a target.
 *
 * Clients keep using the keys, and at most one shard may serve them, whatever crashes. So the target copies the range,
 * catches up with the changes in rounds, and takes over while writes briefly wait. Each *step* is a record in the log
 * of one of the two shards (shard/ownership.h).
 *
 * The machine does no I/O, so a simulator can drive it, too. A process on the target's leader does what Mover.wants
 * says, and reports the result with mover_told(). It may die between any two steps. Its successor starts a new
 * *attempt*, and learns from both logs how far the move is.
 */
#ifndef SHARD_MOVER_H
#define SHARD_MOVER_H

#include "shard/ownership.h"

typedef enum MoverWants {
	MOVER_LOG,     /* put `step` into this shard's log; tell what the range is then, and whether it held */
	MOVER_ASK,     /* have the source's leader put `step` into its log; tell what the range is there then */
	MOVER_COPY,    /* copy what there is, from where the progress stands */
	MOVER_CHANGES, /* copy what has changed since, from a node of the source that has applied `least` */
	MOVER_SETTLED, /* the move is over on both sides: `moved` */
	MOVER_LEFT     /* another mover carries on, or another move does */
} MoverWants;

/* What a shard says about the range after a step. */
typedef struct MoverView {
	RangeState state;
	uint64_t move, attempt, freeze, keep;
	uint64_t fence;    /* the source: all that was judged before the step lies below this position */
	uint64_t position; /* the source: of the step's record */
	uint64_t version;  /* of the step's record there */
	uint64_t time;     /* log time there */
} MoverView;

/* How far the copy is that an earlier attempt has left at the target; move 0: there is none. */
typedef struct MoverProgress {
	uint64_t move, since;
} MoverProgress;

typedef struct MoverTold {
	MoverView view;         /* LOG, ASK: right behind the step's record, whatever came later */
	MoverProgress progress; /* LOG of COMING: as of then or later, never earlier */
	bool held;              /* LOG, COPY, CHANGES: all that was logged here counted */
	bool low;               /* the same: it did not, for its version */
	uint64_t version;       /* COPY, CHANGES: the source's newest that it has seen */
	uint64_t since;         /* COPY, CHANGES: all changes below this position of the source are here */
	bool settled_enough;    /* CHANGES: this round was so short that writes may wait for one more */
} MoverTold;

typedef struct Mover {
	MoverWants wants;
	MoveStep step;  /* LOG, ASK */
	uint64_t least; /* CHANGES */
	bool moved;     /* SETTLED */

	/* its own */
	int phase, again;
	uint16_t source, target;
	bool cancel, salvages;
	uint64_t attempt, freeze, version, time;
	MoverProgress progress;
} Mover;

/* The move of [start, end) from `source` to `target`, where this runs. cancel: it is to be ended, if it still can. */
void mover_begin(Mover *m, uint64_t move, uint16_t source, uint16_t target, const Cut *start, const Cut *end,
				 bool cancel);
/* The same for a range of this shard, of which `keeper` still has a copy (shard/salvage.h). */
void mover_begin_salvage(Mover *m, uint64_t move, uint16_t keeper, uint16_t target, const Cut *start,
						 const Cut *end);
/* What m->wants was done: then look at m->wants again. */
void mover_told(Mover *m, const MoverTold *told);

#endif
