/*
 * readers.h - does anybody read at this node, or wait for its apply?
 *
 * A follower without readers may take the log and apply it in larger pieces. The consensus worker decides that. Any
 * reader withdraws the decision, and wakes the worker and the replay process (rule C17).
 */
#ifndef STORAGE_READERS_H
#define STORAGE_READERS_H

#include <stdbool.h>

typedef enum ReadersState {
	READERS_SEEN,    /* one has come since readers_begin_looking(). A node that never follows stays here */
	READERS_LOOKING, /* none has come since */
	READERS_ABSENT   /* and the consensus worker relies on that */
} ReadersState;

/* This process reads, or has just said in shared memory that it waits for apply. As a rule it costs one load. */
void readers_note(void);

/* ---- the consensus worker */

ReadersState readers_state(void);
/* From any state to READERS_LOOKING. */
void readers_begin_looking(void);
/* From READERS_LOOKING to READERS_ABSENT. If a process still waits for apply, to READERS_SEEN instead. */
void readers_declare_absent(void);
/* True: a move of commit does not wake the replay process. False: it does again, and this call wakes it if need be. */
void readers_defer_apply(bool deferred);

#endif
