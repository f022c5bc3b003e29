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
	/* Write `step` to this shard's log. Report the range's state afterwards, and whether the step took effect. */
	MOVER_LOG,
	/* Have the source's leader write `step` to its log. Report the range's state at the source afterwards. */
	MOVER_ASK,
	/* Copy all keys of the range, continuing from the stored progress. */
	MOVER_COPY,
	/* Copy what has changed since the last pass, from a node of the source that has applied the position `least`. */
	MOVER_CHANGES,
	/* The move is over at both shards. `moved` says whether the range has arrived. */
	MOVER_SETTLED,
	/* Stop, because another mover or another move has taken over. */
	MOVER_LEFT
} MoverWants;

/* The state of a moving range that a shard reports after a step. */
typedef struct MoverView {
	RangeState state;
	uint64_t move, attempt, freeze, keep;
	/* At the source, every write that was admitted before the step lies below this log position. */
	uint64_t fence;
	/* The position of the step's record in the source's log. */
	uint64_t position;
	/* The version of the step's record at the reporting shard. */
	uint64_t version;
	/* The log time at the reporting shard. */
	uint64_t time;
} MoverView;

/* The progress of the copy that an earlier attempt has left at the target. `move` is 0 if there is no copy. */
typedef struct MoverProgress {
	uint64_t move, since;
} MoverProgress;

typedef struct MoverTold {
	/* After MOVER_LOG or MOVER_ASK: the range's state directly after the step's record, whatever came later. */
	MoverView view;
	/* After the step COMING: the progress of the copy as of that record or later, never earlier. */
	MoverProgress progress;
	/* After MOVER_LOG, MOVER_COPY or MOVER_CHANGES: everything that was logged at this shard has taken effect. */
	bool held;
	/* A record that was logged at this shard had no effect, because its version was too low. */
	bool low;
	/* After MOVER_COPY or MOVER_CHANGES: the newest version that was seen at the source. */
	uint64_t version;
	/* After MOVER_COPY or MOVER_CHANGES: the target has all changes below this position of the source's log. */
	uint64_t since;
	/* After MOVER_CHANGES: this round was so short that writes may be blocked for one more. */
	bool settled_enough;
} MoverTold;

typedef struct Mover {
	MoverWants wants;
	/* The step to log for MOVER_LOG and MOVER_ASK. */
	MoveStep step;
	/* For MOVER_CHANGES, the log position that the source's node must have applied. */
	uint64_t least;
	/* For MOVER_SETTLED, whether the range has arrived at the target. */
	bool moved;

	/* The remaining fields are private to the state machine. */
	int phase, again;
	uint16_t source, target;
	bool cancel, salvages;
	uint64_t attempt, freeze, version, time;
	MoverProgress progress;
} Mover;

/*
 * Starts the state machine for the move of [start, end) from `source` to `target`, the shard on which it runs. With
 * `cancel`, it ends the move if that is still possible.
 */
void mover_begin(Mover *m, uint64_t move, uint16_t source, uint16_t target, const Cut *start, const Cut *end,
				 bool cancel);
/*
 * Starts the state machine to recover a lost range of `target` from the shard `keeper`, which still has a copy
 * (shard/salvage.h).
 */
void mover_begin_salvage(Mover *m, uint64_t move, uint16_t keeper, uint16_t target, const Cut *start,
						 const Cut *end);
/* Reports the result of the action m->wants. Afterwards m->wants has the next action. */
void mover_told(Mover *m, const MoverTold *told);

#endif
