/*
 * readers.h - does anybody read at this node, or wait for its apply?
 *
 * Receiving and applying each log record at once costs a busy follower many wake-ups. If nobody reads there, it can do
 * both later, in batches. The Raft process (the consensus worker) decides that after a time without readers. A read or
 * a watch should not suffer that delay. So any reader withdraws the decision, and wakes the worker and the *replay
 * process*, which applies the log (rule C17).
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
