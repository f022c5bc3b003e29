/*
 * move_progress.h - how far the mover of this node is, which brings a range of another shard here.
 *
 * The *mover* is a background process without a client. A move can take long or get stuck, so it publishes its phase
 * and its trouble for the processes that answer an operator's questions.
 *
 * Shared memory; the mover writes it (replication/mover.h). Readers may see fields of two moments.
 */
#ifndef IPC_MOVE_PROGRESS_H
#define IPC_MOVE_PROGRESS_H

#include <stddef.h>
#include <stdint.h>

typedef enum MovePhase {
	MOVE_NONE,     /* nothing comes here by this node */
	MOVE_BEGINS,   /* both shards are asked how far the move is */
	MOVE_COPIES,   /* what there is */
	MOVE_FOLLOWS,  /* what has changed meanwhile */
	MOVE_SWITCHES, /* writes wait, or the source has given the range away */
	MOVE_RESTS,    /* somebody has paused moves */
	MOVE_PHASES
} MovePhase;

/* Why it does not get on. */
typedef enum MoveTrouble {
	MOVE_NO_TROUBLE,
	MOVE_NO_SOURCE, /* its leader is not reached, or refuses */
	MOVE_NO_LOG,    /* this shard cannot write */
	MOVE_TOO_FAST,  /* more is written to the range than can be copied, also if writes are slowed */
	MOVE_NO_ROOM,   /* this shard's disk is nearly full */
	MOVE_CLOCKS,    /* the two shards' times differ: keys would live longer or shorter than they should */
	MOVE_PACED,     /* it does: the source slows writes to the range, which are faster than the copy */
	MOVE_RANGES,    /* this shard still works on range deletions that have come */
	MOVE_NO_BASES,  /* this shard cannot raise its versions again: OWNERSHIP_BASES_MAX */
	MOVE_KEPT,      /* it would wipe a copy that is still needed (replication/mapper/kept_copies.c) */
	MOVE_NO_COPY,   /* a salvage waits for a shard that may have a copy */
	MOVE_TROUBLES
} MoveTrouble;

typedef struct MoveProgress {
	uint64_t move; /* 0: none */
	uint16_t source;
	MovePhase phase;
	uint64_t phase_ns; /* monotonic clock: in this phase since then */
	MoveTrouble trouble;
	uint64_t since_ms; /* wall clock: this node works on it since then */
	uint64_t bytes;    /* copied since then */
	uint64_t rate;     /* bytes a second, of late */
} MoveProgress;

size_t move_progress_shmem_size(void);
void move_progress_shmem_init(void *mem);

void move_progress(MoveProgress *out);
/* For people: "copies"; "" for none. */
const char *move_phase_name(MovePhase phase);
/* Half a sentence: "this shard cannot write"; "" for none. */
const char *move_trouble_text(MoveTrouble trouble);

/* ---- the mover */
/* It works on this move from now on; said again: it goes on with it. */
void move_progress_begin(uint64_t move, uint16_t source);
void move_progress_phase(MovePhase phase);
void move_progress_trouble(MoveTrouble trouble);
void move_progress_copied(uint64_t bytes);
void move_progress_end(void);

#endif
