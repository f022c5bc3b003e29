/*
 * watchers.h - the clients that watch at this node, for operators: who they are, and how far behind.
 *
 * A *watch* follows the changes of some keys in the log, and its state is private to its process. So that any process
 * can list them, each client publishes a summary in its entry of the shared table of connections, its *seat*. If a
 * client has several watches, that entry shows one of them.
 */
#ifndef BACKEND_WATCHERS_H
#define BACKEND_WATCHERS_H

#include "backend/seat_row.h"
#include "storage/changes.h"

typedef struct Watcher {
	char address[ACTIVITY_TEXT_BYTES];
	WatchSummary watch;
} Watcher;

/* The client watches so many ranges, and `one` is among them. */
void watchers_enter(const Client *c, uint32_t ranges, const FeedRange *one);
/* It has been given all changes below this cursor. One store. */
void watchers_progress(uint64_t cursor);
/* It watches nothing. */
void watchers_leave(void);

/* False: the seat has no watcher. *lag_bytes: the applied log that it has yet to be given; 0 while it sleeps. */
bool watchers_read(int seat, Watcher *out, uint64_t *lag_bytes);
uint64_t watchers_count(void);

#endif
