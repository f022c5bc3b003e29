/*
 * move_progress.h - how far the mover of this node is, which brings a range of another shard here.
 *
 * The *mover* is a background process without a client. A move can take long or get stuck, so it publishes its phase
 * and its trouble for the processes that answer an operator's questions.
 *
 * Shared memory; the mover writes it (replication/mover.h). Readers may see fields of two different points in time.
 */
#ifndef IPC_MOVE_PROGRESS_H
#define IPC_MOVE_PROGRESS_H

#include <stddef.h>
#include <stdint.h>

typedef enum MovePhase {
	/* This node is not bringing any range here. */
	MOVE_NONE,
	/* The mover asks both shards how far the move is. */
	MOVE_BEGINS,
	/* The mover copies the existing keys. */
	MOVE_COPIES,
	/* The mover copies what has changed during the copy. */
	MOVE_FOLLOWS,
	/* Writes to the range wait, or the source has given the range away. */
	MOVE_SWITCHES,
	/* An operator has paused moves. */
	MOVE_RESTS,
	MOVE_PHASES
} MovePhase;

/* The reason why a move makes no progress, or is slow. */
typedef enum MoveTrouble {
	MOVE_NO_TROUBLE,
	/* The source shard's leader cannot be reached, or refuses. */
	MOVE_NO_SOURCE,
	/* This shard cannot write to its log. */
	MOVE_NO_LOG,
	/* More is written to the range than can be copied, even though writes are slowed. */
	MOVE_TOO_FAST,
	/* This shard's disk is nearly full. */
	MOVE_NO_ROOM,
	/* The two shards' times differ, so keys would live longer or shorter than they should. */
	MOVE_CLOCKS,
	/* The move progresses, but the source slows writes to the range, because they are faster than the copy. */
	MOVE_PACED,
	/* This shard is still working on range deletions that it has received. */
	MOVE_RANGES,
	/* This shard cannot raise its versions again, because it has reached OWNERSHIP_BASES_MAX. */
	MOVE_NO_BASES,
	/* The move would wipe a copy that is still needed (replication/mapper/kept_copies.c). */
	MOVE_KEPT,
	/* The salvage of a lost range waits for a shard that may have a copy. */
	MOVE_NO_COPY,
	MOVE_TROUBLES
} MoveTrouble;

typedef struct MoveProgress {
	/* The number of the move, or 0 if there is none. */
	uint64_t move;
	uint16_t source;
	MovePhase phase;
	/* The monotonic time at which the current phase began. */
	uint64_t phase_ns;
	MoveTrouble trouble;
	/* The wall-clock time at which this node began to work on the move. */
	uint64_t since_ms;
	/* The bytes that were copied since since_ms. */
	uint64_t bytes;
	/* The recent copy rate, in bytes a second. */
	uint64_t rate;
} MoveProgress;

size_t move_progress_shmem_size(void);
void move_progress_shmem_init(void *mem);

void move_progress(MoveProgress *out);
/* Returns a word for people, such as "copies". It is empty for MOVE_NONE. */
const char *move_phase_name(MovePhase phase);
/* Returns a clause for messages, such as "this shard cannot write". It is empty for MOVE_NO_TROUBLE. */
const char *move_trouble_text(MoveTrouble trouble);

/* ---- the mover */
/* Publishes that the mover works on this move. If it is the same move as before, the counters continue. */
void move_progress_begin(uint64_t move, uint16_t source);
void move_progress_phase(MovePhase phase);
void move_progress_trouble(MoveTrouble trouble);
void move_progress_copied(uint64_t bytes);
void move_progress_end(void);

#endif
