/*
 * serve_changes.c - wakes the clients of a pool backend whose awaited keys have changed (serve_changes.h).
 *
 * The notifier process follows the log, and flags the waiters that a record may concern. It can wake only a process,
 * and a pool backend has many clients. So the event loop calls this file to make the flagged ones ready. All waiting
 * clients are woken when the node's role changes, or when it is cut off from its leader.
 */
#include "serve_changes.h"

#include "backend/sleep.h"
#include "member.h"
#include "storage/wait.h"
#include "replication/leaderless.h"

static int
seat_of_client(void)
{
	return my_client->owns_seat ? my_client->seat : -1;
}

static void
wake_waiter(Waiter *w)
{
	member_wake((Client *) (void *) ((char *) w - offsetof(Client, watches.waiter)), WOKEN_CHANGE);
}

/* No event tells that a node has been without a leader for too long, but the loop runs at least twice a second. */
void
serve_changes_look(void)
{
	static bool was_cut_off, was_removed;
	bool cut_off = client_is_cut_off(loop_now_ns), removed = cut_off && leaderless_is_removed();

	if (wait_look_for_all(seat_of_client, wake_waiter) || cut_off != was_cut_off || removed != was_removed)
		members_wake_all(WOKEN_ROLE);
	was_cut_off = cut_off;
	was_removed = removed;
}
