/*
 * serve_changes.c - passes the notifier's hits to the loop (serve_changes.h). A pool backend.
 */
#include "serve_changes.h"

#include "member.h"
#include "storage/wait.h"

static int
seat_of_client(void)
{
	return my_client->owns_seat ? my_client->seat : -1;
}

static void
wake(Waiter *w)
{
	member_wake((Client *) (void *) ((char *) w - offsetof(Client, waiter)), WOKEN_CHANGE);
}

void
serve_changes_look(void)
{
	if (wait_look_for_all(seat_of_client, wake))
		members_wake_all(WOKEN_ROLE);
}
