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
#include "common/link.h"

/* The waiting frames of one client. Its owner's pointer is NULL while there are none. */
typedef struct Backlog Backlog;

/* Those of one link. It begins as zero, and with link_init(). */
typedef struct Backlogs {
	Link by_due_time;
	size_t count;
	uint64_t share; /* the bytes that a client would have got if it had always been waiting */
} Backlogs;

/* Take all of these whole frames. */
KV_CHECK Status backlog_add(Backlogs *all, Backlog **owner, Buf *frames);
size_t backlog_bytes(const Backlog *b);
/* The owner goes away, and its frames are still sent. */
void backlog_disown(Backlog *b);
void backlog_drop(Backlogs *all, Backlog *b);

/* Append frames in their turn, until `out` has at least so many bytes. */
KV_CHECK Status backlogs_take(Backlogs *all, Buf *out, size_t bytes);
void backlogs_free(Backlogs *all);

#endif
