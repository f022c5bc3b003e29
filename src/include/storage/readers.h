/*
 * readers.h - tracks whether any process reads at this node, or waits for its apply.
 *
 * Receiving each log record at once costs a busy follower many wake-ups. If no process reads there, the leader can send
 * the log later, in batches. The Raft process (the consensus worker) decides that after a time without readers. A read
 * or a watch should not suffer that delay. So any reader withdraws the decision, and wakes the worker (rule C17).
 */
#ifndef STORAGE_READERS_H
#define STORAGE_READERS_H

#include <stdbool.h>

typedef enum ReadersState {
	/* A reader has come since readers_begin_looking(). A node that never follows stays in this state. */
	READERS_SEEN,
	/* No reader has come since readers_begin_looking(). */
	READERS_LOOKING,
	/* No reader has come, and the consensus worker relies on that. */
	READERS_ABSENT
} ReadersState;

/* Announces that this process reads, or has just published that it waits for apply. This usually costs one load. */
void readers_announce(void);

/* ---- the consensus worker */

ReadersState readers_state(void);
/* Sets the state to READERS_LOOKING, whatever it was. */
void readers_begin_looking(void);
/* Changes the state from READERS_LOOKING to READERS_ABSENT, or to READERS_SEEN if a process still waits for apply. */
void readers_declare_absent(void);

#endif
