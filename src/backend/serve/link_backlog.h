/*
 * link_backlog.h - large answers wait here until their link has room, so that small ones can pass them.
 *
 * A *link* is one connection that many clients of another node share, and a *frame* is a message on it. Sent in order,
 * one large answer would delay all other clients.
 *
 * The clients get equal shares of the bytes (fair queuing), and each one's frames keep their order.
 */
#ifndef BACKEND_LINK_BACKLOG_H
#define BACKEND_LINK_BACKLOG_H

#include "common/bytes.h"
#include "common/list_node.h"

/* The waiting frames of one client. Its owner's pointer is NULL while there are none. */
typedef struct Backlog Backlog;

/* The backlogs of one link. Initialize it with zeros, and call list_node_init() for the list by_due_time. */
typedef struct Backlogs {
	ListNode by_due_time;
	size_t count;
	/*
	 * The bytes that a client would have been sent so far if it had always been waiting. This is the clock for
	 * Backlog.due.
	 */
	uint64_t share;
} Backlogs;

/* Moves the complete frames in `frames` to the end of the backlog *owner, which is created if it is NULL. */
KV_CHECK Status backlog_add(Backlogs *all, Backlog **owner, Buf *frames);
size_t backlog_bytes(const Backlog *b);
/* Detaches a backlog from its owner, which is going away. Its frames are still sent. */
void backlog_disown(Backlog *b);
void backlog_drop(Backlogs *all, Backlog *b);

/* Moves frames to `out` in a fair order, until `out` has at least `bytes` bytes or no frame is left. */
KV_CHECK Status backlogs_take(Backlogs *all, Buf *out, size_t bytes);
void backlogs_free(Backlogs *all);

#endif
