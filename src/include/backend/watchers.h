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

/* Publishes that the client watches `ranges` ranges, of which the list shows `one`. */
void watchers_enter(const Client *c, uint32_t ranges, const FeedRange *one);
/* Publishes that my_client has been given all changes below this cursor. This costs one store. */
void watchers_progress(uint64_t cursor);
/* Publishes that my_client watches nothing. */
void watchers_leave(void);

/*
 * Reads the watcher at this entry of the table of connections, and returns false if there is none. *lag_bytes is the
 * applied log that the watcher has yet to be given, or 0 while it sleeps.
 */
bool watchers_read(int seat, Watcher *out, uint64_t *lag_bytes);
uint64_t watchers_count(void);

#endif
