/*
 * link_confirm.h - the leader's side of linearizable reads at followers (Raft's ReadIndex).
 *
 * A follower may lag. So it sends a *question* for the leader's log position on its connection, the *link*, and reads
 * only when it has applied that much (rule R7). The leader has to be sure that it still leads before it answers: by
 * the follower's term, or by a *round* of messages that a majority confirms.
 */
#ifndef BACKEND_SERVE_LINK_CONFIRM_H
#define BACKEND_SERVE_LINK_CONFIRM_H

#include "backend/client.h"
#include "backend/link_frames.h"

typedef struct PendingQuestion {
	uint64_t id;
	QuestionFrame question;
	uint32_t generation;
	/* Identifies the ReadIndex round that the question waits for. It is 0 if no question is pending. */
	uint64_t read_round;
} PendingQuestion;

/* The leader's state for answering a follower's questions about its log position. Each link has one. */
typedef struct Confirmations {
	Client *link;
	ListNode waits;
	/*
	 * The questions that wait for a round, because the two nodes are no majority. The answer to the newest one also
	 * covers those between the two.
	 */
	PendingQuestion oldest, newest;
	/* True if the follower has sent FRAME_WRITTEN. */
	bool tells_writes;
	Lsn told_writes;
} Confirmations;

void confirmations_begin(Confirmations *s, Client *link);
void confirmations_end(Confirmations *s);
/*
 * Answers a FRAME_POSITION, now or when a majority has confirmed this leader. Returns BAD_REQUEST if it is malformed.
 */
KV_CHECK Status confirmations_take(Confirmations *s, const Frame *f);
/*
 * Tells the follower where the writes end that the link's next answers may acknowledge. Call this before answers are
 * sent.
 */
KV_CHECK Status confirmations_tell_writes(Confirmations *s);
/*
 * Answers the followers' questions whose ReadIndex rounds have ended. The loop calls this, and the end of a round wakes
 * it.
 */
void confirmations_tend(void);

#endif
