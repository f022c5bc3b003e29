/*
 * resp_tally.h - a pool backend of a follower tells the leader how many subscribers it has for each name.
 *
 * The leader answers PUBLISH and PUBSUB with numbers of subscribers on all nodes. A *pool backend* is a process that
 * serves many subscribers, so it sends sums from a background task, an *agent*, and opens no connection for each.
 *
 * Clients with the same login share one *tally*, because the leader checks permissions and limits the number of
 * channels by user. Its agent (backend/agent.h) sends the counts that have changed, as KVD LISTEN COUNTS. Requests are
 * numbered, so a leader that lacks an earlier one says so, and is told all counts again. The leader forgets a tally
 * that falls silent. After a broken link it may still have the old counts, so a tally has a random id, by which its new
 * counts replace them.
 */
#ifndef BACKEND_RESP_TALLY_H
#define BACKEND_RESP_TALLY_H

#include "common/list_node.h"
#include "resp_channels.h"
#include "resp_client.h"

/*
 * TALLY_UNKNOWN is the answer of a leader that has missed an earlier request. TALLY_FULL begins the answer of a leader
 * whose table of channels is full.
 */
#define TALLY_UNKNOWN "+UNKNOWN\r\n"
#define TALLY_FULL "-ERR " RESP_CHANNELS_FULL
/*
 * The request with serial 0 begins with a count of 0 for a channel whose name is this prefix and the tally's id, a u32.
 * A leader that knows no ids takes that for a channel without subscribers.
 */
#define TALLY_ID_PREFIX "kvd-tally:"

/*
 * A client's part in the counts of subscribers that its pool backend sends to the leader. All zero means that it has
 * none.
 */
typedef struct TallyShare {
	struct Tally *tally;
	Client *client;
	/* Links the client into a list of the tally while it waits for the leader's answer. */
	ListNode waits;
	/* The deadline of that wait, or 0 if the client does not wait. */
	uint64_t until_ns;
	Lsn position;
	bool refused;
} TallyShare;

/* Adds my_client to the tally that the clients with its login share. Fails only with OUT_OF_MEMORY. */
KV_CHECK Status tally_join(TallyShare *s);
/* Returns true if the share belongs to the tally of my_client's present login. */
bool tally_fits(const TallyShare *s);
/* Takes the client out of its tally. REQUIRES that all its names have been subtracted. */
void tally_leave(TallyShare *s);

KV_CHECK Status tally_add(TallyShare *s, SubscriptionKind kind, Slice name);
void tally_subtract(TallyShare *s, SubscriptionKind kind, Slice name);
/*
 * Parks the client until the leader knows the present counts. Call it again when the client resumes. *position is the
 * log position that the leader had applied before, or 0 if it was not reached. Returns BATCH_TOO_LARGE if the leader's
 * table is full.
 */
KV_CHECK Status tally_await(TallyShare *s, Lsn *position);

#endif
